"""One monitor for several brokers. Each has its own pages, and the first one's Overview shows all problems."""
from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator

import pytest
from celery import Celery
from support.http_server import Endpoint
from support.monitor import Client, Monitor
from support.process import WorkerProcess
from support.services import Services
from support.waiting import eventually

pytestmark = pytest.mark.chard
USERS = {"oscar": {"password": "operator-password", "role": "operator"}}


@pytest.fixture
def eu(services) -> Iterator[str]:
    """The URL of the other broker."""
    with services.virtual_host("eu") as url:
        yield url


def brokers(eu: str, services: Services) -> dict[str, dict[str, str]]:
    return {"eu": {"url": eu, "result_backend": services.backend, "management": services.management}}


def test_what_is_wrong_at_another_broker(eu: str, vhost: str, new_monitor: Callable[..., Monitor], services: Services,
                                         make_app: Callable[..., Celery], worker: Callable[..., WorkerProcess]) -> None:
    endpoint = Endpoint()
    alerts = {"interval": "200ms", "link": "https://chard.example", "webhook": {"url": endpoint.on("/hook", (200, {}))},
              "rules": {"no-consumer": {"for": 0}}}
    settings = {"brokers": brokers(eu, services), "broker_interval": "300ms", "alerts": alerts}
    monitor = new_monitor(settings, broker=vhost, env={"FLOWER_UNAUTHENTICATED_API": "true"})
    try:
        make_app("orders", broker=eu).send_task("examples.add", (1, 2))
        page = monitor.eventually("/", lambda answer: re.search('<h1>eu: [^<]*orders', answer.text))
        assert 'class="button" href="/brokers/eu/queues' in page.text
        assert 'aria-label="Brokers"' in page.text and "eu: " not in monitor.get("/brokers/eu/").text
        notice = json.loads(eventually(lambda: endpoint.asked("/hook"), what="the notification")[0][2])
        assert notice["broker"] == "eu" and notice["title"].startswith("Chard, eu: ")
        assert notice["link"] == "https://chard.example/brokers/eu/alerts"
    finally:
        endpoint.close()

    worker("work", broker=eu, options=["-E"])
    task_id = make_app("work", broker=eu).send_task("examples.add", (1, 2)).id
    monitor.eventually("/brokers/eu/tasks", lambda answer: f'href="/brokers/eu/tasks/{task_id}"' in answer.text)
    assert task_id not in monitor.get("/tasks").text
    assert [task["uuid"] for task in monitor.json("/brokers/eu/api/v1/tasks")["tasks"]] == [task_id]
    monitor.get("/brokers/us/", 404)
    assert (monitor.config.parent / "monitor+eu.sqlite").exists()


def test_one_login_is_enough(eu: str, vhost: str, new_monitor: Callable[..., Monitor], services: Services) -> None:
    monitor = new_monitor({"brokers": brokers(eu, services), "access": {"users": USERS}, "url_prefix": "/chard"},
                          broker=vhost)
    person = Client(monitor.url)
    answer = person.log_in("oscar", "operator-password", "/chard/brokers/eu/tasks")
    assert (answer.status, answer.headers["location"]) == (303, "/chard/brokers/eu/tasks")
    for path in ("/chard/brokers/eu/tasks", "/chard/", "/chard/brokers/eu"):
        assert "oscar" in person.get(path).text
    person.post("/chard/brokers/eu/logout", {"csrf": person.csrf("/chard/brokers/eu/audit")}, 303)
    person.get("/chard/brokers/eu/tasks", 401)
    person.get("/chard/tasks", 401)


def test_guesses_count_for_all_brokers_together(eu: str, vhost: str, new_monitor: Callable[..., Monitor],
                                                services: Services) -> None:
    monitor = new_monitor({"brokers": brokers(eu, services), "access": {"users": USERS, "login_rate": 4}}, broker=vhost)
    statuses = [monitor.client(basic=("oscar", f"guess-{number}")).get(path, None).status
                for number in range(3) for path in ("/audit", "/brokers/eu/audit")]
    assert statuses == [401] * 4 + [429] * 2


def test_a_broker_without_url_is_told(new_monitor: Callable[..., Monitor]) -> None:
    monitor = new_monitor({"brokers": {"eu": {"uri": "amqp://x"}, "a b": {"url": "amqp://x"}}}, broken=True)
    assert monitor.process.wait() != 0
    log = monitor.log()
    assert "monitor.brokers.eu.url" in log and 'did you mean "url"?' in log and "letters, digits" in log
