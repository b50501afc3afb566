"""The table loop: the usual route of the direct path, for a table of jobs on fixed nodes.

Without a job policy, read :mod:`.table_loop` first. A pod is an index into the columns of :mod:`.table_jobs`,
:mod:`.waiting` is kube-scheduler's queue as arrays, and :mod:`.failures` records the attempts that find no node.
Under a job policy, read :mod:`.job_loop`. Its unit is the job, gang or not, which is a row of :mod:`.job_rows`.
:mod:`.driver` has what both share, and :mod:`.conditions` says which runs need the rest of the direct path instead.
"""
