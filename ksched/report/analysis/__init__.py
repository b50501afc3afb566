"""Pair runs and compare policies.

Where to change what:

- To change who may win a comparison: ``work.py`` (less work), ``rules.py`` (broken rules), ``unmeasured.py`` (the
  check against all jobs, which searches share) and ``estimates.py`` (objections).
- To change when periods give a verdict: ``periods.py``; ``ksched/study/defaults`` goes on to draws.
"""
