"""Serves the worker's requests for the work that Celery's main process does."""

import sys
import traceback
from typing import Any

from celery.utils.log import get_logger
from kombu.exceptions import ContentDisallowed, EncodeError, SerializerNotInstalled
from kombu.serialization import prepare_accept_content
from kombu.utils.encoding import safe_repr

from . import signing
from .channel import FAILED, REQUEST, SUCCEEDED, UNSTORED, Channel, End, Order
from .control import Control
from .duplicates import Duplicates
from .endings import Endings
from .lifecycle import Lifecycle
from .message import Message

logger = get_logger("celery.worker")
#: An error inside one of these backend methods may pass, and comes before any handler of the app has run.
_BACKEND_CALLS = {"store_result", "get_task_meta"}
#: These never pass.
_PERMANENT_ERRORS = (ContentDisallowed, EncodeError, SerializerNotInstalled)


class Helper:
    """A request's name is a method of one of the parts. It gets the message, if there is one, and the arguments."""

    def __init__(self, worker: Any, runs_beat: bool) -> None:
        accept = prepare_accept_content(worker.app.conf.accept_content) | signing.opened_types()
        self._lifecycle = Lifecycle(worker, runs_beat)
        self._parts = self._lifecycle, Endings(worker, accept), Control(worker, accept), Duplicates(worker.app, accept)

    def serve(self, channel: Channel) -> None:
        channel.send_ready()
        while order := channel.receive():
            if order.kind == REQUEST:
                channel.send_end(order.job, self._handle(order))
        self._lifecycle.stop()

    def _handle(self, order: Order) -> End:
        name, arguments, fields = order.value()
        method = next(getattr(part, name) for part in self._parts if hasattr(part, name))
        try:
            return method(*([Message(fields, order.body)] if fields else []), **arguments) or End(SUCCEEDED)
        except Exception as error:
            calls = {frame.f_code.co_name for frame, _ in traceback.walk_tb(error.__traceback__)}
            if calls & _BACKEND_CALLS and not isinstance(error, _PERMANENT_ERRORS):
                return End(UNSTORED, text=safe_repr(error))
            logger.exception("The app's code raised %r during %s", error, name)
            return End(FAILED, text=safe_repr(error))
        finally:
            # As after a request or a task. Otherwise a broken connection would stay.
            if django := sys.modules.get("django.db"):
                django.close_old_connections()
