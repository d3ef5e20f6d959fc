"""How a kombu queue is bound to exchanges."""

from collections.abc import Mapping
from dataclasses import dataclass

from kombu import Exchange, Queue


@dataclass
class Binding:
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
    others = [Binding(one.exchange, one.routing_key or "", one.arguments or {}) for one in queue.bindings or ()]
    others = [one for one in others if one.exchange and one.exchange.name]
    others.sort(key=lambda one: (one.exchange.name, one.routing_key, repr(one.arguments)))
    return others + ([main] if main.exchange and main.exchange.name and main not in others else [])


def _topic_matches(pattern: list[str], words: list[str]) -> bool:
    if not pattern:
        return not words
    if pattern[0] == "#":
        return any(_topic_matches(pattern[1:], words[skipped:]) for skipped in range(len(words) + 1))
    return bool(words) and pattern[0] in ("*", words[0]) and _topic_matches(pattern[1:], words[1:])
