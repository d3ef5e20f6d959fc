"""Sends a task's states to its caller where Celery would send none, if the app's backend does not store them.

With `rpc://`, Celery sends the result of a replacement to the worker that has replaced the task. Without a backend, it
sends nothing, but the gateway's clients still wait for their tasks.
"""

import functools
from typing import Any

from celery import Task
from celery.backends.base import DisabledBackend
from kombu.exceptions import EncodeError

#: The queue in which the gateway receives states. Its messages name it as their `reply_to`.
GATEWAY_QUEUE = "chard.gateway.replies"
#: The field of a state that says why its result is missing.
NOT_JSON = "chard_not_json"


def install() -> None:
    """Patches `Task.replace` and Celery's disabled backend. Call it before the children are forked."""
    original = Task.replace

    @functools.wraps(original)
    def replace(self: Any, sig: Any) -> Any:
        if are_sent(self.backend, self.request):
            _last_task(sig).set(reply_to=self.request.reply_to)
        return original(self, sig)

    Task.replace = replace
    DisabledBackend.store_result = _send_to_gateway


def are_sent(backend: Any, request: Any) -> bool:
    """Returns whether the request's caller gets its states as messages."""
    reply_to = getattr(request, "reply_to", None)
    if isinstance(backend, DisabledBackend):
        return reply_to == GATEWAY_QUEUE
    # The class is not imported, because it would add to the memory of every app.
    return bool(reply_to) and any(kind.__name__ == "RPCBackend" for kind in type(backend).__mro__)


def _last_task(signature: Any) -> Any:
    """The task of a replacement that takes over the ID. These backends support no replacement by a group or a chord."""
    while signature.subtask_type == "chain" and signature.tasks:
        signature = signature.tasks[-1]
    return signature


def _send_to_gateway(
    backend: Any, task_id: str, result: Any, state: str, traceback: str | None = None, request: Any = None, **_: Any
) -> Any:
    if not are_sent(backend, request):
        return None
    meta = {"task_id": task_id, "status": state}
    try:
        _publish(backend, {**meta, "result": backend.encode_result(result, state)})
    except EncodeError as error:
        # An app without a backend may return anything, so this must not fail the task.
        _publish(backend, {**meta, "result": None, NOT_JSON: str(error)})
    return None


def _publish(backend: Any, meta: dict[str, Any]) -> None:
    with backend.app.amqp.producer_pool.acquire(block=True) as producer:
        producer.publish(
            meta,
            exchange="",
            routing_key=GATEWAY_QUEUE,
            correlation_id=meta["task_id"],
            serializer=backend.serializer,
            delivery_mode=2,
            retry=True,
        )
