recorded:
  job_events:
    row: "One row for each decision of a job policy, in timed runs. A waiting job has one row for each reason."
    columns:
      t_us: [time, "When it was decided."]
      job: [string, "The job's name."]
      pod: [string, "The first pod concerned, which tells apart the replicas of a job that is no gang."]
      action: [string, "`wait`, `start`, `suspend`, `reject`, `migrate` or `resize`; a `start` follows the last two."]
      size: [integer, "The job's size afterwards.", pods]
      plugin: [string, "The job policy."]
      reason: [string, "Why it waits, or was suspended or rejected; null if none was given."]
