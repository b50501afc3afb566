recorded:
  job_events:
    row: "One row for each decision of a job policy, in timed runs. A waiting job has one row for each reason."
    columns:
      t_us: [time, "When it was decided."]
      job: [text, "As in `jobs`."]
      pod: [text, "The first pod concerned, which tells apart the replicas of a job that is no gang."]
      action: [text, "`wait`, `start`, `suspend`, `migrate` or `resize`; a `start` follows the last two."]
      size: [integer, "The job's size afterwards.", pods]
      plugin: [text, "The job policy."]
      reason: [text, "Why it waits or was suspended; null if none was given."]
