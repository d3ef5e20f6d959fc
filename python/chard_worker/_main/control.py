"""Remote control in the main process: the app's own commands, and commands in serializers that only Python reads."""

from typing import Any

from celery.utils.collections import AttributeDict
from celery.worker.control import Panel
from kombu.utils import json

from .._child.message import Message
from .._protocol.channel import SUCCEEDED, End
from ..signing.publishing import signs_replies


def own_commands() -> list[str]:
    """The names of the commands that the app has registered, and of those that show its settings."""
    own = [name for name, command in Panel.data.items() if command.__module__ != Panel.__module__]
    return sorted({*own, "conf", "dump_conf", "report"})


class Control:
    """Handles the worker's requests that concern control commands."""

    def __init__(self, worker: Any, accept: set[str]) -> None:
        self._worker = worker
        # The worker accepts commands in JSON whatever the app does, because Chard's own tools send those.
        self._accept = accept | {"application/json"}

    def decode_command(self, message: Message) -> End:
        """Returns a command as JSON, for a serializer that the worker cannot read."""
        command = json.dumps(message.decode(self._accept), default_kwargs={"default": _as_json})
        return End(SUCCEEDED, result=command.encode())

    def run_command(self, message: Message, signed: bool = False) -> None:
        """Runs a command with its Python handler, and publishes the reply."""
        self._dispatch(message, Panel.data, signed)

    def reply(self, message: Message, answer: Any, signed: bool = False) -> None:
        """Sends the worker's answer to one of Celery's own commands."""
        self._dispatch(message, {message.decode(self._accept)["method"]: lambda *_, **__: answer}, signed)

    def _dispatch(self, message: Message, handlers: dict[str, Any], signed: bool) -> None:
        worker = self._worker
        command = message.decode(self._accept)
        state = AttributeDict(app=worker.app, hostname=worker.hostname, consumer=worker.consumer, tset=set)
        with worker.app.connection_for_write() as connection:
            mailbox = worker.app.control.mailbox(connection)
            if message.content_type == "application/json":
                mailbox.serializer = "json"
            node = mailbox.Node(worker.hostname, state=state, handlers=handlers)
            signs_replies.set(signed)
            node.dispatch(command["method"], command.get("arguments"), command.get("reply_to"), command.get("ticket"))


def _as_json(value: Any) -> Any:
    return list(value) if isinstance(value, (set, frozenset)) else str(value)
