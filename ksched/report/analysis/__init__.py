"""Pair runs and compare policies.

Where to change what:

- To change who may win a comparison or a search: ``judge.py``, and its table in ``limits.py``. It sees only what
  ``measures.py`` collects from ``work.py``, ``rules.py`` and the limited metrics. ``risks.py`` tests single services.
- To change the objections to a test: ``estimates.py`` and ``unmeasured.py``.
- To change when periods give a verdict: ``periods.py``; ``ksched/experiments/study/defaults`` goes on to draws.
"""
