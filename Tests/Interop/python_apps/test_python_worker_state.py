"""`celery.worker.state` and the worker's other objects show, and change, what `chard -A` is doing."""

import signal

import pytest
from support.python_apps import WAIT, ended
from support.waiting import eventually, stays

pytestmark = [pytest.mark.chard, pytest.mark.any_broker]

EVALUATE = """
from celery.worker import state
from celery.worker.control import control_command
from celery.worker.state import active_requests, revoked

@control_command()
def evaluate(panel, text):
    return {"value": eval(text, {**globals(), "consumer": panel.consumer})}
"""


def evaluate(proj, text):
    [reply] = proj.client.control.broadcast("evaluate", {"text": text}, reply=True, limit=1, timeout=WAIT)
    [answer] = reply.values()
    assert "value" in answer, answer
    return answer["value"]


def test_the_main_process_sees_requests_and_totals(proj):
    proj.write(EVALUATE).start("-c", "1")
    running = proj.send("held", "gate")
    [[_, child]] = proj.noted("held")
    waiting = proj.send("add", 1, 2)
    eventually(lambda: evaluate(proj, "len(state.reserved_requests)") == 2)
    described = "[(r.id, r.name, r.args, r.worker_pid, r.time_start > 0) for r in active_requests]"
    assert evaluate(proj, described) == [[running.id, "held", ["gate"], child, True]]
    assert evaluate(proj, f"state.requests[{waiting.id!r}].args") == [1, 2]
    assert evaluate(proj, "[state.total_count, state.all_total_count[0]]") == [{"held": 1}, 1]
    assert evaluate(proj, "consumer.pool.num_processes") == 1
    evaluate(proj, "[r.terminate(consumer.pool) for r in active_requests]")
    assert ended(running).state == "REVOKED" and waiting.get(timeout=WAIT) == 3
    eventually(lambda: evaluate(proj, "bool(active_requests)") is False)


@pytest.mark.on_rabbitmq
def test_the_app_changes_the_revoked_ids_and_statedb_keeps_them(proj):
    source = EVALUATE + "signals.worker_init.connect(lambda **_: is_open() or revoked.add('early'), weak=False)"
    worker = proj.write(source, backend="rpc://").start("-c", "1", "--statedb", "state")
    proj.client.control.revoke("remote", reply=True, limit=1, timeout=WAIT)
    assert evaluate(proj, "sorted(revoked)") == ["early", "remote"]
    evaluate(proj, "revoked.add('late'), revoked.discard('remote')")
    assert ended(proj.send("add", 1, 2, task_id="late")).state == "REVOKED"
    assert proj.call("add", 1, 2, task_id="remote") == 3
    worker.stop()
    proj.open()
    proj.start("-c", "1", "--statedb", "state")
    assert sorted(*proj.client.control.inspect(limit=1, timeout=WAIT).revoked().values()) == ["early", "late"]


@pytest.mark.parametrize("pool", ["solo", "threads", "gevent"])
def test_a_running_task_sees_its_revocation_and_the_shutdown(proj, pool):
    worker = proj.write("""
        from celery.worker import state

        @app.task(name="crawl", bind=True)
        def crawl(self):
            note("started")
            while self.request.id not in state.revoked or state.should_stop is None:
                time.sleep(0.01)
            note("done")

        @signals.worker_shutting_down.connect
        def stopping(**_):
            note("active", [request.name for request in state.active_requests])
    """).start("-P", pool, "-c", "1")
    result = proj.send("crawl")
    proj.noted("started")
    proj.client.control.revoke(result.id, reply=True, limit=1, timeout=WAIT)
    worker.signal(signal.SIGTERM)
    assert worker.wait() == 0
    assert proj.notes("done") and proj.notes("active") == [[["crawl"]]]


@pytest.mark.parametrize("pool", ["solo", "threads"])
@pytest.mark.on_rabbitmq
def test_should_stop_ends_the_worker_before_the_next_task(proj, pool):
    proj.write("""
        from celery.worker import state

        @app.task(name="last")
        def last():
            state.should_stop = 7
    """)
    last = proj.send("last")
    _ = proj.send("add", 1, 2)
    assert proj.start("-P", pool, "-c", "1", wait=False).wait() == 7
    assert last.state == "SUCCESS" and proj.bare.ready("celery") == 1


def test_a_signal_handler_may_read_the_state_while_it_is_being_read(proj):
    proj.write("""
        from celery.worker.state import revoked

        @app.task(name="read")
        def read():
            revoked.update(f"id-{number}" for number in range(1200))
            answers = []

            def interrupt(*_):
                answers.append("id-1" in revoked and "other" not in revoked)
                if len(answers) < 300:
                    signal.setitimer(signal.ITIMER_REAL, 0.0002)

            signal.signal(signal.SIGALRM, interrupt)
            interrupt()
            sizes = {len(revoked)}
            while len(answers) < 300:
                sizes.add(len(revoked))
            return all(answers), list(sizes)
    """).start("-P", "solo")
    assert proj.call("read") == [True, [1200]]


@pytest.mark.on_rabbitmq
def test_active_queues_has_the_exchange_of_add_consumer(proj):
    worker = proj.write(EVALUATE).start("-c", "1")
    evaluate(proj, "consumer.add_task_queue('late', 'dx', 'topic', 'x.*'), consumer.cancel_task_queue('celery')")
    [queue] = proj.client.control.inspect(limit=1, timeout=WAIT).active_queues()[worker.name]
    assert [queue["exchange"]["name"], queue["exchange"]["type"], queue["routing_key"]] == ["dx", "topic", "x.*"]
    assert evaluate(proj, "[queue.name for queue in consumer.task_consumer.queues]") == ["late"]


def test_should_stop_is_set_after_the_receivers_of_worker_shutting_down(proj):
    source = """
from celery.worker import state

@signals.worker_shutting_down.connect
def hand_back(**_):
    note("receiver")
    gate()
    note("active", len(state.active_requests))

@app.task(name="crawl")
def crawl():
    note("started")
    while state.should_stop is None:
        time.sleep(0.01)
    note("stopped")
"""
    worker = proj.write(source).start("-P", "threads")
    proj.send("crawl")
    proj.noted("started")
    worker.signal(signal.SIGTERM)
    proj.noted("receiver")
    stays(lambda: not proj.notes("stopped"), 0.5, what="the task runs on")
    proj.open()
    assert worker.wait() == 0
    assert proj.notes("active") == [[1]] and proj.notes("stopped")
