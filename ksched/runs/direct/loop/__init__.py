"""The table loop: the usual route of the direct path, for jobs of one pod on fixed nodes.

Read :mod:`.table_loop` first. A job is an index into the columns of :mod:`.table_jobs`, and :mod:`.waiting` is
kube-scheduler's queue as arrays. :mod:`.conditions` says which runs need the rest of the direct path instead.
"""
