"""Optional features of a cluster. To add one, create a package here and name it in ``ksched/common/features.py``.

A feature's package has:

- ``__init__.py`` with ``TABLES``, the names of the result tables it records. If an experiment that uses the feature
  is about it, ``question(workload)`` returns the metrics to ask for (see :mod:`ksched.question`). With
  ``GIVES_ADVICE``, ``follow_ups(results)`` in ``report.py`` asks for the runs that test that advice, and
  ``patches(comparison, result)`` adds their outcome to the answer;
- ``feature.py`` with ``FEATURE``, a subclass of :class:`ksched.runs.feature.Feature`;
- ``tables.yaml``, which describes those tables under ``recorded`` and the section's data under ``report``, in the
  format of ``ksched/report/data/tables.yaml``;
- ``report.py``, if it adds to reports. Runs never import it. It has ``METRICS`` and ``GUARDRAILS`` (its rows of
  the summary table). It may also have ``section(comparison, workload)`` (see :mod:`ksched.report.page.sections`),
  ``time_marks(comparison, workload)`` (intervals to mark on time axes) and ``explanation(comparison)`` (sentences
  below the table).
  ``figures(comparison, workload)`` draws what may explain an answer, and
  ``with_assumptions(comparison, assumptions)`` adds what it takes for granted.
  Each metric declares its own needs and wording.
"""
