"""The answer to a comparison. It is built once, and the terminal, the page, LaTeX and Python only format it.

- ``record.py``: the answer as plain values.
- ``building.py``: the one function that builds it, ``build_answer``. ``Comparison.answer`` caches its result.
- ``sentences.py``: the lines of the headline, which only format verdicts.
- ``columns.py``: the metric of the headline.
- ``guardrails.py``: the rows of the summary table, and the regressions among them.
- ``differences.py``: a policy against the baseline or a rival, and the bound and the record beside them.
- ``matchups.py``: a policy against each of its opponents, over all workloads.
- ``crossings.py``: where a swept policy crosses the baseline.
- ``assumptions.py``: what the runs took for granted.
- ``validity.py``: the warnings.
- ``leaders.py``: which policies may win, and their ranks over many workloads.
"""
