"""How a document is reached: directly in Redis, or through the Chard worker that runs the task."""

from dataclasses import dataclass
from typing import Literal, Protocol

from .values import Versioned

#: What must be stored for a write to apply: anything or nothing, nothing, or this version.
Expected = Literal["any", "none"] | int
#: The method that the task has called.
Operation = Literal["create", "update", "write", "delete", "expire"]


@dataclass(frozen=True)
class Write:
    """One requested change of a document."""

    operation: Operation
    expected: Expected = "any"
    json: str = ""
    #: In milliseconds. 0 stands for no limit, and None for the default.
    ttl: int | None = None
    step: str = ""

    @property
    def action(self) -> str:
        return self.operation if self.operation in ("delete", "expire") else "write"


class Access(Protocol):
    """Reads and writes one document."""

    def read(self, fresh: bool) -> Versioned[str] | None:
        """The stored JSON."""

    def is_applied(self, step: str, operation: Operation | None) -> bool:
        """Whether an earlier delivery of the running task has made this next write. None is an update or a write."""

    def other_write(self, operation: Operation) -> tuple[Operation, bool] | None:
        """The method of an earlier delivery's next write if it is another one, and whether this write followed it."""

    def stop_comparing(self) -> None:
        """The run leaves out writes on purpose, so `other_write` finds no more."""

    def commit(self, write: Write) -> int:
        """A write returns the version. Other actions return 1 if the document existed, and otherwise 0."""
