"""Serves the worker's requests for the work that Celery's main process does."""

import json
import traceback
from functools import cached_property
from typing import Any

from celery.utils.log import get_logger
from kombu.exceptions import ContentDisallowed, EncodeError, SerializerNotInstalled
from kombu.serialization import prepare_accept_content
from kombu.utils.encoding import safe_repr

from .. import _patches as patches
from .. import signing
from .._child.message import Message
from .._common import django_connections
from .._patches import full_server, outages, owner
from .._protocol.channel import (
    ACKNOWLEDGE,
    EXITED,
    FAILED,
    REQUEUE,
    SUCCEEDED,
    UNDECODABLE,
    UNSTORED,
    Channel,
    End,
    Order,
)
from ..encryption.keys import MissingKey
from .control import Control
from .duplicates import Duplicates
from .endings import Endings
from .hung_decoding import DecodingInterrupted
from .reloading import Reloading

logger = get_logger("celery.worker")
#: An error inside one of these backend methods may be temporary, and comes before any handler of the app.
_BACKEND_CALLS = {"store_result", "get_task_meta"}
#: Repeating a request cannot fix these errors.
_PERMANENT_ERRORS = (ContentDisallowed, EncodeError, SerializerNotInstalled)
#: An error inside one of these is due to a stored value, so it is permanent too.
_DECODING_CALLS = {"decode_result", "meta_from_decoded"}


class Helper:
    """Dispatches each request to the method of the same name, on this object or on one of its parts.

    The method gets the request's message, if there is one, followed by its arguments.
    """

    def __init__(self, worker: Any) -> None:
        accept = prepare_accept_content(worker.app.conf.accept_content) | signing.opened_types()
        self._app = worker.app
        full_server.install(worker.app.backend)
        parts = Endings(worker, accept), Control(worker, accept), Duplicates(worker.app, accept), Reloading(worker)
        self._parts = self, *parts

    def serve_one(self, channel: Channel) -> bool:
        """Serves one request. Returns False when the worker has closed the socket."""
        if (order := channel.receive()) is None:
            return False
        # `WorkerShutdown` passes through and stops the worker.
        end = End(EXITED, text="the app's code has stopped the worker")
        try:
            end = self._handle(order)
        finally:
            channel.send_end(order.job, end)
        return True

    def ping(self) -> None:
        """Shows that the main process is not blocked."""

    def build_all(self, calls: list[dict[str, Any]]) -> End:
        """The messages that Swift code sends to the app's tasks."""
        return End(SUCCEEDED, result=json.dumps(self._builder.build_all(calls)).encode())

    @cached_property
    def _builder(self) -> Any:
        patches.verify(patches.GATEWAY)
        # Imported late, because importing it patches Celery's producer.
        from .._gateway.sending import Builder

        return Builder(self._app, None)

    def _handle(self, order: Order) -> End:
        """Runs a request. An error of the result backend is reported as UNSTORED, so that the worker can repeat it."""
        name, arguments, fields = order.value()
        method = next(getattr(part, name) for part in self._parts if hasattr(part, name))
        try:
            messages = [Message(fields, order.body)] if fields else []
            with owner.ending(messages[0].headers if messages else {}):
                return method(*messages, **arguments) or End(SUCCEEDED)
        except DecodingInterrupted:
            return End(UNDECODABLE, text="decoding the message has blocked the app's main process")
        except Exception as error:
            if _may_pass(error):
                return End(UNSTORED, REQUEUE if outages.is_unavailable(error) else ACKNOWLEDGE, safe_repr(error))
            logger.exception("The app's code raised %r during %s", error, name)
            return End(FAILED, text=safe_repr(error))
        finally:
            django_connections.close_old()


def _may_pass(error: Exception) -> bool:
    """Whether the error comes from the result backend, and a later attempt may succeed."""
    calls = {frame.f_code.co_name for frame, _ in traceback.walk_tb(error.__traceback__)}
    if not calls & _BACKEND_CALLS or isinstance(error, _PERMANENT_ERRORS):
        return False
    # kombu wraps a serializer's error in one of its own.
    return not calls & _DECODING_CALLS or isinstance(error.__context__, MissingKey)
