# ruff: noqa: F811
"""Notifications about processes that have failed, have completed, or wait for an approval."""
import json

import pytest
from support.http_server import Endpoint
from support.processes import Processes, processes  # noqa: F401
from support.waiting import eventually, stays

pytestmark = pytest.mark.chard


class Receivers:
    """Addresses to which the monitor posts, by name."""

    def __init__(self) -> None:
        self.endpoint = Endpoint()

    def url(self, name: str) -> str:
        return self.endpoint.on(f"/{name}", (200, {}))

    def sent(self, name: str) -> list[tuple[str, str]]:
        """The rule and the text of each notification that it received."""
        notices = [json.loads(body) for _, _, body, _ in self.endpoint.asked(f"/{name}")]
        assert not [alert for notice in notices for alert in notice["resolved"] if alert["rule"].startswith("process-")]
        return sorted((alert["rule"], alert["text"]) for notice in notices for alert in notice["firing"])


def test_each_hears_of_what_he_has_subscribed_to(processes: Processes, new_monitor: object) -> None:
    """Also after a restart of the monitor, and without duplicates."""
    processes.publish("order", {"go": {"wait": {"signal": "go", "within": "1s"}}})
    processes.publish("payout", {"go": {"wait": {"signal": "go", "within": "1s"}}})
    processes.publish("payment", {"go": {"wait": {"signal": "go", "within": "1m"}}})
    receivers = Receivers()
    quiet = {name: {"enabled": False}
             for name in ("no-consumer", "broker-alarm", "worker-lost", "schedule", "redis-lag")}
    settings = {"alerts": {
        "interval": "200ms", "resolve_after": "200ms", "rules": quiet, "webhook": {"url": receivers.url("all")},
        "subscriptions": {
            "acme": {"projects": ["acme"], "webhook": {"url": receivers.url("acme")}},
            "money": {"rules": ["process-completed", "process-failed"], "processes": ["pay*"],
                      "webhook": {"url": receivers.url("money")}},
        }}}
    top = {"processes": {"url": processes.url}}
    monitor = new_monitor(settings, top=top)
    processes.driver()
    late = "has failed: step go: no signal go within 1s"
    paid = processes.start("payment", "--project", "b")
    processes("signal", paid, "go")
    processes.start("order", "--project", "acme")
    processes.start("order", "--project", "b")
    eventually(lambda: receivers.sent("acme"), 20, what="a failure of acme's")
    eventually(lambda: receivers.sent("money"), 20, what="a payout")
    page = monitor.get("/alerts").text
    assert "webhook of acme" in page and "webhook of money" in page and "No alerts firing" in page
    monitor.process.kill()
    monitor = new_monitor({**settings, "history": monitor.settings["history"]}, top=top)
    processes.start("payout", "--project", "acme")
    eventually(lambda: len(receivers.sent("acme")) == len(receivers.sent("money")) == 2, 20, what="another failure")
    stays(lambda: len(receivers.sent("acme")) == len(receivers.sent("money")) == 2, 1, what="one notification of each")
    assert receivers.sent("acme") == [("process-failed", f"order 1.0.0 {late}"),
                                      ("process-failed", f"payout 1.0.0 {late}")]
    assert receivers.sent("money") == [("process-completed", "payment 1.0.0 has completed"),
                                       ("process-failed", f"payout 1.0.0 {late}")]
    assert receivers.sent("all") == []
    receivers.endpoint.close()
