"""The monitor gets no more of a task's log than the app's own handlers write."""

import io
import logging
import logging.handlers
import queue

import pytest
from chard_worker._protocol.channel import EVENTS, SUCCEEDED
from support.tasks import Child, define, deliver

log = logging.getLogger("shop")


class Masking(logging.Formatter):
    def format(self, record):
        return "masked: " + super().format(record).replace("1234", "****")


class MaskingHandler(logging.StreamHandler):
    def emit(self, record):
        self.stream.write(self.format(record).replace("1234", "****"))


def handler(kind=logging.StreamHandler, formatter=None, level=0, filter=None):
    made = kind(io.TextIOWrapper(io.BytesIO()))
    made.setFormatter(formatter or logging.Formatter("%(asctime)s %(message)s"))
    made.setLevel(level)
    if filter:
        made.addFilter(filter)
    return made


def mask(record):
    record.args = ("****",)
    return True


def captured(app, handlers, body=lambda: log.warning("card %s", "1234"), flags=EVENTS):
    logging.getLogger().handlers = handlers
    delivery = deliver(define(app)(body).s())
    child = Child(app)
    assert child.run(delivery, flags).kind == SUCCEEDED
    assert all((call["name"], call["level"]) == ("log", "warning") for call in child.pool.calls)
    return [call["text"] for call in child.pool.calls]


@pytest.mark.parametrize(
    ("handlers", "lines"),
    [
        (lambda: [handler(), handler()], ["card 1234"]),
        (lambda: [handler(formatter=Masking())], ["masked: card ****"]),
        (lambda: [handler(formatter=Masking()), handler()], ["masked: card ****"]),
        (lambda: [handler(), handler(formatter=Masking())], ["masked: card ****"]),
        (lambda: [handler(filter=mask)], ["card ****"]),
        (lambda: [handler(filter=lambda _: False)], []),
        (lambda: [handler(level=logging.ERROR)], []),
        (lambda: [handler(MaskingHandler)], []),
        (lambda: [logging.StreamHandler(io.StringIO())], []),
        (lambda: [logging.handlers.QueueHandler(queue.Queue())], []),
    ],
)
def test_a_line_is_shown_as_the_app_writes_it(app, handlers, lines):
    assert captured(app, handlers()) == lines


def test_a_line_of_another_logger_never_stands_in_for_a_later_one(app):
    shared = handler(level=logging.ERROR)
    other = logging.getLogger("library")
    other.handlers = [shared]
    other.propagate = False
    assert captured(app, [shared], lambda: (other.error("elsewhere"), log.warning("dropped"))) == []


def test_nothing_is_captured_without_events(app):
    own = handler()
    assert captured(app, [own], flags=0) == [] and logging.getLogger().handlers == [own]


def test_an_argument_is_formatted_once_and_its_error_does_not_fail_the_task(app):
    calls = []

    class Order:
        def __str__(self):
            calls.append(1)
            raise AttributeError("no customer")

    logging.raiseExceptions = False
    assert captured(app, [handler()], lambda: log.warning("%s", Order())) == [] and calls == [1]
