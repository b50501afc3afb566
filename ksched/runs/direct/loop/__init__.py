"""The table loop: the usual route of the direct path, for jobs without gangs on fixed nodes.

Read :mod:`.table_loop` first. A pod is an index into the columns of :mod:`.table_jobs`, :mod:`.waiting` is
kube-scheduler's queue as arrays, and :mod:`.failures` records the attempts that find no node. :mod:`.conditions` says
which runs need the rest of the direct path instead.
"""
