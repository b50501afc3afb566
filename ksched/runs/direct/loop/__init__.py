"""The table loop: the usual route of the direct path, for a table of jobs on fixed nodes.

Read :mod:`.table_loop` first. A pod is an index into the columns of :mod:`.table_jobs`,
:mod:`.waiting` is kube-scheduler's queue as arrays, and :mod:`.failures` records the attempts that find no node.
Under a job policy that hands out capacity, read :mod:`.job_loop`. Its unit is the job, a row of :mod:`.job_rows`.
:mod:`.driver` has what both share, and :mod:`.processes` runs the pods that they start.
:mod:`.conditions` says which runs need the rest of the direct path instead.
"""
