"""What continues a task is published with a confirm, on py-amqp's own channels."""

import contextlib
from types import SimpleNamespace

import amqp
import pytest
from amqp import spec
from amqp.exceptions import MessageNacked
from amqp.serialization import dumps
from chard_worker import confirms
from chard_worker.job import current_job


class Broker(amqp.Connection):
    """A connection that answers its own frames."""

    _REPLIES = {
        spec.Channel.Open: spec.Channel.OpenOk,
        spec.Channel.Close: spec.Channel.CloseOk,
        spec.Confirm.Select: spec.Confirm.SelectOk,
    }

    def __init__(self, **options):
        super().__init__(**options)
        self.frame_writer = self._receive
        self._transport = SimpleNamespace(having_timeout=contextlib.nullcontext)
        #: The reply to a publish; None for no reply.
        self.confirm = spec.Basic.Ack
        #: For each message: the channel object, and whether that is in confirm mode.
        self.published = []
        self.timeouts = []
        self._confirming, self._replies = set(), []

    def connect(self): ...

    def drain_events(self, timeout=None):
        self.timeouts.append(timeout)
        if not self._replies:
            raise TimeoutError
        channel, method = self._replies.pop(0)
        channel.dispatch_method(method, bytes(4) + dumps("Lb", (1, False)), None)

    def _receive(self, _kind, number, method, _arguments, _content):
        channel = self.channels[number]
        if method == spec.Confirm.Select:
            self._confirming.add(channel)
        if method in self._REPLIES:
            self._replies.append((channel, self._REPLIES[method]))
        elif method == spec.Basic.Publish:
            self.published.append((channel, channel in self._confirming))
            if channel in self._confirming and self.confirm:
                self._replies.append((channel, self.confirm))


@pytest.fixture(autouse=True)
def installed():
    confirms.install()


def run_task(has_next_step=False, **request):
    current_job.set(SimpleNamespace(task=object(), has_next_step=has_next_step, request={"id": "running", **request}))


def publish(channel, headers=None, **options):
    headers = {"task": "job", "id": "running"} if headers is None else headers
    channel.basic_publish(amqp.Message(b"", application_headers=headers), routing_key="celery", **options)


def test_which_messages_are_confirmed():
    broker = Broker()
    channel, other = broker.channel(), {"task": "job", "id": "other"}

    def is_confirmed(headers=None):
        publish(channel, headers)
        return broker.published[-1][1]

    assert not is_confirmed(), "outside a task"
    run_task(chain=[], chord=None)
    assert is_confirmed(), "a retry or a replacement"
    assert not is_confirmed(other), "a task of a fan-out, on a channel that is still plain"
    run_task(has_next_step=True, chain=[])
    assert is_confirmed(other), "the last step of a chain, which Celery 5.3 has removed from the request"
    for link in "chain", "chord", "callbacks", "errbacks":
        run_task(**{link: [{"task": "next"}]})
        assert is_confirmed(other), link
        assert not is_confirmed({"hostname": "w"}), "an event"
    assert len({channel for channel, _ in broker.published}) == 2


@pytest.mark.parametrize(("options", "seconds"), [({}, 30), ({"confirm_timeout": 3}, 3)])
def test_a_missing_confirm_is_an_error_and_its_channel_is_not_used_again(options, seconds):
    broker = Broker()
    channel, broker.confirm = broker.channel(), None
    run_task()
    with pytest.raises(TimeoutError):
        publish(channel, **options)
    assert broker.timeouts[-1] == pytest.approx(seconds, abs=1)
    # A late confirm on that channel would be taken for the next message's.
    broker.confirm = spec.Basic.Ack
    publish(channel)
    assert broker.published[0][0] is not broker.published[1][0]


@pytest.mark.parametrize("confirm_publish", [False, True])
def test_after_a_nack_each_attempt_has_a_new_channel_and_none_leaks(confirm_publish):
    broker = Broker(confirm_publish=confirm_publish)
    channel, broker.confirm = broker.channel(), spec.Basic.Nack
    run_task()
    for _ in range(5):
        with pytest.raises(MessageNacked):
            publish(channel)
    broker.confirm = spec.Basic.Ack
    publish(channel)
    assert len({one for one, is_confirmed in broker.published if is_confirmed}) == 6
    assert len(broker.channels) == 3, "the connection's, the app's and the last one"
