"""Checks the option `chard` in the apps that are global variables of imported modules."""

import contextlib
import sys
from types import ModuleType

from celery.app.base import Celery

from ..options import InvalidOptions, check_app


def first_mistake() -> str | None:
    """Returns the message for the first app with invalid options, or None if all are valid."""
    modules = [
        module for name, module in sys.modules.copy().items() if type(module) is ModuleType and name != "celery._state"
    ]
    # Not `isinstance`, which would evaluate lazy objects.
    apps = {
        id(value): value
        for module in modules
        for value in vars(module).copy().values()
        if issubclass(type(value), Celery)
    }
    for app in apps.values():
        # An app that the tests have not configured cannot be finalized.
        with contextlib.suppress(Exception, SystemExit):
            try:
                if any(getattr(task, "chard", None) is not None for task in app.tasks.values()):
                    check_app(app)
            except InvalidOptions as error:
                return str(error)
    return None
