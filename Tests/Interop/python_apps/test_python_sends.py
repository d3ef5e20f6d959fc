"""A task is not a SUCCESS until RabbitMQ has confirmed the tasks that its code has sent."""

from collections.abc import Callable
from pathlib import Path

import pytest
from amqp.exceptions import MessageNacked
from support.proxy import FaultProxy
from support.python_apps import WAIT, PythonApp, ended
from support.services import Services
from support.signers import Signer
from support.waiting import eventually, stays

pytestmark = pytest.mark.chard

TASKS = """
from kombu import Queue

@app.task(name="mail", queue="mail")
def mail(number):
    note("mail", number)

def send_all():
    mail.delay(0)
    gate()
    try:
        for number in range(1, 20):
            mail.delay(number)
    except Exception as error:
        note("raised", type(error).__name__)
    note("sent")

app.task(name="newsletter")(send_all)

@app.task(name="ask")
def ask():
    return add.delay(1, 2).get(timeout=30, disable_sync_subtasks=False)

@app.task(name="overfill")
def overfill():
    queue = Queue("small", max_length=1, queue_arguments={"x-overflow": "reject-publish"})
    for number in range(5):
        mail.apply_async([number], queue=queue)
"""
ASYNC = """
@app.task(name="async newsletter")
async def async_newsletter():
    await asyncio.to_thread(send_all)
"""


def start_sender(proj: PythonApp, link: FaultProxy, *options: str, source: str = TASKS) -> None:
    """Starts a worker whose connections, but not the test's, go through the proxy."""
    proj.write(source + f"\napp.conf.broker_url = {link.url!r}\n").start("-c", "2", *options)


def wait_for_first_mail(proj: PythonApp) -> None:
    eventually(lambda: proj.bare.ready("mail") == 1, what="the first message")


@pytest.mark.faults
@pytest.mark.parametrize(
    ("pool", "task", "stall"),
    [
        ("prefork", "newsletter", "hang-downstream"),
        ("gevent", "newsletter", "hang"),
        ("threads", "async newsletter", "hang"),
    ],
)
def test_each_task_runs_once_if_the_link_stalls_and_breaks(
    proj: PythonApp, proxy: Callable[[str], FaultProxy], pool: str, task: str, stall: str
) -> None:
    link = proxy(proj.broker)
    proj.bare.declare("mail")
    start_sender(proj, link, "-P", pool, source=TASKS + ASYNC * task.startswith("async"))
    result = proj.send(task)
    wait_for_first_mail(proj)
    link.change(mode=stall)
    proj.open()
    proj.noted("sent")
    stays(lambda: result.state == "PENDING", 0.5, what="a sender without confirms")
    link.cut()

    assert ended(result).state == "SUCCESS" and not proj.notes("raised")
    proj.send("mail", "last", queue="mail")
    proj.start("-c", "1", "-Q", "mail")
    eventually(lambda: ["last"] in proj.notes("mail"), what="the last message")
    assert [number for (number,) in proj.notes("mail")] == [*range(20), "last"]


@pytest.mark.faults
def test_delay_raises_by_the_apps_policy_if_it_cannot_connect(
    proj: PythonApp, proxy: Callable[[str], FaultProxy]
) -> None:
    link = proxy(proj.broker)
    proj.bare.declare("mail")
    start_sender(proj, link)
    result = proj.send("newsletter")
    wait_for_first_mail(proj)
    link.refuse()
    proj.open()
    assert proj.noted("raised") == [["OperationalError"]]
    link.up()
    assert ended(result).state == "SUCCESS"


def test_a_message_leaves_at_once_and_reaches_a_queue_or_fails_its_sender(proj: PythonApp) -> None:
    proj.write(TASKS).start("-c", "2")
    assert proj.call("ask") == 3

    # The child has declared the queue, and does not notice that it is deleted.
    proj.bare.declare("mail")
    result = proj.send("newsletter")
    wait_for_first_mail(proj)
    proj.bare.delete("mail")
    proj.open()
    result.get(WAIT)
    assert proj.bare.ready("mail") == 19

    failed = ended(proj.send("overfill"))
    assert isinstance(failed.result, MessageNacked) and "cannot send mail" in str(failed.result)


@pytest.mark.parametrize("acks_late", [False, True])
def test_the_worker_drains_its_queue_during_an_alarm(
    alone: None, proj: PythonApp, services: Services, acks_late: bool
) -> None:
    source = """
@app.task(name="order")
def order(number):
    mail.delay(number)
    note("order", number)
"""
    proj.write(TASKS + source, task_acks_late=acks_late)
    results = [proj.send("order", number) for number in range(50)]
    eventually(lambda: proj.bare.ready("celery") == 50, what="the backlog")
    with services.alarm("memory"):
        proj.start("-c", "1", "-Q", "celery")
        for result in results[1:]:
            result.get(timeout=WAIT)
        # Its message has met the alarm, and waits in the worker.
        assert results[0].state == "PENDING"
    results[0].get(timeout=WAIT)
    eventually(lambda: proj.bare.ready("mail") == 50, what="all messages")


def test_an_invalid_message_loses_no_other(proj: PythonApp) -> None:
    proj.bare.declare("mail")
    proj.write("""
        @app.task(name="newsletter")
        def newsletter():
            for number in range(100):
                # RabbitMQ closes the channel, because this header must be a list.
                headers = {"CC": "boss@example.com"} if number == 50 else {}
                app.send_task("mail", [number], queue="mail", headers=headers)
        """)
    worker = proj.start("-c", "1")
    assert ended(proj.send("newsletter")).state == "FAILURE"
    worker.wait_for_log("could not send 1 of its tasks")
    assert proj.bare.ready("mail") >= 99


def test_messages_are_signed_and_encrypted_whoever_publishes_them(proj: PythonApp, tmp_path: Path) -> None:
    (tmp_path / "keys").write_text("A" * 43 + "=\n")
    proj.write(f"""
        from concurrent.futures import ThreadPoolExecutor
        from celery import group
        from chard_worker import encryption, signing

        encryption.setup(app, {str(tmp_path / "keys")!r})
        signing.setup(app, **{Signer(tmp_path, "shop").settings()!r})

        @app.task(name="mail")
        def mail(text):
            note("mail", text)

        @app.task(name="newsletter")
        def newsletter():
            group(mail.s("group")).delay()
            with ThreadPoolExecutor() as threads:
                threads.submit(mail.delay, "thread").result()
        """)
    proj.start("-c", "1", CHARD_SIGNING_MODE="strict")
    assert proj.run("call", "newsletter", CHARD_SIGNING_MODE="strict").returncode == 0
    assert sorted(proj.noted("mail", 2)) == [["group"], ["thread"]]
