"""What a study adds to a plain table without leaving the loops: a horizon, run-time models and the signal speed."""

MODELS = '''
class Transfers:
    def added_seconds(self, pod, node):
        return 2 * (node.name == "n1") + pod.column("weight") / 4


class Crowded:
    def speed(self, pod, node, neighbours):
        return 1 / (1 + sum(other.column("weight") for other in neighbours) / 3)


class Chronicle:
    """Its speeds and records depend on the order of all hooks so far."""

    def __init__(self):
        self.hooks = 0
        self.running = set()

    def added_seconds(self, pod, node):
        return self.hooks % 3

    def speed(self, pod, node, neighbours):
        return 1 if len(self.running) < 3 else 0.5

    def pod_started(self, pod, node):
        self.hooks += 1
        self.running.add(pod.uid)
        pod.record(started_as=self.hooks, beside=len(node.pods))
        return len(self.running) == 3

    def pod_ended(self, pod, node):
        self.hooks += 1
        self.running.remove(pod.uid)
        pod.record(ended_as=self.hooks)
        return len(self.running) == 2
'''
RUN_TIMES = [{"model": f"models.py:{name}"} for name in ("Transfers", "Crowded", "Chronicle")]
RUN_TIMES += [{"neighbours": {"slowdown": 1, "by": "requests"}}, {"span": {"node": 0.75}}]
RUN_TIMES += [{"factors": {"ssd": 2, "hdd": 0.7}, "label": "disk_type"}]


def add_ingredients(rng, tables, replay, folder):
    """Edit the tables and the replay's options, and return the further keys of the experiment."""
    keys = {}
    last_s = max(job["submit_s"] for job in tables["jobs"])
    if rng.random() < 0.5:  # often at the very instant of an arrival or an end
        job = rng.choice(tables["jobs"])
        horizon_s = rng.choice([job["submit_s"], job["submit_s"] + (job["run_s"] or 0), last_s + 1, 2 * last_s])
        replay["horizon"] = f"{round(1000 * horizon_s) or 1}ms"
    if rng.random() < 0.5:
        folder.mkdir(exist_ok=True)
        (folder / "models.py").write_text(MODELS)
        keys["run_time"] = rng.choice(RUN_TIMES) | {"gangs": rng.choice(["each", "lockstep"])}
    if rng.random() < 0.25:
        for step, row in enumerate(tables["signals"]):
            row["speed factor"] = rng.choice([0, 0.5, 1, 2]) if step < 12 else 1
    jobs = [job for job in tables["jobs"] if job.get("app") != "service" and job["run_s"]]
    if jobs and "speed" in tables["nodes"][0] and rng.random() < 0.5:  # the tables have none beside speeds
        rng.choice(jobs)["run_s"] = 0
    return keys
