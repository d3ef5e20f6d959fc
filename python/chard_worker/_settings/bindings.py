"""How a kombu queue is bound to exchanges."""

from collections.abc import Mapping
from dataclasses import dataclass

from kombu import Exchange, Queue


@dataclass
class Binding:
    """One binding of a queue to an exchange."""

    exchange: Exchange
    routing_key: str
    arguments: Mapping[str, object]

    def matches(self, routing_key: str) -> bool | None:
        """Whether a message with this key passes; None if that depends on more than the key."""
        if self.exchange.type == "fanout":
            return True
        if self.exchange.type == "direct":
            return routing_key == self.routing_key
        if self.exchange.type == "topic":
            return _topic_matches(self.routing_key.split("."), routing_key.split("."))
        return None


def bindings_of(queue: Queue) -> list[Binding]:
    """What `Queue.declare` binds, in a stable order."""
    main = Binding(queue.exchange, queue.routing_key or "", queue.binding_arguments or {})
    others = [Binding(extra.exchange, extra.routing_key or "", extra.arguments or {}) for extra in queue.bindings or ()]
    others = [binding for binding in others if binding.exchange and binding.exchange.name]
    others.sort(key=lambda binding: (binding.exchange.name, binding.routing_key, repr(binding.arguments)))
    return others + ([main] if main.exchange and main.exchange.name and main not in others else [])


def _topic_matches(pattern: list[str], words: list[str]) -> bool:
    if not pattern:
        return not words
    if pattern[0] == "#":
        return any(_topic_matches(pattern[1:], words[skipped:]) for skipped in range(len(words) + 1))
    return bool(words) and pattern[0] in ("*", words[0]) and _topic_matches(pattern[1:], words[1:])
