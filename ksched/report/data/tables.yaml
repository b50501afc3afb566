# The tables of a result directory. A column is [type, meaning, unit]; the type `time` is an integer of virtual
# microseconds. `<axis>` stands for one column per axis of the experiment. Features describe their own tables.

recorded:
  pods:
    row: "One row per pod, in order of creation. A pod is one attempt of a replica."
    columns:
      pod: [string, "Namespace and name."]
      workload: [string, "Job, service or other owner that the trace names; if there is none, the pod."]
      index: [integer, "Index within its workload, from 0."]
      incarnation: [integer, "Number of earlier pods with this workload and index."]
      t_create_us: [time, "When it was created in the api-server."]
      t_scheduled_us: [time, "When it was bound to a node; null: never."]
      t_running_us: [time, "When its kubelet reported it running; null: never."]
      t_finished_us: [time, "When it completed; null: it did not, or was stopped or failed."]
      t_deleted_us: [time, "When it was removed from the api-server; null: it still existed at the end, or it had ended and was left to the garbage collector."]
      node: [string, "The node it was bound to; null: none."]
      outcome: [string, "scheduled; unschedulable (tried, no node); pending (not tried yet); gated; preempted; evicted;
        failed (bound, then its containers failed, the node refused it, or it was lost with the node)."]
      reason: [string, "Why it is unschedulable, was evicted (such as Descheduled) or failed; else null."]
      attempts: [integer, "Number of scheduling attempts."]
      cpu_milli: [integer, "CPU request.", millicores]
      memory_b: [integer, "Memory request.", bytes]
      gpu_milli: [integer, "GPU request, summed over devices.", thousandths of a device]
      gpu_count: [integer, "GPU devices it takes a share of.", devices]
      priority: [integer, "Numeric priority; higher goes first."]
      censored: [boolean, "Right-censored: still active at the end of a timed replay, or its run time in the trace is
        incomplete."]
      job: [string, "The job it belongs to, as in `jobs`."]
      replica: [integer, "The replica that it is an attempt of; -1: a controller created it in excess."]
      t_end_us: [time, "When it released its node or left the queue, for any reason; null: it had not. On a crashed
        node, this can be after its replacement started."]
      t_stopped_us: [time, "When its process stopped, which the api-server may learn later; null: not known."]
      useful_s: [number, "Work that this attempt contributed to its replica.", s at nominal speed]
      wasted_s: [number, "Work that was lost, and restart overhead.", s at nominal speed]
      disk_b: [integer, "Request of ephemeral storage.", bytes]
      original_job: [string, "The name of its job in the trace or job table, also where a draw repeats the job."]
      labels: [string, "Its labels, as in `app=web,tier=front`, without those by which controllers identify pods."]
      is_daemon: [boolean, "Whether it is a DaemonSet's pod or a static pod."]
      preferred_weight: [integer, "Sum of the weights of its preferred node affinity that its node matched when it was
        bound; null: it has no such affinity, or no node."]
      best_weight: [integer, "The highest `preferred_weight` of any node when it was bound, or at its creation if it was never bound;
        null: it has no preferred node affinity."]
      untolerated_taints: [integer, "PreferNoSchedule taints that its node had when it was bound, and that it does not
        tolerate; null: it has no node, or no node of the run had such a taint. cluster-autoscaler's own does not count."]

  nodes:
    row: "One row per lifetime of a node, in order of joining. A change of its capacity begins a new row."
    columns:
      node: [string, "Name."]
      t_add_us: [time, "When it joined."]
      t_remove_us: [time, "When it left; null: never."]
      cpu_milli: [integer, "Allocatable CPU.", millicores]
      memory_b: [integer, "Allocatable memory.", bytes]
      pods: [integer, "Pod slots.", pods]
      gpu_count: [integer, "GPU devices.", devices]
      gpu_model: [string, "Model of its GPUs; empty: none or unknown."]
      zone: [string, "Label topology.kubernetes.io/zone; empty: none."]
      final_cpu_milli: [integer, "CPU requested by its pods at the end.", millicores]
      final_memory_b: [integer, "Memory requested by its pods at the end.", bytes]
      final_pods: [integer, "Pods on it at the end.", pods]
      final_gpu_milli: [integer, "GPU requested by its pods at the end.", thousandths of a device]
      disk_b: [integer, "Allocatable ephemeral storage.", bytes]
      labels: [string, "Its labels when the row begins, as in `disk=ssd,pool=a`."]
      taints: [string, "Its taints when the row begins, as in `spare=true:PreferNoSchedule`, separated by commas."]
      preferred_labels: [string, "Its labels that the preferred node affinity of some pod names."]
      pool: [string, "Its pool, as `ksched capacity` names it; null: a node group's machine, which is in `node_costs`."]
      price: [number, "Its price; null: none was given, or it is in `node_costs`.", "currency per hour"]

  decisions:
    row: "One row per placement, and per failed attempt that is the first of a wait, that a further plugin rejects, or that
      preempts; in order. With `replay: {decisions: all}`, every attempt has a row. By default it is not stored,
      and reading it simulates the run again."
    columns:
      seq: [integer, "Number of the attempt among all of the run, from 0."]
      t_us: [time, "When it was made."]
      pod: [string, "Namespace and name."]
      workload: [string, "The workload's name."]
      attempt: [integer, "Scheduling attempt of this pod, from 1."]
      result: [string, "scheduled, unschedulable or error."]
      node: [string, "The node chosen; null: none."]
      evaluated: [integer, "Nodes evaluated by the filters.", nodes]
      feasible: [integer, "Nodes that passed every filter.", nodes]
      score: [number, "Total of the chosen node; null where nothing was scored.", points]
      tied: [integer, "Nodes that shared the best total, the chosen one included.", nodes]
      top: [list, "The best nodes, each with `total` and `scores`: plugin to weighted points."]
      rejections: [list, "`plugin`, `reason` and number of `nodes` it was the first to reject. Nodes that preemption cannot help have entries of their own."]
      nominated_node: [string, "The node nominated by preemption; null: none."]
      victims: [list, "Preemption victims (namespace and name)."]
      count: [integer, "The attempts that the row stands for: its own, and its pod's failures until the next row. Absent
        with `decisions: all` or `none`."]

  samples:
    row: "One row per sample of the cluster's state."
    columns:
      seq: [integer, "Number of the sample, from 0."]
      t_us: [time, "When it was taken."]
      arrived_pods: [integer, "Pods created so far; in untimed replays (inflate, snapshot) those the scheduler tried to
        place.", pods]
      pending_pods: [integer, "Pods that exist and have no node.", pods]
      running_pods: [integer, "Pods that have a node and have not ended.", pods]
      scheduled_pods: [integer, "Pods that ever got a node.", pods]
      failed_pods: [integer, "Pods dropped after a failed attempt (mode inflate).", pods]
      arrived_cpu: &arrived [number, "Demand for the resource that has arrived so far.",
        share of the cluster's capacity]
      arrived_memory: *arrived
      arrived_gpu: *arrived
      allocated_cpu: &allocated [number, "Demand of the pods that have a node.",
        share of the cluster's capacity]
      allocated_memory: *allocated
      allocated_gpu: *allocated
      imbalance_cpu: &imbalance [number, "Standard deviation over nodes of their allocated share.",
        share of the cluster's capacity]
      imbalance_memory: *imbalance
      imbalance_gpu: *imbalance
      stranded_cpu: &stranded [number, "Capacity that is free on nodes where the trace's expected pod does not fit.",
        share of the cluster's capacity]
      stranded_memory: *stranded
      stranded_gpu: *stranded
      stranded_disk: [number, "Free disk on nodes where the trace's expected pod does not fit; null unless pods request disk.", share of the cluster's capacity]

  events:
    row: "One row per Kubernetes event, in order of first occurrence. It is stored or simulated again like `decisions`."
    columns:
      t_us: [time, "When it first occurred."]
      kind: [string, "Kind of the object, for example Pod."]
      object: [string, "Namespace and name of the object."]
      reason: [string, "For example FailedScheduling."]
      message: [string, "kube-scheduler's message."]
      count: [integer, "Number of occurrences, including the repeats that `decisions` only counts."]

  jobs:
    row: "One row per submitted job (a pod, a gang or a workload with replicas), in order of submission."
    columns:
      job: [string, "Its name in the trace."]
      replicas: [integer, "Pods it asked for.", pods]
      t_submit_us: [time, "When the trace submitted it, which is after the jobs it depends on have ended."]
      t_start_us: [time, "When its first replica started; null: never."]
      t_end_us: [time, "When its last replica ended; null: not before the run ended."]
      state: [string, "completed; killed (preempted or evicted, and not restarted); failed (rejected by its node, out of
        memory or lost with its node, and not restarted); never_started; still_running (started, and unfinished when the
        run ended); deleted (started, then deleted by the trace, as services are); rejected (a job policy ended it or
        a job that it depends on)."]
      reason: [string, "Why it was lost or is waiting, such as Preempted or Insufficient cpu; else null."]
      wait_s: [number, "Total wait, over all attempts, of the replica that waited longest; null if it fits no node.", s]
      jct_s: [number, "Job completion time: submission to end; null unless it completed.", s]
      nominal_s: [number, "Its JCT without waiting, at nominal speed; null: unknown, or until deleted.", s]
      restarts: [integer, "Pods created to replace others.", pods]
      preemptions: [integer, "Pods that were preempted.", pods]
      cpu_milli: [integer, "CPU request of all replicas.", millicores]
      memory_b: [integer, "Memory request of all replicas.", bytes]
      gpu_milli: [integer, "GPU request of all replicas.", thousandths of a device]
      useful_cpu_s: [number, "`useful_s` of its replicas times their CPU request.", CPU-seconds]
      wasted_cpu_s: [number, "`wasted_s` of its replicas times their CPU request.", CPU-seconds]
      useful_gpu_s: [number, "`useful_s` of its replicas times their GPU request.", GPU-seconds]
      wasted_gpu_s: [number, "`wasted_s` of its replicas times their GPU request.", GPU-seconds]

  replicas:
    row: "One row per pod that a job asked for, over all its attempts. `workload` and `replica` identify it in every
      run."
    columns:
      job: [string, "The job's name."]
      workload: [string, "The workload's name."]
      replica: [integer, "Its number in the workload."]
      t_submit_us: [time, "When the trace submitted it."]
      t_create_us: [time, "When its first pod was created; null: never."]
      t_start_us: [time, "When it was first bound to a node that accepted it; null: never."]
      t_end_us: [time, "When it completed, was lost or was deleted; null: not before the run ended."]
      state: [string, "completed; killed (preempted or evicted, and not restarted); failed (rejected by its node, out of
        memory or lost with its node, and not restarted); never_started; still_running (started, and unfinished when the
        run ended); deleted (started, then deleted by the trace, as services are); rejected (a job policy ended it or
        a job that it depends on)."]
      reason: [string, "Why it was lost or is waiting, such as Preempted or Insufficient cpu; else null."]
      wait_s: [number, "Time without a node from submission to its end, or to the end of the run; null if it fits no node.", s]
      nominal_s: [number, "Run time according to the trace; null: unknown, or until deleted.", s]
      restarts: [integer, "Pods created after the first.", pods]
      preemptions: [integer, "Pods that were preempted.", pods]
      useful_s: [number, "Useful work of its pods; 0 if it was lost before its end.", s at nominal speed]
      wasted_s: [number, "Work that was lost, and restart overhead.", s at nominal speed]
      cpu_milli: [integer, "CPU request.", millicores]
      memory_b: [integer, "Memory request.", bytes]
      gpu_milli: [integer, "GPU request, summed over devices.", thousandths of a device]

optional:
  submitters:
    row: "One row per workload in a timed replay, if the trace has submitters or deadlines."
    columns:
      workload: [string, "The workload's name."]
      user: [string, "Who submitted it; null: unknown."]
      tenant: [string, "Organisation of the user; null: unknown."]
      queue: [string, "Queue it was submitted to; null: unknown."]
      t_deadline_us: [time, "When it should be done; null: it has no deadline."]

  recorded_nodes:
    row: "One row per lifetime of a node in the history of a cluster whose nodes come and go. Empty if the trace was
      edited or resampled."
    columns:
      node: [string, "Name."]
      t_from_us: [time, "When it joined, or the replay began."]
      t_to_us: [time, "When it left, or the history ended."]

  recorded_usage:
    row: "One row per lifetime of a node in a cluster's history, and one per period in which it was in use. Absent if
      the trace was resampled, or edited other than by a window or prices."
    columns:
      node: [string, "Name."]
      in_use: [boolean, "Whether this is a period in which it had a pod other than a DaemonSet's or a static one."]
      t_from_us: [time, "When the period began."]
      t_to_us: [time, "When it ended."]
      pool: [string, "The node's pool."]
      cpu_milli: [integer, "Allocatable CPU.", millicores]
      memory_b: [integer, "Allocatable memory.", bytes]
      gpu_count: [integer, "GPU devices.", devices]
      price: [number, "The node's price; null: unknown.", "currency per hour"]

  never_ran:
    row: "One row per job that the trace deleted before it had started, if there are any. Timed replays submit and delete it too, but it does not count as work."
    columns:
      job: [string, "The job's name."]

  plugin_effects:
    row: "One row per filter and score of a profile, and one for the tie-break. They count the first and the successful
      attempt of a sample of the pods: one in 200, but about 32 at least and half at most."
    columns:
      profile: [string, "The profile's `schedulerName`."]
      plugin: [string, "The plugin, or `tie-break`."]
      point: [string, "`filter`, which includes PreFilter; `score`; `tie-break`; or `requests`, and an autoscaler's `offeringScore` or `consolidation`, whose decisions are all counted."]
      decisions: [integer, "The sampled decisions; for a score and the tie-break, those with several feasible nodes."]
      rejected_some: [integer, "The filter rejected a node that the filters before it had kept."]
      rejected_all: [integer, "The filter rejected all remaining nodes, so the pod found no node."]
      tied: [integer, "The score gave all feasible nodes the same points, or skipped the pod."]
      decided: [integer, "Without the score, a node that lost could have won. For the tie-break: several nodes had the best total."]
      outvoted: [integer, "The score preferred another node to the chosen one."]
      refused: [integer, "The rule refused a consolidation."]
      lowered: [integer, "The plugin lowered a request of the pod."]
      raised: [integer, "The plugin raised a request of the pod."]
      replaced: [integer, "Running pods that the plugin had evicted."]

  plugin_values:
    row: "One row per call of `record` by a plugin, if there was any. Each keyword adds a column, which is empty where a
      call left it out."
    columns:
      t_us: [time, "When it was called."]
      plugin: [string, "The plugin; empty for `objects.record`."]
      pod: [string, "Namespace and name of the cycle's pod; empty without a cycle."]

  recorded:
    row: "One row per job whose real schedule is in the trace, unless edits changed the load or the nodes."
    columns:
      job: [string, "The job's name."]
      wait_s: [number, "Real wait of the replica that waited longest, over all its attempts; null: the job never started.", s]
      jct_s: [number, "Real job completion time; null: unknown.", s]
      restarts: [integer, "Real pods that were interrupted on a node and replaced; null unless the trace is a cluster's history."]
      completed: [boolean, "Whether the last attempt of every replica ran, however it ended. False for a service."]
      censored_wait_s: [number, "The wait so far, if a replica was waiting when it was deleted or the record ended; else null.", s]

listings:
  runs:
    row: "One row per combination of the experiment's axes; joins the other tables under `tables/` by `run`."
    columns:
      <axis>: [string, "The value's name on this axis."]
      run: [string, "The run, as the partitions under `tables/` call it."]
      run_id: [string, "The run's id: the name of its folder under `runs/`."]
      status: [string, "done, failed or missing."]

  ksched.results(DIR):
    row: "One row per run; also what `ksched results DIR` shows."
    columns:
      <axis>: [string, "The value's name on this axis."]
      run_id: [string, "The run's id."]
      status: [string, "done, failed, missing, or stale (not in the current plan)."]
      kubernetes: [string, "The version whose scheduler and api-server were modelled."]
      n_pods: [integer, "Rows of `pods`.", pods]
      n_decisions: [integer, "Scheduling attempts."]
      t_end_s: [number, "When the run ended.", s of virtual time]
      wall_s: [number, "Elapsed time.", s of wall clock]
      cpu_s: [number, "CPU time of its process.", s]
      max_rss_mib: [number, "Peak memory of its process.", MiB]
      error: [string, "The error's first line if it failed."]

  ksched.timing(DIR):
    row: "One row per run, plugin and extension point of runs made with `--profile-plugins`."
    columns:
      <axis>: [string, "The value's name on this axis."]
      run_id: [string, "The run's id."]
      profile: [string, "The profile's schedulerName."]
      plugin: [string, "The plugin."]
      point: [string, "Extension point, as KubeSchedulerConfiguration names it."]
      calls: [integer, "Number of calls."]
      seconds: [number, "Time spent, excluding nested calls of other plugins.", s of wall clock]
      rows: [integer, "Nodes evaluated, summed over calls.", nodes]
      rows_needed: [integer, "Results needed by decisions, for cached plugins.", nodes]
      rows_computed: [integer, "Results that had to be computed.", nodes]
      reused: [number, "Cache hit rate.", 0 to 1]

report:
  comparison:
    row: "One row per policy, workload, metric and part: the policy against the baseline."
    columns:
      policy: [string, "The values of the compared axes."]
      workload: [string, "The values of the axes that are not compared, except the seed."]
      metric: [string, "The metric's name."]
      part: [string, "Resource or reason; empty for a metric without parts."]
      title: [string, "The metric's title."]
      unit: [string, "Unit of value, baseline, diff, lo and hi."]
      better: [string, "higher, lower or none: which direction is an improvement."]
      value: [number, "The policy's mean over the pairs, over all windows, or on a resampled trace itself.", "`unit`"]
      baseline: [number, "The baseline's mean over the same pairs.", "`unit`"]
      diff: [number, "value minus baseline.", "`unit`"]
      lo: [number, "Lower 95% confidence limit of `diff`; NaN for windows and resampled traces.", "`unit`"]
      hi: [number, "Upper 95% confidence limit of `diff`.", "`unit`"]
      relative: [number, "diff over the baseline's mean.", "%"]
      relative_lo: [number, "Lower 95% confidence limit of `relative`.", "%"]
      relative_hi: [number, "Upper 95% confidence limit of `relative`.", "%"]
      effect: [number, "Hedges' g of the paired differences.", standard deviations]
      rank_biserial: [number, "Matched-pairs rank-biserial correlation.", -1 to 1]
      p: [number, "p of the paired t test.", 0 to 1]
      p_wilcoxon: [number, "p of Wilcoxon's signed-rank test.", 0 to 1]
      p_permutation: [number, "p of the sign-flip permutation test.", 0 to 1]
      p_holm: [number, "p_typical, Holm-adjusted over the primary metrics; NaN for others.", 0 to 1]
      n: [integer, "Pairs.", pairs]
      method: [string, "Method of the interval of diff; `trace bootstrap` marks a resampled trace."]
      family: [string, "primary (part of the tested family of metrics) or secondary."]
      verdict: [string, "The test result: better, worse, higher, lower, undecided, equal, untested, exploratory, trade-off or incomparable."]
      note: [string, "Caveats for this row."]
      comparable: [boolean, "False if it favours the side that did less work, or the rules differ."]
      typical: [number, "The typical change where replicates differ (Hodges-Lehmann), or a resampled trace's own.", "% or `unit`"]
      typical_lo: [number, "Lower 95% confidence limit of `typical` (Wilcoxon, or the trace bootstrap).", "% or `unit`"]
      typical_hi: [number, "Upper 95% confidence limit of `typical`.", "% or `unit`"]
      typical_is_relative: [boolean, "Whether `typical` and its limits are in percent."]
      p_typical: [number, "p of the test behind `verdict` and the limits of `typical`.", 0 to 1]
      n_better: [integer, "Replicates in which the policy is better; higher if no direction is better. No evidence on a resampled trace.", pairs]
      n_tied: [integer, "Replicates in which both are equal.", pairs]
      n_worse: [integer, "Replicates in which the policy is worse; lower if no direction is better.", pairs]
      p_variants: [number, "p_typical of a primary metric, corrected for the number of variants; NaN with only one.", 0 to 1]
      why_incomparable: [string, "The reason, if `comparable` is false."]

  overall:
    row: "One row per opponent in the summary of a grid: two policies' means over all workloads. Empty for one workload."
    columns:
      policy: [string, "The policy that the summary is about."]
      other: [string, "The baseline, the default profile, or the best rival."]
      metric: [string, "The primary metric."]
      part: [string, "Its resource or reason; empty for a metric without parts."]
      value: [number, "The policy's mean over the workloads.", of the metric]
      other_value: [number, "The other's.", of the metric]
      diff: [number, "`value` minus `other_value`.", of the metric]
      typical: [number, "The typical change of these means in a replicate, as in `comparison`."]
      typical_lo: [number, "The lower bound of its 95% confidence interval."]
      typical_hi: [number, "The upper bound."]
      typical_is_relative: [boolean, "Whether these three are in percent, and not in the metric's unit."]
      n: [integer, "The replicates that all workloads have.", runs]
      p_holm: [number, "The p-value, corrected for the number of primary metrics."]
      p_variants: [number, "The p-value, corrected for the number of variants and rivals; null if it needs none."]
      verdict: [string, "As in `comparison`. It is `undecided` if `depends_on` is not empty."]
      workloads: [integer, "The workloads on which both have a value."]
      opposite: [integer, "Those on which the difference has the other sign."]
      depends_on: [string, "The axes that decide which policy is ahead, unless most workloads agree with the mean."]
  summary:
    row: "One row per policy, workload, metric and part: each policy by itself, the baseline too."
    columns:
      policy: [string, "The values of the compared axes."]
      workload: [string, "The values of the axes that are not compared, except the seed."]
      metric: [string, "The metric's name."]
      part: [string, "Resource or reason; empty for a metric without parts."]
      n: [integer, "Seeds, windows, periods or draws in which the metric is defined.", runs]
      mean: [number, "Mean over the replicates; for a trace that is also measured as a whole, that value.", of the metric]
      sd: [number, "Standard deviation over the replicates; null if `n` is 1.", of the metric]
      min: [number, "The smallest of the values in `mean`; for a trace that is measured as a whole, see `replicate_min`.", of the metric]
      max: [number, "The largest of the values in `mean`; for a trace that is measured as a whole, see `replicate_max`.", of the metric]
      replicate_n: [integer, "The number of seeds, windows, periods or draws, as `n`.", runs]
      replicate_mean: [number, "Mean over the replicates.", of the metric]
      replicate_sd: [number, "Standard deviation over the replicates.", of the metric]
      replicate_min: [number, "Minimum over the replicates.", of the metric]
      replicate_max: [number, "Maximum over the replicates.", of the metric]

  pairs:
    row: "One row per pair of runs, metric and part."
    columns:
      policy: [string, "The values of the compared axes."]
      workload: [string, "The values of the axes that are not compared, except the seed."]
      seed: [string, "The seed of the pair."]
      metric: [string, "The metric's name."]
      part: [string, "Resource or reason; empty for a metric without parts."]
      value: [number, "The policy's value.", of the metric]
      baseline: [number, "The baseline's value.", of the metric]
      diff: [number, "`value` minus `baseline`.", of the metric]

  per_run:
    row: "One row per run, metric and part."
    columns:
      policy: [string, "The values of the compared axes."]
      workload: [string, "The values of the axes that are not compared, except the seed."]
      seed: [string, "The seed of the pair."]
      run_id: [string, "The run's id."]
      metric: [string, "The metric's name."]
      part: [string, "Resource or reason; empty for a metric without parts."]
      value: [number, "The metric's value; null: not defined for this run.", of the metric]

  overlap:
    row: "One row per pair of runs: how differently they placed the replicas they share, by last attempt."
    columns:
      policy: [string, "The values of the compared axes."]
      workload: [string, "The values of the axes that are not compared, except the seed."]
      seed: [string, "The seed of the pair."]
      common: [integer, "Pods scheduled in both runs.", pods]
      moved: [integer, "Pods on another node than under the baseline.", pods]
      scheduled_here_only: [integer, "Scheduled by the policy alone.", pods]
      scheduled_there_only: [integer, "Scheduled by the baseline alone.", pods]
      finished_here_only: [integer, "Finished under the policy alone.", pods]
      finished_there_only: [integer, "Finished under the baseline alone.", pods]
      retimed: [integer, "Replicas with another start, end or total wait, or in one run only.", pods]

  censoring:
    row: "One row per run: its censored observations."
    columns:
      policy: [string, "The values of the compared axes."]
      workload: [string, "The values of the axes that are not compared, except the seed."]
      seed: [string, "The seed of the pair."]
      created: [integer, "Replicas: a pod and its replacements count once.", pods]
      never_scheduled: [integer, "Pods that never got a node.", pods]
      unfinished: [integer, "Pods still active at the end.", pods]
      horizon_s: [number, "When the run ended.", s of virtual time]
      never_scheduled_cpu: &unplaced [number, "Share of the demand for the resource that never got a node.", 0 to 1]
      never_scheduled_memory: *unplaced
      never_scheduled_gpu: *unplaced
      still_running: [integer, "Unfinished pods that had started.", pods]

  runs:
    row: "One row per run, failed ones included."
    columns:
      <axis>: [string, "The value's name on this axis."]
      run_id: [string, "The run's id."]
      status: [string, "finished or failed."]
      trace_hash: [string, "sha256 of the trace's content."]
      t_end_s: [number, "When the run ended.", s of virtual time]

  shares:
    row: "One row per policy, span of time and owner (tenant, queue or user), of the first seed."
    columns:
      workload: [string, "The values of the axes that are not compared, except the seed."]
      policy: [string, "The values of the compared axes."]
      seed: [string, "The seed of the pair."]
      time_s: [number, "Middle of the span.", s of virtual time]
      owner: [string, "The owner; `all others` where there are many owners."]
      share: [number, "The owner's dominant share of the cluster, mean over the span.", "%"]

  divergence:
    row: "One row per policy and workload: its first decision that differs from the baseline's, other than by a tie."
    columns:
      policy: [string, "The values of the compared axes."]
      baseline: [string, "The baseline."]
      workload: [string, "The values of the axes that are not compared, except the seed."]
      seed: [string, "The seed of the pair."]
      decision: [integer, "Its `seq`; null: they never diverge."]
      time_s: [number, "When the decision was made.", s of virtual time]
      pod: [string, "The pod about which they differ."]
      attempt: [integer, "Scheduling attempt of this pod, from 1."]
      node: [string, "The policy's choice; null: none."]
      baseline_node: [string, "The baseline's choice; null: none."]
      tie_decision: [integer, "The `seq` of an earlier tie that made the runs diverge; null: none. After one, `baseline_node`
        is what the baseline would choose in the policy's run."]

  divergence_scores:
    row: "One row per node, evaluating policy and plugin at that decision."
    columns:
      policy: [string, "The values of the compared axes."]
      workload: [string, "The values of the axes that are not compared, except the seed."]
      node: [string, "The evaluated node."]
      judge: [string, "The evaluating side: policy or baseline."]
      plugin: [string, "The plugin; null where the node was rejected."]
      raw: [number, "The plugin's raw score."]
      normalized: [number, "The plugin's normalised score.", points]
      weight: [integer, "Its weight."]
      points: [number, "normalized times weight.", points]
      total: [number, "Sum over plugins; null where the node was rejected.", points]
      reason: [string, "Which filter rejected the node and why; empty if none did."]

  causes:
    row: "One row per policy, metric, grouping and group of jobs. The parts of one grouping add up to the difference."
    columns:
      workload: [string, "The values of the axes that are not compared, except the seed."]
      policy: [string, "The values of the compared axes."]
      metric: [string, "job_wait_mean, job_completion_mean or, where speeds vary, job_run_mean: their difference."]
      by: [string, "The grouping: size, run time, period, and the first of user, tenant and queue that differs."]
      group: [string, "The jobs."]
      job_share: [number, "The group's share of the jobs that have the time under both policies.", 0 to 1]
      part_s: [number, "The group's part of the difference from the baseline.", s]
      difference_s: [number, "The mean difference of these jobs alone.", s]
      largest_job_s: [number, "The largest part that one job has, in the direction of part_s.", s]

  plugin_shares:
    row: "One row per policy, plugin and point: the table `plugin_effects` of all its runs, as shares from 0 to 1."
    columns:
      workload: [string, "The values of the axes that are not compared, except the seed."]
      policy: [string, "The values of the compared axes."]
      plugin: [string, "The plugin, or `tie-break`."]
      point: [string, "`filter`, `score`, `tie-break`, `requests`, `offeringScore` or `consolidation`."]
      decisions: [integer, "The sampled decisions."]
      rejected_some: [number, "The share in which the filter rejected a node."]
      rejected_all: [number, "The share in which the filter rejected all nodes."]
      tied: [number, "The share in which the score tied all nodes."]
      decided: [number, "The share that the score or the tie-break decided."]
      outvoted: [number, "The share in which the score preferred another node."]
      refused: [number, "The share of the proposed consolidations that the rule refused."]
      lowered: [number, "The share of the new pods of which the plugin lowered a request."]
      raised: [number, "The share of the new pods of which the plugin raised a request."]
      replaced: [number, "The pods that the plugin had evicted, as a share of the new ones."]

  sparse_nodes:
    row: "One row per policy and group of pods, if the primary metric is the nodes in use, or their hours."
    columns:
      workload: [string, "The values of the axes that are not compared, except the seed."]
      policy: [string, "The values of the compared axes."]
      by: [string, "size or lifetime. The groups of each sum to the same total."]
      group: [string, "The pods' dominant share of their node, or their time on it."]
      hours: [number, "The hours in which nodes are in use with under 25% of each resource requested, as far as these pods
        keep them. The pods of a node share its time equally.", node-hours]

  bounds:
    row: "One row per policy and metric that has a lower bound."
    columns:
      workload: [string, "The values of the axes that are not compared, except the seed."]
      policy: [string, "The values of the compared axes."]
      metric: [string, "Such as job_completion_mean, makespan, node_hours_in_use or cost_provisioned."]
      value: [number, "The policy's value.", "that of the metric"]
      bound: [number, "The value that no policy can beat with the same work.", "that of the metric"]
      gap_closed: [number, "The share of the baseline's distance to the bound that the policy closes.", up to 1]
