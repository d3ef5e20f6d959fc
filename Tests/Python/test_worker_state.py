"""`celery.worker.state` shows and changes the state of the Swift process."""

import base64
import json
import pickle
import threading

import pytest
from celery.utils.collections import LimitedSet
from celery.worker import state
from chard_worker._main import worker_state
from chard_worker._protocol.channel import REPLY
from chard_worker._protocol.worker_calls import worker_calls
from chard_worker._settings import Unsupported
from support.tasks import define, deliver


@pytest.fixture
def connect(app, peer):
    """Answers each call from a dictionary, by its name or method, and returns the list of calls."""
    worker_state.install()

    def start(**replies):
        calls = []

        def answer():
            while True:
                call = peer.report()
                calls.append(call.value)
                peer.send(REPLY, call.job, value=replies.get(call.value.get("method", call.value["name"]), []))

        threading.Thread(target=answer, daemon=True).start()
        worker_calls.open(peer.descriptor)
        worker_state.connect(app)
        return calls

    return start


def test_ids_that_were_revoked_before_the_start_reach_the_worker(connect):
    state.revoked.update([str(number) for number in range(1200)])
    assert "7" in state.revoked
    calls = connect()
    assert sorted(int(id) for call in calls if call["name"] == "add_revoked" for id in call["ids"]) == list(range(1200))


def test_the_state_file_gets_celerys_own_class_with_the_workers_ids(connect):
    connect(revoked=["a", "b"])
    stored = pickle.loads(pickle.dumps(state.revoked))
    assert type(stored) is LimitedSet and set(stored) == {"a", "b"}


def test_setting_a_flag_begins_the_shutdown_even_with_status_zero(connect):
    calls = connect()
    state.should_stop = None
    state.should_stop = 0
    state.should_terminate = 1
    assert calls == [{"name": "stopping", "cold": False}, {"name": "stopping", "cold": True}]


def test_an_active_request_can_be_terminated_but_not_acknowledged(app, connect):
    delivery = deliver(define(app)(lambda x: x).s(5))
    info = {"id": delivery.id, "type": "job", "args": "", "hostname": "w", "time_start": 1, "worker_pid": 7}
    entry = {"fields": json.dumps(delivery.fields), "body": base64.b64encode(delivery.body).decode()}
    active = [{"info": info | {"acknowledged": False}, **entry}, {"info": {"type": "swift.task"}}]
    calls = connect(active=active, totals={"job": 2, "swift.task": 1})
    [request] = state.active_requests
    assert (request.id, request.args, request.worker_pid, state.all_total_count[0]) == (delivery.id, [5], 7, 3)
    assert state.requests[delivery.id] is request
    request.terminate(None)
    assert calls[-1] == {"name": "command", "method": "terminate", "arguments": {"task_id": delivery.id, "signal": 15}}
    with pytest.raises(Unsupported):
        request.acknowledge()
