# file: mine.py
class Aging:
    name = "Aging"

    def plan_jobs(self, plan, jobs, nodes):
        age_s = plan.now_s - jobs.submit_s
        plan.fill((jobs.estimate_s - 0.1 * age_s).argsort(kind="stable"))
