"""Alerts: real conditions on real servers lead to real deliveries, and are over again."""
import hashlib
import hmac
import json
import os
import re
import signal
import sqlite3
import time
import uuid

import pytest
from conftest import Workers
from support import catalogue
from support.cluster import Instance
from support.http_server import Endpoint
from support.ports import own_port
from support.smtp_server import MailServer, certificate
from support.waiting import eventually, stays

pytestmark = pytest.mark.chard

RULES = ["error-rate", "oldest-message", "no-consumer", "dead-letters", "worker-lost", "worker-cpu", "worker-memory",
         "cache-hits", "redis-lag", "schedule", "broker-alarm", "broker-node", "broker-silent",
         "service-health", "autoscaler-limit", "dependency", "no-progress", "task-failing", "worker-failing",
         "task-stuck", "queue-stalled", "task-memory", "task-lost"]
SECRET = "a secret of the test"


class Told:
    """Where a monitor's webhook and Slack post to."""

    def __init__(self):
        self.endpoint = Endpoint(own_port())
        self.webhook = self.endpoint.on("/hook", (200, {}))
        self.slack = self.endpoint.on("/services/T0/B0/very-secret", (200, "ok"))

    def notices(self, path="/hook"):
        return [json.loads(body) for _, _, body, _ in self.endpoint.asked(path)]

    def fired(self, rule, subject=None):
        return [alert for notice in self.notices() for alert in notice["firing"]
                if alert["rule"] == rule and subject in (None, alert["subject"])]

    def resolved(self, rule, subject=None):
        return [alert for notice in self.notices() for alert in notice["resolved"]
                if alert["rule"] == rule and subject in (None, alert["subject"])]


@pytest.fixture
def told():
    server = Told()
    yield server
    server.endpoint.close()


def settings(told=None, **rules):
    """Only these rules, looked at five times a second; `rules`: name with _ to its settings."""
    wanted = {name.replace("_", "-"): value for name, value in rules.items()}
    alerts = {"interval": "200ms", "resolve_after": "500ms",
              "rules": {name: wanted.get(name, {"enabled": False}) for name in RULES}}
    if told:
        alerts["webhook"] = {"url": told.webhook, "secret": SECRET}
    return {"broker_interval": "300ms", "alerts": alerts}


@pytest.fixture
def place(vhost, new_monitor, tmp_path, services, request):
    """A vhost with a monitor: `.start(settings)`, `.worker(queue)`, `.app(queue)`."""
    workers = Workers(tmp_path, vhost, services.backend)

    class Place:
        url = vhost
        worker = workers

        @staticmethod
        def start(settings, **more):
            return new_monitor(settings, broker=vhost, env={"FLOWER_UNAUTHENTICATED_API": "true"}, **more)

        @staticmethod
        def watch(settings, queues=("orders", "returns")):
            """A monitor that reads these queues over AMQP, because the management API's figures are up to 5 s old."""
            return Place.start(settings, queues={name: catalogue.queue([]) for name in queues},
                               options=["--management", "none"])

    yield Place
    workers.end()


def test_messages_without_consumer(place, told, make_app):
    """Webhook with signature, and Slack; over when a worker comes."""
    config = settings(told, no_consumer={"for": "300ms"})
    config["alerts"]["slack"] = {"url": told.slack}
    config["alerts"]["link"] = "https://chard.example/"
    monitor = place.start(config)
    make_app("orders", broker=place.url).send_task("examples.add", (1, 2))
    alert = eventually(lambda: told.fired("no-consumer", "orders"), what="the alert")[0]
    assert alert["severity"] == "critical" and "1 message" in alert["text"] and alert["since"] > time.time() - 60
    assert [a["subject"] for a in monitor.json("/api/v1/alerts")["alerts"]] == ["orders"]
    assert 'chard_alerts_firing{severity="critical"} 1' in monitor.get("/metrics").text
    _, headers, body, _ = told.endpoint.asked("/hook")[0]
    assert headers["X-Chard-Signature"] == "sha256=" + hmac.new(SECRET.encode(), body, hashlib.sha256).hexdigest()
    assert json.loads(body)["link"] == "https://chard.example/alerts"
    slack = eventually(lambda: told.notices("/services/T0/B0/very-secret"))[0]
    assert "orders" in slack["text"] and slack["blocks"][0]["type"] == "header"
    place.worker("orders")
    over = eventually(lambda: told.resolved("no-consumer", "orders"), what="its end")[0]
    assert over["resolved"] >= over["fired"]
    assert len(told.fired("no-consumer")) == 1
    page = monitor.eventually("/alerts", lambda answer: "No alerts firing" in answer.text)
    assert "orders" in page.text, "among those that are over"
    assert "very-secret" not in page.text and SECRET not in page.text
    assert "very-secret" not in monitor.log() and SECRET not in monitor.log()


def test_several_at_once_are_one_notification(place, told, make_app, management):
    app = make_app("first", broker=place.url)
    for queue in ("first", "second", "third"):
        app.send_task("examples.add", (1, 2), queue=queue)
    # RabbitMQ counts each queue at its own time, and the monitor must find all three in its first look.
    vhost = place.url.rsplit("/", 1)[1]
    eventually(lambda: [one.get("messages_ready") for one in management.call("GET", f"/queues/{vhost}")].count(1) == 3,
               what="the counts of the three queues")
    place.start(settings(told, no_consumer={"for": "1500ms"}))
    eventually(lambda: len(told.fired("no-consumer")) >= 3, what="three alerts")
    assert len(told.notices()) == 1 and "3 alerts" in told.notices()[0]["title"]


@pytest.mark.heavy
def test_a_killed_worker_is_lost_and_one_that_shut_down_is_not(place, told):
    """MonitorTimingTests has the exact time: two heartbeat intervals, which are 4 s."""
    stopped, killed = workers = [place.worker("q", options=["-E"]) for _ in range(2)]
    monitor = place.start(settings(told, worker_lost={"for": 0}))
    names = [worker.command[worker.command.index("-n") + 1] for worker in workers]
    # Only regular heartbeats have the load. The one that the monitor requests at startup claims an interval of 5 s.
    monitor.eventually("/workers", lambda answer: len(re.findall(r"15 minutes: \d", answer.text)) == 2,
                       what="a regular heartbeat of each worker")
    stopped.stop()
    eventually(lambda: not monitor.json("/api/workers?status=1").get(names[0]), what="the goodbye")
    killed.kill()
    end = time.time()
    alert = eventually(lambda: told.fired("worker-lost", names[1]), what="the alert")[0]
    assert alert["severity"] == "critical" and alert["since"] - end < 5
    assert not told.fired("worker-lost", names[0])


def test_failing_tasks(place, told, make_app):
    worker = place.worker("q", options=["-E"])
    monitor = place.start(settings(told, error_rate={"threshold": 40, "for": 0}))
    name = worker.command[worker.command.index("-n") + 1]
    eventually(lambda: monitor.json("/api/workers?status=1").get(name), what="the worker, so that its events are heard")
    app = make_app("q", broker=place.url)
    for number in range(4):
        app.send_task("examples.fail", ("on purpose",))
        app.send_task("examples.add", (1, number))
    alert = eventually(lambda: told.fired("error-rate"), what="the alert")[0]
    assert "%" in alert["text"]
    for number in range(12):
        app.send_task("examples.add", (2, number))
    eventually(lambda: told.resolved("error-rate"), what="its end: most succeed")


def test_dead_letters(place, told, make_app):
    place.worker("q", options=["-E"])
    monitor = place.start(settings(told, dead_letters={}))
    # What was there before the monitor is no news. The queue of dead letters comes with the first of them.
    monitor.eventually("/queues/q", lambda answer: answer.status == 200, what="the queue")
    make_app("q", broker=place.url).send_task("nobody.knows.this", ())
    eventually(lambda: told.fired("dead-letters", "q.dead"), what="the alert")
    assert "q.dead" in monitor.get("/alerts").text


def test_old_messages(place, told, make_app):
    """Celery's messages carry no time: what is told is how long the head has waited at least."""
    make_app("q", broker=place.url).send_task("examples.add", (1, 2))
    place.start(settings(told, oldest_message={"threshold": "1s", "for": 0}))
    alert = eventually(lambda: told.fired("oldest-message", "q"), what="the alert")[0]
    assert "at least" in alert["text"]
    place.worker("q")
    eventually(lambda: told.resolved("oldest-message", "q"), what="its end")


def test_a_replica_that_stops(place, told, services, redis, tmp_path):
    """A second server of the same version follows the result backend's, hangs, goes on."""
    master = services.backend.split("//")[1].split("/")[0].split("@")[-1]
    host, port = master.rsplit(":", 1)
    own = own_port()
    first = Instance(services.command[-1]).open().services["redis"]
    account = first.instance.packages.account("root", first.instance.folder)
    replica = account.spawn([first.program(), "--port", own, "--bind", "127.0.0.1", "--save", "", "--dir", tmp_path,
                             "--replicaof", host, port], tmp_path / "replica.log")
    try:
        monitor = place.start(settings(told, redis_lag={"threshold": "2s"}))
        eventually(lambda: f"127.0.0.1:{own}" in monitor.get("/alerts").text, 30, what="the replica on the page")
        stays(lambda: not told.fired("redis-lag"), 1)
        # Before it has all data its master counts no lag.
        eventually(lambda: redis.info("replication")["slave0"]["state"] == "online", what="the replica's data")
        os.kill(replica.pid, signal.SIGSTOP)
        eventually(lambda: told.fired("redis-lag", f"127.0.0.1:{own}"), 30, what="the alert")
        os.kill(replica.pid, signal.SIGCONT)
        eventually(lambda: told.resolved("redis-lag", f"127.0.0.1:{own}"), 30, what="its end")
    finally:
        os.kill(replica.pid, signal.SIGCONT)
        replica.terminate()
        replica.wait(20)


def test_caches_that_do_not_help(place, told, redis):
    """The counts that Chard's inference tasks keep in Redis."""
    keys = [f"metrics:inference:{name}" for name in ("requests", "local_hits", "redis_hits")]
    saved = {key: redis.hgetall(key) for key in keys}
    try:
        redis.hset(keys[0], "test#1:p", 1000)
        redis.hset(keys[1], "test#1:p", 900)
        monitor = place.start(settings(told, cache_hits={"for": 0}))
        eventually(lambda: "metrics:inference" in monitor.get("/alerts").text)
        page = monitor.get("/alerts").text
        eventually(lambda: monitor.get("/metrics").text and monitor.json("/api/v1/alerts")["alerts"] == [])
        stays(lambda: not told.fired("cache-hits"), 1)
        assert page
        redis.hset(keys[0], "test#1:p", 1100)
        redis.hset(keys[1], "test#1:p", 910)
        alert = eventually(lambda: told.fired("cache-hits"), what="the alert")[0]
        assert "10 of 100" in alert["text"]
    finally:
        for key in keys:
            redis.delete(key)
            if saved[key]:
                redis.hset(key, mapping=saved[key])


def test_a_scheduler_that_missed_its_runs(place, told, services, tmp_path):
    """A run of chard beat is remembered, beat ends, the next run does not come."""
    from conftest import CHARD, clean_environment
    from support.process import WorkerProcess
    prefix = f"test-{uuid.uuid4().hex[:8]}:"
    top = {"beat": {"key_prefix": prefix, "entries": {"each-second": {"task": "examples.add", "args": [1, 2],
                                                                      "schedule": "1s", "queue": "q"}}}}
    config = catalogue.write(tmp_path / "beat.yaml", {"q": catalogue.queue(["examples.*"])}, **top)
    beat = WorkerProcess([CHARD, "beat", "--config", str(config), "-b", place.url, "--result-backend", services.backend],
                         tmp_path / "beat.log", clean_environment())
    try:
        monitor = place.start(settings(told, schedule={"threshold": "3s"}), top=top)
        eventually(lambda: "each-second" in monitor.get("/alerts").text, what="the run on the page")
        stays(lambda: not told.fired("schedule"), 1)
        beat.stop()
        eventually(lambda: told.fired("schedule", "each-second"), 30, what="the alert")
    finally:
        beat.kill()


def test_a_restart_tells_nobody_twice(place, told, make_app, tmp_path):
    make_app("orders", broker=place.url).send_task("examples.add", (1, 2))
    config = {**settings(told, no_consumer={"for": 0}), "history": str(tmp_path / "history.sqlite")}
    monitor = place.watch(config)
    eventually(lambda: told.fired("no-consumer", "orders"), what="the alert")
    delivered(monitor)
    monitor.process.kill()
    monitor = place.watch(config)
    assert monitor.json("/api/v1/alerts")["alerts"] or eventually(lambda: monitor.json("/api/v1/alerts")["alerts"])
    stays(lambda: len(told.fired("no-consumer")) == 1, 2, what="one notification")


def delivered(monitor):
    """Waits until the monitor knows that what it told has arrived, and has forgotten it."""
    path = f"file:{monitor.settings['history']}?mode=ro"

    def is_empty():
        with sqlite3.connect(path, uri=True, timeout=30) as database:
            return database.execute("SELECT count(*) FROM undelivered").fetchone() == (0,)
    eventually(is_empty, what="the end of the delivery")


@pytest.mark.parametrize("end", ["stop", "kill"])
def test_what_was_not_delivered_is_told_after_a_restart(place, told, make_app, tmp_path, end):
    """The webhook's server is down, the monitor ends, another begins, the server comes: exactly one notification."""
    make_app("orders", broker=place.url).send_task("examples.add", (1, 2))
    config = {**settings(told, no_consumer={"for": 0}), "history": str(tmp_path / "history.sqlite")}
    address = told.endpoint.server.server_address
    told.endpoint.close()
    monitor = place.watch(config)
    monitor.eventually("/alerts", lambda answer: 'data-label="Waiting">1<' in answer.text, what="the notification that waits")
    monitor.stop() if end == "stop" else monitor.process.kill()
    monitor = place.watch(config)
    monitor.eventually("/alerts", lambda answer: 'data-label="Waiting">1<' in answer.text, what="the notification that still waits")
    told.endpoint = Endpoint(address[1])
    told.endpoint.on("/hook", (200, {}))
    eventually(lambda: told.fired("no-consumer", "orders"), what="the alert")
    delivered(monitor)
    monitor.stop()
    place.watch(config)
    stays(lambda: len(told.notices()) == 1, 1, what="one notification")


def test_of_two_monitors_one_tells(place, told, make_app, tmp_path):
    make_app("orders", broker=place.url).send_task("examples.add", (1, 2))
    config = {**settings(told, no_consumer={"for": "1s"}), "history": str(tmp_path / "history.sqlite")}
    first, second = place.watch(config), place.watch(config)
    eventually(lambda: told.fired("no-consumer", "orders"), what="the alert")
    for monitor in (first, second):
        eventually(lambda: monitor.json("/api/v1/alerts")["alerts"], what="the alert in both")
    stays(lambda: len(told.fired("no-consumer")) == 1, 1, what="one notification")


def test_acknowledge_and_silence(place, told, make_app):
    make_app("orders", broker=place.url).send_task("examples.add", (1, 2))
    monitor = place.watch(settings(told, no_consumer={"for": 0}))
    eventually(lambda: told.fired("no-consumer", "orders"), what="the alert")
    monitor.act("alert-acknowledge", "/alerts", rule="no-consumer", subject="orders")
    assert monitor.json("/api/v1/alerts")["alerts"][0]["is_acknowledged"]
    assert "acknowledged" in monitor.get("/alerts").text
    monitor.act("alert-silence", "/alerts", rule="no-consumer", minutes=60)
    make_app("returns", broker=place.url).send_task("examples.add", (1, 2))
    eventually(lambda: len(monitor.json("/api/v1/alerts")["alerts"]) == 2, what="the second alert")
    stays(lambda: not told.fired("no-consumer", "returns"), 1, what="the silence")
    monitor.act("alert-silence", "/alerts", rule="no-consumer", minutes=0)
    eventually(lambda: told.fired("no-consumer", "returns"), what="what was silent")
    actions = [entry["action"] for entry in monitor.json("/api/v1/audit")["entries"]]
    assert actions.count("alert-silence") == 2 and actions.count("alert-acknowledge") == 1
    monitor.act("alert-acknowledge", "/alerts", status=404, rule="no-consumer", subject="nothing")
    monitor.act("alert-silence", "/alerts", status=400, rule="no-such-rule", minutes=5)


def test_what_cannot_be_delivered_is_tried_again(place, told, make_app):
    told.endpoint.on("/hook", (500, "no"), (503, "no"), (200, {}))
    monitor = place.watch(settings(told, no_consumer={"for": 0}))
    make_app("orders", broker=place.url).send_task("examples.add", (1, 2))
    eventually(lambda: len(told.endpoint.asked("/hook")) == 3, what="the third attempt")
    monitor.eventually("/alerts", lambda answer: ">working<" in answer.text)
    assert told.notices()[0] == told.notices()[2]


def test_failures_are_shown(place, told):
    told.endpoint.on("/hook", (404, "gone"))
    monitor = place.start(settings(told))
    monitor.act("alert-test", "/alerts")
    monitor.eventually("/alerts", lambda answer: "returned HTTP 404" in answer.text)


def mail_settings(server, **more):
    config = settings(no_consumer={"for": 0})
    config["alerts"]["email"] = {"host": "localhost", "port": server.port, "from": "chard@example.org",
                                 "to": ["ops@example.org", "boss@example.org"], **more}
    return config


@pytest.mark.parametrize("auth", ["PLAIN", "LOGIN"])
def test_mail_with_starttls_and_login(place, make_app, tmp_path, auth):
    tls = certificate(tmp_path)
    server = MailServer(tls, auth=auth, login=("chard", "pass word"))
    try:
        queue = "ördnung =?utf-8?q?x?= " + "long " * 20
        monitor = place.watch(mail_settings(server, user="chard", password="pass word", ca=str(tls[0])), [queue])
        make_app(queue, broker=place.url).send_task("examples.add", (1, 2))
        sender, recipients, mail = eventually(lambda: server.mails, what="the mail")[0]
        assert sender == "chard@example.org" and recipients == ["ops@example.org", "boss@example.org"]
        assert server.encrypted == [True]
        assert mail["subject"].startswith("Chard: ördnung =?utf-8?q?x?=") and mail["to"]
        assert queue.strip() in mail.get_content() and set(mail.keys()) == {
            "From", "To", "Subject", "Date", "Message-ID", "MIME-Version", "Content-Type", "Content-Transfer-Encoding",
            "Auto-Submitted"}
        place.worker(queue)
        eventually(lambda: len(server.mails) == 2, what="the mail of its end")
        assert "resolved" in server.mails[1][2]["subject"]
        assert "pass word" not in monitor.log() and "pass word" not in monitor.get("/alerts").text
    finally:
        server.close()


def test_mail_over_tls(place, tmp_path):
    """With a token in place of a password, and one address that is refused."""
    tls, provider = certificate(tmp_path), Endpoint()
    server = MailServer(tls, implicit=True, auth="XOAUTH2", login=("chard@example.org", "token"))
    server.refuse = "RCPT TO:<boss"
    oauth = {"token_url": provider.on("/token", (200, {"access_token": "token"})), "client_id": "id", "client_secret": "very+secret"}
    try:
        monitor = place.start(mail_settings(server, security="tls", ca=str(tls[0]), user="chard@example.org", oauth=oauth,
                                            hello="chard.example.org"))
        monitor.act("alert-test", "/alerts")
        _, recipients, mail = eventually(lambda: server.mails, what="the mail")[0]
        assert "test" in mail["subject"] and recipients == ["ops@example.org"]
        assert "EHLO chard.example.org" in server.lines
        assert provider.asked("/token")[0][2] == b"grant_type=client_credentials&client_id=id&client_secret=very%2Bsecret"
        page = monitor.eventually("/alerts", lambda answer: "rejected boss@example.org (550 no)" in answer.text)
        assert "very+secret" not in page.text + monitor.log()
    finally:
        server.close()
        provider.close()


def test_mail_that_is_taken_later(place, tmp_path):
    """Only the address that had to wait gets it then."""
    server = MailServer()
    server.refuse, server.code = "RCPT TO:<boss", 451
    try:
        monitor = place.start(mail_settings(server, security="none"))
        monitor.act("alert-test", "/alerts")
        monitor.eventually("/alerts", lambda answer: "temporarily rejected boss@example.org (451 no)" in answer.text)
        server.refuse = None
        eventually(lambda: len(server.mails) == 2, what="the second mail")
        assert [recipients for _, recipients, _ in server.mails] == [["ops@example.org"], ["boss@example.org"]]
    finally:
        server.close()


@pytest.mark.parametrize("case, text", [
    ("no STARTTLS", "STARTTLS"), ("untrusted", "the certificate is not trusted"), ("wrong password", "rejected AUTH with 535"),
    ("refused", "rejected ops@example.org (550 no), boss@example.org (550 no)"),
])
def test_mail_that_is_not_sent(place, tmp_path, case, text):
    tls = certificate(tmp_path)
    server = MailServer(None if case == "no STARTTLS" else tls, auth="PLAIN" if case == "wrong password" else None,
                        login=("chard", "right"))
    server.refuse = "RCPT" if case == "refused" else None
    more = {} if case == "untrusted" else {"ca": str(tls[0])}
    if case == "wrong password":
        more.update(user="chard", password="wrong-secret")
    try:
        monitor = place.start(mail_settings(server, **more))
        monitor.act("alert-test", "/alerts")
        page = monitor.eventually("/alerts", lambda answer: text in answer.text)
        assert "wrong-secret" not in page.text + monitor.log()
        assert not server.mails and not any(line.startswith("DATA") for line in server.lines)
    finally:
        server.close()
