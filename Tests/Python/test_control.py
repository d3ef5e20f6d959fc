"""The app's own control commands, and commands that only Python can decode."""

import json
import pickle

import pytest
from celery.worker.control import control_command
from chard_worker._child.message import Message
from chard_worker._main.control import Control, own_commands
from kombu import Queue
from kombu.exceptions import ContentDisallowed
from support.tasks import HOSTNAME, drain, worker_of

PICKLE = "application/x-python-serialize"


def message(body, content_type):
    return Message([{}, {"content_type": content_type, "content_encoding": "binary"}, "celery.pidbox", "", False], body)


def test_a_command_in_json_gets_its_reply_in_json(app):
    @control_command()
    def double(state, n):
        return 2 * n

    app.conf.task_serializer = "pickle"
    exchange = app.control.mailbox.reply_exchange
    with app.connection_for_write() as connection:
        Queue("replies", exchange, "k")(connection.default_channel).declare()
    command = {"method": "double", "arguments": {"n": 2}, "reply_to": {"exchange": exchange.name, "routing_key": "k"}}
    Control(worker_of(app), {PICKLE}).run_command(message(json.dumps(command).encode(), "application/json"))
    assert [json.loads(one.body) for one in drain(app, "replies")] == [{HOSTNAME: 4}]
    assert "double" in own_commands() and "revoke" not in own_commands()


def test_a_pickled_command_is_decoded_only_if_the_app_accepts_pickle(app):
    command = message(pickle.dumps({"method": "revoke", "arguments": {"task_id": {"a"}}}), PICKLE)
    assert json.loads(Control(worker_of(app), {PICKLE}).decode_command(command).result)["arguments"] == {
        "task_id": ["a"]
    }
    with pytest.raises(ContentDisallowed):
        Control(worker_of(app), set()).decode_command(command)
