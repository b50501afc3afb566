recorded:
  groups:
    row: "One row per gang (`gang_min`) in a timed replay. Replacement pods are excluded."
    columns:
      workload: [string, "The workload's name."]
      gang_min: [integer, "Minimum number of pods that must start together.", pods]
      pods: [integer, "Number of pods.", pods]
      t_create_us: [time, "When its first pod was created."]
      t_first_node_us: [time, "When its first pod was bound to a node; null: never."]
      t_complete_us: [time, "When `gang_min` of its pods were bound; null: never."]
      t_first_start_us: [time, "When its first pod ran; null: never."]
      t_start_us: [time, "When `gang_min` of its pods ran; null: never."]
      attempts: [integer, "Maximum number of scheduling attempts among its pods."]
      held_in_vain: [integer, "Number of cancelled reservations.", pods]
      held_in_vain_us: [time, "Duration of cancelled reservations, summed over pods."]
      idle_us: [time, "Time that its pods held nodes, reserved or bound, while the gang was incomplete; summed over
        pods."]

report:
  group_timelines:
    row: "One row per phase of the longest-waiting gangs in the first seed."
    columns:
      workload: [string, "The values of the axes that are not compared, except the seed."]
      policy: [string, "The values of the compared axes."]
      group: [string, "Its `workload` in `groups`."]
      phase: [string, "The phase."]
      begin_s: [number, "When it begins.", s of virtual time]
      end_s: [number, "When it ends.", s of virtual time]
