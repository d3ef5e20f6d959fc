"""`chard autoscale` and leader election by Lease, in a real cluster with the chart's permissions."""

import time

import pytest
from kubernetes_under_test import cluster, is_ready, name_of, release  # noqa: F401
from redis import Redis
from support.waiting import eventually

pytestmark = [pytest.mark.chard, pytest.mark.limit(1200)]
GRACE_PERIOD = 1
RULES = {
    "min": 0,
    "max": 10,
    "cpu": "none",
    "memory": "none",
    "cooldown": {"up": 0, "down": 5},
    "queue_length": {"target": 0.5, "up": 0.5, "down": 0.5},
    "drain": 1,
}
#: Runs until the test creates a file in its pod.
HOLD = ["sh", "-c", 'touch /tmp/busy; until [ -e /tmp/finish ]; do sleep 1; done; rm /tmp/busy; echo \\"$(uname -n)\\"']


@pytest.fixture(scope="module")
def site(release):  # noqa: F811
    release.upgrade(
        {
            "defaults": {"nodeSelector": {"kubernetes.io/hostname": "node1"}},
            "settings": {
                # Each result names its pod, so a task that ran again elsewhere would show.
                "queues": {"long": {"concurrency": 1, "prefetch": 1, "time_limit": 3600}, "ticks": {}},
                "tasks": {"hold": {"command": HOLD}},
                "autoscale": {"interval": "1s"},
                "beat": {
                    "lock_ttl": 15,
                    "entries": {"tick": {"task": "system.health.ping", "schedule": 1, "queue": "ticks"}},
                },
            },
            "workers": {"long": {"queues": ["long"], "gracePeriod": GRACE_PERIOD, "autoscale": RULES}},
            "beat": {"enabled": True},
        }
    )
    return release


def replicas(site):
    return site.get("deployment", "chard-worker-long")["spec"]["replicas"]


def has_file(site, pod, name):
    return site.kubectl("exec", pod, "--", "sh", "-c", f"test -e /tmp/{name} && echo yes", check=False).strip() == "yes"


def leader(site, lease):
    """The pod that holds the Lease, and its fencing token."""
    found = site.get("lease", lease)
    return found["spec"].get("holderIdentity", "").split("_")[0], int(
        found["metadata"]["annotations"]["chard/fencing-token"]
    )


def test_it_scales_from_zero_to_ten_and_back_and_interrupts_no_task(site):
    def wait(condition, what, seconds=300):
        try:
            return eventually(condition, seconds, every=1, what=what)
        except AssertionError as error:
            log = site.kubectl("logs", "--tail=30", leader(site, "chard-autoscale")[0])
            raise AssertionError(f"{error}\n{site.troubles()}\n{log}") from None

    def pods():
        return {name_of(pod) for pod in site.pods("worker-long")}

    def finish(names):
        for name in names:
            site.kubectl("exec", name, "--", "touch", "/tmp/finish")

    wait(lambda: replicas(site) == 0 and not pods(), "scaling to zero")
    client = site.client()
    results = [client.send_task("hold", queue="long") for _ in range(10)]
    wait(lambda: sum(map(is_ready, site.pods("worker-long"))) == 10, "ten workers", 480)
    for name in pods():
        wait(lambda name=name: has_file(site, name, "busy"), f"a task in {name}")

    # Without a deletion cost, Kubernetes would remove the newest pods, so these keep their tasks.
    by_age = [
        name_of(pod) for pod in sorted(site.pods("worker-long"), key=lambda pod: pod["metadata"]["creationTimestamp"])
    ]
    idle = by_age[:7]
    busy = by_age[7:]
    finish(idle)
    # Three tasks need four slots, including the headroom.
    wait(lambda: len(pods()) == 4, "the removal of the idle workers")
    time.sleep(3 * GRACE_PERIOD)
    assert set(busy) < pods() and all(has_file(site, name, "busy") for name in busy)

    finish(busy)
    wait(lambda: replicas(site) == 0 and not pods(), "scaling back to zero")
    assert sorted(result.get(60) for result in results) == sorted(by_age)


@pytest.mark.parametrize("component, lease", [("beat", "chard-beat"), ("autoscaler", "chard-autoscale")])
def test_a_standby_takes_the_lease_of_a_frozen_or_deleted_leader(site, component, lease):
    def signal(pod, name):
        # PID 1 is Chard's init, which a signal from inside the pod cannot stop.
        site.kubectl("exec", pod, "--", "sh", "-c", f"kill -{name} $(cat /proc/1/task/*/children)")

    def successor(previous):
        found = eventually(lambda: (now := leader(site, lease))[0] not in ("", previous[0]) and now, 120, every=1)
        assert found[1] > previous[1] and found[0] in map(name_of, site.pods(component))
        return found

    first = eventually(lambda: (now := leader(site, lease))[0] and now, 60, every=1)
    signal(first[0], "STOP")
    try:
        second = successor(first)
    finally:
        signal(first[0], "CONT")
    eventually(lambda: "Lost the leader lock" in site.kubectl("logs", first[0]), 60, every=1)
    assert leader(site, lease) == second
    site.kubectl("delete", "pod", second[0])
    third = successor(second)

    if component == "beat":
        redis = Redis.from_url(site.url("redis"))
        eventually(lambda: redis.get("chard:beat:leader").startswith(b"%d " % third[1]), 60, every=1)
        last = redis.lindex("chard:beat:runs:tick", 0)
        eventually(lambda: redis.lindex("chard:beat:runs:tick", 0) != last, 60, every=1, what="a run by the new leader")
