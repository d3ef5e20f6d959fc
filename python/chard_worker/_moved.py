"""Keeps the paths that the modules of the private packages had in earlier releases.

Installed entry points and pickled exceptions name them, and so may an app.
"""

import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from importlib.machinery import ModuleSpec
    from types import ModuleType

_PACKAGE = "chard_worker."
#: The modules that were at the top level, by their package.
_FOLDERS = {
    "_child": "celery_request children execution gateway_ends handover ignored_steps message monitor_log pools "
    "stacks usage",
    "_common": "django_connections job own_threads parameters redis_transport times",
    "_launcher": "code_version command_line commands container debugger foreign_result lean_import manifest sources "
    "worker_options",
    "_main": "compatibility consumer control duplicates endings forks helper in_process inherited_sockets main_loop "
    "main_process main_signals parameter_types stand_ins worker_state",
    "_patches": "chord_parts chords environment outages request_stacks retry_state shortcuts tls",
    "_protocol": "channel loader worker_calls",
    "_runtime": "async_calls async_tasks calls celery_worker inline_calls shared_tasks steps stored stored_changes "
    "stored_types",
}
_PATHS = {
    **{name: f"{folder}.{name}" for folder, names in _FOLDERS.items() for name in names.split()},
    **{f"state.{name}": f"_storage.{name}" for name in "access connection settings values write_names".split()},
    **{name: f"_{name}" for name in ("gateway", "patches", "settings")},
    "direct": "_storage",
    "direct.pool": "_runtime.direct_pool",
    "direct.scripts": "_common.redis_scripts",
    "state.commit_script": "_common.redis_scripts",
    "launcher": "_launcher.executable",
}


def _new_name(name: str) -> str | None:
    """Returns the current name of a module that has moved, and None for any other module."""
    if not name.startswith(_PACKAGE):
        return None
    path = name.removeprefix(_PACKAGE)
    old = path if path in _PATHS else path.partition(".")[0]
    return _PACKAGE + _PATHS[old] + path.removeprefix(old) if old in _PATHS else None


class _Importer:
    """Gives an old path the same module object as its new one."""

    def find_spec(self, name: str, *_: object) -> "ModuleSpec | None":
        if (new := _new_name(name)) is None:
            return None
        from importlib.util import find_spec, spec_from_loader

        return find_spec(new) and spec_from_loader(name, self)  # type: ignore[arg-type]

    def create_module(self, spec: object) -> None:
        return None

    def exec_module(self, module: "ModuleType") -> None:
        from importlib import import_module

        sys.modules[module.__name__] = import_module(str(_new_name(module.__name__)))


def install() -> None:
    # First, because the standard finder would load a second copy of a moved package's modules.
    sys.meta_path.insert(0, _Importer())
