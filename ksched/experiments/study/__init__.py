"""Resolve what a user asked for into the experiment that runs. Every entry point does that here.

1. The user's keys come from an experiment file, from the arguments of a function, or from ``flags.py``.
2. ``request.py`` reads the traces and policies that these keys name.
3. ``defaults`` fills in the other keys, each with its reason. **Every default of a study is in that package.**
4. Some choices depend on a fact, such as whether jobs wait. ``first_replays.py`` measures it, and ``planner.py``
   resolves the study again until no fact is open. ``panel_replays.py`` measures which built-in policy is strongest.
   ``bars.py`` asks the judge whether further runs could give a verdict at all.
5. ``conduct.py`` makes those replays, and then the study's own runs.

Only ``defaults: auto`` adds rivals and replicates. ``defaults: fixed`` skips all steps, and is how a study is stored.
``outlook.py`` gives a long comparison its first values and the time left.
"""
