# What the columns of each batch system mean. Names are matched without case and without separators.
#
#   signs       sets of columns; a table that has all of one set comes from this system. The first system that matches counts.
#   columns     meaning: the columns that have it, by preference
#   units       meaning: the unit of its bare numbers
#   job         the columns that together identify a job
#   started     the columns of which the first that exists is empty or 0 for a job that never ran
#   no_work     column: the pattern of its cells in rows that take nothing of the cluster, and what these rows are
#   states      a column of codes, and their states
#   requests    a function of batch_systems.py that computes requests from other columns
#   misleading  columns that are used above, but whose names suggest another meaning
#   left_out    the published fields that are read only on request; the import and the manual list them

# accounting(5), complex(5), queue_conf(5) and sge_types(1) of Grid Engine, and qacct -j. A consumable counts per
# slot (YES), per job (JOB) or per host (HOST), and the log does not say which. Univa installs m_mem_free as YES. Each site
# defines its own resource for GPUs.
Grid Engine:
  signs: [[slots, ru_wallclock], [slots, qname], [slots, granted_pe]]
  note: slots are a job's cores; cpu and mem are usage, and are not read
  job: [[job_number, jobnumber], [task_number, taskid]]
  started: [start_time]
  no_work: {pe_taskid: ['\d', "tasks of parallel jobs, whose slots are those of the job"]}
  columns:
    submit: [submission_time, qsub_time]
    run: [ru_wallclock]
    cpu: [slots]
    user: [owner]
    tenant: [project, group]
    queue: [qname]
    app: [job_name, jobname]
  units: {run: s, cpu: cores}
  requests: grid_engine
  misleading: [task_number, taskid]
  left_out: [priority, hostname, account, department, granted_pe, arid, ar_submission_time, wallclock, cpu, mem, maxvmem, io,
             iow, ru_utime, ru_stime, ru_maxrss, ru_ixrss, ru_ismrss, ru_idrss, ru_isrss, ru_minflt, ru_majflt, ru_nswap,
             ru_inblock, ru_oublock, ru_msgsnd, ru_msgrcv, ru_nsignals, ru_nvcsw, ru_nivcsw]

# qsub(1B), pbs_resources(7B) and pbs_job_attributes(7B) of OpenPBS, pbs_resources(7) of Torque, and accounting.c of both.
# A site defines ngpus; set_chunk_sum in svr_jobfunc.c of OpenPBS sums every consumable over the chunks into Resource_List.
PBS or Torque:
  signs:
    - [qtime, etime]
    - [qtime, ctime]
    - [Resource_List.select]
    - [Resource_List.nodes]
    - [Resource_List.nodect, resources_used.walltime]
    - [Resource_List.ncpus, resources_used.cput]
  note: requests are totals over a job's nodes or chunks
  job: [[job_id, id]]
  started: [start, stime]
  columns:
    submit: [ctime, qtime]
    eligible: [etime]
    start: [start, stime]
    end: [end, obittime]
    run: [resources_used.walltime]
    time_limit: [Resource_List.walltime]
    user: [user, euser, owner]
    app: [jobname]
  requests: pbs
  misleading: [exec_host, Resource_List.place]
  left_out: [priority, depend, resvname, resvID, exec_vnode, session, alt_id, accounting_id, run_count,
             eligible_time, Resource_List.vmem, Resource_List.mpiprocs, Resource_List.neednodes,
             resources_used.cput, resources_used.cpupercent, resources_used.mem, resources_used.ncpus, resources_used.vmem,
             walltime, mem, vmem, cput]

# "Job ClassAd attributes" and "Job status codes" of the HTCondor manual
HTCondor:
  signs:
    - [QDate, RequestCpus]
    - [QDate, ClusterId]
    - [QDate, JobStatus]
    - [QDate, RemoteWallClockTime]
    - [RequestCpus, RemoteWallClockTime]
    - [RequestCpus, RequestMemory, ClusterId]
  note: the run time is that of a job's last run
  job: [[ClusterId], [ProcId]]
  started: [JobCurrentStartDate, JobStartDate]
  no_work: {JobUniverse: ['^(7|9|12)(\.0)?$', "jobs of the scheduler, local or grid universe, such as DAGMan, which take no slot"]}
  columns:
    submit: [QDate]
    start: [JobCurrentStartDate, JobStartDate]
    end: [CompletionDate]
    cpu: [RequestCpus, CpusProvisioned]
    user: [Owner]
    tenant: [AcctGroup]
  units: {cpu: cores}
  requests: htcondor
  misleading: [AccountingGroup, JobUniverse, RequestMemory, RequestDisk, RequestGpus]
  # JobPrio orders only the jobs of one user.
  left_out: [JobPrio, Requirements, Rank, ConcurrencyLimits, DAGManJobId, MaxHosts, LastRemoteHost, CpusUsage,
             MemoryUsage, DiskUsage, ResidentSetSize, ImageSize, RemoteUserCpu, CumulativeSuspensionTime, Cpus, Memory, Disk,
             Gpus, Machine, Name]

# lsb.acct(5) of IBM Spectrum LSF, or jobFinishLog of lsbatch.h, converted to a table
LSF:
  signs: [[numProcessors, submitTime, jStatus], [numProcessors, numExHosts], [numProcessors, execHosts]]
  note: numProcessors are a job's cores
  job: [[jobId], [idx]]
  started: [startTime]
  columns:
    submit: [submitTime]
    start: [startTime]
    end: [eventTime, endTime]
    run: [runTime]
    cpu: [numProcessors]
    user: [userName]
    tenant: [projectName]
    app: [jobName]
  units: {run: s, cpu: cores}
  states:
    jStatus: {32: failed, 64: finished}
  requests: lsf
  misleading: [idx]
  left_out: [beginTime, termTime, mem, userId]

# job_states and MEM_PER_CPU in slurm.h, and tres_types_t in slurmdb_defs.h
Slurm's accounting database:
  signs: [[id_job, tres_alloc], [id_job, tres_req], [id_job, cpus_req, nodes_alloc]]
  note: requests are totals over a job's nodes
  job: [[id_job]]
  started: [time_start]
  columns:
    time_limit: [timelimit]
    app: [job_name]
  units: {time_limit: min}
  states:
    state: {0: pending, 1: running, 2: running, 3: finished, 4: killed, 5: failed, 6: timeout, 7: node_fail, 8: evicted,
            9: node_fail, 10: timeout, 11: failed}
  requests: slurm_database
  misleading: [cpus_req, mem_req]
  left_out: [priority, deleted]

# README.md of cluster-trace-gpu-v2020 in alibaba/clusterdata
Alibaba's GPU trace of 2020:
  signs: [[plan_cpu, plan_gpu]]
  note: requests are per instance, and 100 is one core or GPU
  columns: {cpu: [plan_cpu], gpu: [plan_gpu], memory: [plan_mem], pods: [inst_num]}
  units: {cpu: "%", gpu: "%", memory: gb}
  left_out: [gpu_type]

# README.md of cluster-trace-gpu-v2023 there
Alibaba's GPU trace of 2023:
  signs: [[num_gpu, gpu_milli, cpu_milli]]
  note: gpu_milli is the share of a pod's only GPU
  columns: {state: [pod_phase]}
  requests: shared_gpus
  left_out: []

# schema.txt of cluster-trace-v2018 and trace_201708.md there. The latter gives no unit for plan_cpu of tasks. It
# reaches 100 on machines of 64 cores, for instances that use about one core, but Alibaba also explains 0.5 as half a core.
# In container_event, which is no table of tasks, it counts cores.
Alibaba's batch traces:
  signs: [[plan_cpu, plan_mem, instance_num], [plan_cpu, plan_mem, task_type], [plan_cpu, plan_mem, create_timestamp]]
  note: requests are per instance, and 100 is one core; plan_mem is a share of an unknown machine, and is not read
  columns:
    submit: [create_timestamp]
    end: [end_time, modify_timestamp]
    cpu: [plan_cpu]
  units: {cpu: "%"}
  requests: alibaba_batch
  left_out: [plan_mem]
