"""The values that the client sends and returns."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Literal

Status = Literal["queued", "running", "undoing", "stuck", "completed", "failed", "cancelled", "undone"]


@dataclass(frozen=True)
class Signal:
    """A signal to send together with a start. Signals with the same `id` count once."""

    name: str
    value: Any = None
    id: str | None = None


@dataclass(frozen=True)
class StepState:
    """One step of a process, with its result or its error."""

    status: str
    result: Any
    error: str | None


@dataclass(frozen=True)
class ProcessSummary:
    """A process at the time of a reply. `reason` and `error_type` say why it has failed or is stuck."""

    id: str
    name: str
    version: str
    project: str | None
    status: Status
    reason: str | None
    error_type: str | None

    @property
    def has_ended(self) -> bool:
        return self.status in ("completed", "failed", "cancelled", "undone")


@dataclass(frozen=True)
class ProcessState(ProcessSummary):
    """A process with its values. `output` is None until it has completed."""

    input: Mapping[str, Any]
    output: Any
    steps: Mapping[str, StepState]


def read_summary(reply: Mapping[str, Any]) -> ProcessSummary:
    return ProcessSummary(
        id=reply["id"],
        name=reply["name"],
        version=reply["version"],
        project=reply.get("project"),
        status=reply["status"],
        reason=reply.get("reason"),
        error_type=reply.get("error_type"),
    )


def read_state(reply: Mapping[str, Any]) -> ProcessState:
    steps = {
        key: StepState(step["status"], step.get("result"), step.get("error")) for key, step in reply["steps"].items()
    }
    return ProcessState(**vars(read_summary(reply)), input=reply["input"], output=reply.get("output"), steps=steps)
