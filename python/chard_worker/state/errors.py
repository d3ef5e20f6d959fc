"""Celery restores a stored failure only from an imported module, and those of the state API name this one."""

from .._storage.errors import AlreadyExists, NotFound, StateError, Unavailable, VersionConflict

__all__ = ["AlreadyExists", "NotFound", "StateError", "Unavailable", "VersionConflict"]
