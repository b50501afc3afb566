"""Pair runs and compare policies.

Where to change what:

- To change who may win a comparison or a search: ``eligibility.py``. It combines ``work.py``, ``rules.py``,
  ``risks.py``, ``idling.py`` and ``unmeasured.py``. ``conflicts.py`` explains unequal rules, and ``estimates.py`` has
  the objections to a test.
- To change when periods give a verdict: ``periods.py``; ``ksched/experiments/study/defaults`` goes on to draws.
"""
