"""The exceptions of the state API. Each can be built from its message alone, so that a task can fail with it."""


class StateError(Exception):
    """The base class. Invalid IDs and values raise `ValueError` or `TypeError` instead."""


class AlreadyExists(StateError):
    """`create` found a document with this ID."""


class NotFound(StateError, LookupError):
    """The document was never created, was deleted or has expired."""


class VersionConflict(StateError):
    """Another writer has changed the document. `current_version` is the stored version, if it is known."""

    def __init__(self, message: str, current_version: int | None = None) -> None:
        super().__init__(message)
        self.current_version = current_version


class Unavailable(StateError, ConnectionError):
    """Redis did not reply. A write may have been applied."""


# Stored failures name the module.
for _kind in StateError, AlreadyExists, NotFound, VersionConflict, Unavailable:
    _kind.__module__ = "chard_worker.state.errors"
