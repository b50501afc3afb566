"""Each reason against new requests. By default a container requests 1000m and 1000Mi, and uses a tenth."""

import pytest

from ksched.features.right_sizing.safeguards import Safeguards
from ksched.features.right_sizing.templates import current_templates
from ksched.features.usage.recorded import recorded_series
from ksched.objects.resources import container_requests
from ksched.traces import from_jobs
from tests.unit.features.right_sizing.histories import MIB, History, container

WEB = "Deployment/web"
CPU = ("app", "cpu")
MEMORY = ("app", "memory")
CUT = {CPU: 200, MEMORY: 200 * MIB}


def decider(history):
    return decider_of(history.trace())


def safeguards_of(trace):
    return Safeguards(trace, {}, changes_templates=True).for_patches(recorded_series(trace, True))


def decider_of(trace):
    safeguards = safeguards_of(trace)

    def decide(wanted=CUT, name="web"):
        (template,) = (own for service, own in safeguards.templates.items() if service.name == name)
        sizes, objections, _ = safeguards.decide(template.owner, template.spec, wanted)
        return sizes, {objection.kind: objection.effect for objection in objections}

    return decide


def web(*containers, **keys):
    return History().replicas(WEB, *containers, **keys)


def released_at(hour, **keys):
    return web(container(cpu=2000), end=hour, memory=900).replicas(begin=hour, **keys)


UNOPPOSED = {
    "ordinary": web,
    "with its template": lambda: web().template(),
    "peak of a former release": lambda: released_at(2),
    "request at the peak": lambda: web(memory=[100, 200]),
    "busy when the history began": lambda: web(cpu=[900] + [100] * 30),
    "cron job": lambda: History().pod("CronJob/web", end=0.5).pod("CronJob/web", begin=2, end=2.5),
}
OPPOSED = [
    ("operator", "keep", lambda: web().template(operator="Kafka")),
    ("gone", "keep", lambda: web(end=3)),
    ("gone", "keep", lambda: web().template("Deployment/other")),
    ("unmeasured", "keep", lambda: web(container(), container("proxy"), series=[""])),
    ("unmeasured", "keep", lambda: web(container(), container("proxy"), series=["proxy"])),
    ("refused", "keep", lambda: web().limit_range(type="Pod", min={"cpu": "201m", "memory": "201Mi"})),
    ("other-kind", "no patch", lambda: History().replicas("CloneSet/web")),
    ("too-new", "check", lambda: released_at(3.5)),
    ("too-new", "check", lambda: web(begin=3.5).pod("Deployment/older")),
    ("young", "note", lambda: web(begin=2.5).pod("Deployment/older")),
    ("unseen", "check", lambda: web().template(WEB, container(cpu=1500))),
    ("slow-start", "note", lambda: released_at(2, cpu=[900] + [100] * 50)),
    ("only-replica", "note", lambda: History().pod()),
    ("downtime", "check", lambda: History().pod("StatefulSet/web")),
    ("downtime", "check", lambda: History().pod().template(replicas=1, strategy={"type": "Recreate"})),
    ("resized", "note", lambda: web(is_resized=True)),
]


@pytest.mark.parametrize("case", UNOPPOSED)
def test_a_safe_cut_has_no_objection(case):
    assert decider(UNOPPOSED[case]())() == (CUT, {})


@pytest.mark.parametrize(("kind", "effect", "history"), OPPOSED)
def test_one_fact_gives_one_objection(kind, effect, history):
    assert decider(history())() == ({} if effect == "keep" else CUT, {kind: effect})


def limited(**limits):
    app = container()
    app["resources"]["limits"] = limits
    return app


@pytest.mark.parametrize(
    ("item", "raised"),
    [({"min": {"cpu": "250m"}}, {CPU: 250}), ({"maxLimitRequestRatio": {"memory": "3"}}, {MEMORY: 667 * MIB})],
)
def test_a_limit_range_raises_a_request_to_the_least_that_it_admits(item, raised):
    decide = decider(web(limited(memory="2000Mi")).limit_range(**item))
    assert decide() == (CUT | raised, {"limit-range": "note"})


def test_a_limit_caps_a_request_and_hides_the_need_of_a_container_that_reaches_it():
    decide = decider(web(limited(cpu="2")))
    assert decide({CPU: 3000}) == ({CPU: 2000}, {"above-limit": "note"})
    decide = decider(web(limited(cpu="2"), cpu=[100, 100, 1950]))
    assert decide() == ({MEMORY: 200 * MIB}, {"capped": "withhold"})
    assert decide({CPU: 1500}) == ({CPU: 1500}, {"capped": "note"})


@pytest.mark.parametrize(
    ("objections", "changed", "history"),
    [
        ({"below-peak": "withhold"}, CPU, lambda: web(memory=[100] * 47 + [201])),
        ({"below-median": "withhold"}, MEMORY, lambda: web(cpu=[100, 201, 201])),
        ({"oom-killed": "withhold"}, CPU, lambda: web(oom_kills=["app"])),
        ({"refused": "keep"}, MEMORY, lambda: web().limit_range(type="Pod", min={"cpu": "201m"})),
    ],
)
def test_an_objection_about_one_resource_leaves_the_other_cut(objections, changed, history):
    assert decider(history())() == ({changed: CUT[changed]}, objections)


def test_the_qos_class_follows_the_requests_that_remain():
    decide = decider(web(limited(cpu="1", memory="1000Mi"), memory=960))
    assert decide({MEMORY: 980 * MIB}) == ({}, {"capped": "withhold"})
    assert decide({MEMORY: 980 * MIB, CPU: 200}) == ({CPU: 200}, {"capped": "withhold", "loses-guaranteed": "note"})


def test_the_replay_of_a_policy_does_not_foresee_a_peak():
    trace = web(memory=[100] * 47 + [900]).trace()
    safeguards = Safeguards(trace, recorded_series(trace, True), changes_templates=True)
    (template,) = safeguards.templates.values()
    assert safeguards.decide(template.owner, template.spec, CUT).sizes == CUT


def scaled_by_day():
    return web().replicas(begin=1, end=2).replicas(begin=1, end=2)


@pytest.mark.parametrize(
    ("history", "used", "needed"),
    [
        (web, None, 2 * 1500),
        (web, 5000, 5000 + 2 * 500),
        (scaled_by_day, 2000, 6 * 1500),
        (lambda: web().pod("Job/report", container(cpu=700), begin=1, end=2), 2000, 2 * 1500 + 700),
        (lambda: web().pod("CronJob/report", begin=1, end=2).pod("CronJob/report", begin=2, end=3), None, 4000),
    ],
)
def test_a_quota_must_hold_the_recorded_peak(history, used, needed):
    enough, too_small = (decider(history().quota(cpu, used=used)) for cpu in (needed, needed - 1))
    assert enough({CPU: 1500}) == ({CPU: 1500}, {})
    assert too_small({CPU: 1500}) == ({CPU: 1499}, {"above-quota": "note"})


def test_a_quota_that_is_full_at_its_peak_admits_only_cuts():
    decide = decider(scaled_by_day().quota(6000))
    assert decide({CPU: 1500, MEMORY: 200 * MIB}) == ({MEMORY: 200 * MIB}, {"refused": "keep"})
    assert decide() == (CUT, {})


@pytest.mark.parametrize(
    ("memory", "wanted", "effect"),
    [
        (range(100, 196, 2), 200, "withhold"),
        (range(100, 196, 2), 400, "note"),
        ([100] * 24 + list(range(100, 196, 4)), 200, "withhold"),
        ([100] * 36 + list(range(100, 196, 8)), 200, "withhold"),
        ([180] + [100] * 35 + list(range(100, 196, 8)), 200, None),
        ([100, 130, 160, 190] * 12, 200, None),
        (list(range(100, 196, 4)) + [196] * 24, 200, None),
        ([199, *range(100, 194, 2)], 200, None),
    ],
)
def test_memory_that_still_rises_has_no_known_peak(memory, wanted, effect):
    _, objections = decider(web(memory=list(memory)))({MEMORY: wanted * MIB})
    assert objections.get("rising") == effect


def test_an_owner_needs_no_controller_flag():
    history = web().template(operator="Database")
    history.record.controllers[0]["metadata"]["ownerReferences"][0]["controller"] = False
    assert decider(history)() == ({}, {"operator": "keep"})


def test_patches_share_a_quota_and_none_relies_on_the_cut_of_another():
    history = History().quota(7000)
    for name in "xyz":
        history.replicas(f"StatefulSet/{name}")
    decide = decider(history)
    asked = [("x", 200), ("y", 1500), ("y", 1500), ("z", 1001)]
    assert [bool(decide({CPU: cpu}, name)[0]) for name, cpu in asked] == [True, True, True, False]


@pytest.mark.parametrize(("sidecar", "has_snapshot"), [("mesh", True), ("istio-proxy", False)])
def test_an_injected_sidecar_stays_while_its_neighbour_changes(sidecar, has_snapshot):
    history = web(container(), container(sidecar))
    if has_snapshot:
        history.template()
    assert decider(history)(CUT | {(sidecar, "cpu"): 200}) == (CUT, {"injected": "keep"})


def test_a_pod_autoscaler_keeps_only_its_resource():
    history = web()
    history.record.autoscaled.add("shop", "Deployment", "web", ["cpu"])
    assert decider(history)() == ({MEMORY: 200 * MIB}, {"autoscaled": "keep"})


def test_a_release_that_was_rolled_back_is_not_today():
    (template,) = current_templates(web().pod(WEB, container(cpu=3000), begin=2, end=3).trace()).values()
    assert container_requests(template.spec)["app"]["cpu"] == 1000
    assert (template.replicas, template.release) == (2, (0, 1))


def test_replicas_of_a_table_that_are_sampled_at_different_times_all_count(tmp_path):
    lines = ["time,pod,deployment,cpu_request,cpu_usage"]
    for pod, minute, hours in (("a", 0, 4), ("b", 50, 4), ("deleted", 50, 3)):
        lines += [f"2026-03-02 {hour:02}:{minute:02},{pod},web,1,200m" for hour in range(hours)]
    (tmp_path / "pods.csv").write_text("\n".join(lines))
    (template,) = current_templates(from_jobs(tmp_path / "pods.csv")).values()
    assert template.replicas == 2
