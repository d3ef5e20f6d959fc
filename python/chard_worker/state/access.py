"""How a document is reached: directly in Redis, or through the Chard worker that runs the task."""

from dataclasses import dataclass
from typing import Literal, Protocol

from .values import Versioned

#: What must be stored for a write to apply: anything or nothing, nothing, or this version.
Expected = Literal["any", "none"] | int


@dataclass(frozen=True)
class Write:
    action: Literal["write", "delete", "expire"]
    expected: Expected = "any"
    json: str = ""
    #: In milliseconds. 0 stands for no limit, and None for the default.
    ttl: int | None = None
    step: str = ""


class Access(Protocol):
    def read(self, fresh: bool) -> Versioned[str] | None:
        """The stored JSON."""

    def is_applied(self, step: str) -> bool:
        """Whether an earlier delivery of the running task has made the next write of this step."""

    def commit(self, write: Write) -> int:
        """A write returns the version. Other actions return 1 if the document existed, and otherwise 0."""
