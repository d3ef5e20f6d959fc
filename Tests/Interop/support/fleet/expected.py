"""Known faults, whose findings do not fail the test. The list should be empty.

An entry names the rules that the fault breaks, and what the history and the task must contain.
Delete the entry when you fix the fault.
"""

from collections.abc import Callable
from dataclasses import dataclass

from .history import History, Task


@dataclass(frozen=True)
class Fault:
    name: str
    rules: tuple[str, ...]
    applies: Callable[[History, Task], object]
    brokers: tuple[str, ...] = ("redis", "rabbitmq")


FAULTS: tuple[Fault, ...] = ()


def fault_of(history, broker, finding):
    """The name of the known fault that explains the finding, or None."""
    for fault in FAULTS:
        if finding.rule in fault.rules and broker in fault.brokers and fault.applies(history, finding.task):
            return fault.name
    return None
