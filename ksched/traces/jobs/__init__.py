"""Import job and node tables as traces.

``from_jobs.py`` lists the steps. They are in ``read_steps.py``, ``build_steps.py`` and ``import_notes.py``.
Files, headers and cells are read by ``ksched/traces/table_reader``.

Where to change what:

- To read another batch system's log: its meanings in ``batch_systems.yaml``; a parser in the table reader's
  ``batch_logs.py``, and its pattern in ``ksched/traces/known_files.py``.
- To find a table's times: ``lifetimes.py`` tests columns against each other, and ``row_kinds.py`` serves tables
  without any.
- To read usage or limits in another unit: ``usage_amounts.py``.
  ``usage_files.py`` matches a separate table to the pods, and ``usage_windows.py`` builds the trace's table.
  ``wide_usage.py`` reads a column for each series, and ``pod_lists.py`` gives pods the times of their samples.
- To keep more of a service: ``services.py`` finds its column, and ``identities.py`` its kind and containers.
  ``daemon_sets.py`` ties the pods of a DaemonSet to their nodes.
- To change how the columns without a meaning are kept: ``kept_columns.py``.
- To read another form of run times by node: ``node_speeds.py``, and ``run_time_matrix.py`` for a matrix.
- To ask a question that an option answers: give the error a ``Remedy`` (``ksched/common/open_questions.py``).
- To change where an export begins: ``record_start.py``.
- To join another kind of rows: ``row_kinds.py``.
- To check a job table against itself: ``consistency.py``, and ``node_list.py`` for the nodes.
"""

from ksched.traces.jobs.from_jobs import from_jobs

__all__ = ["from_jobs"]
