"""Where the app's code is, for `--reload`. `Sources/Worker/ChardPython/SourceWatch.swift` watches it."""

import os
import sys
import sysconfig
import types


def roots() -> list[str]:
    """The imported top-level packages and modules that are not installed libraries, such as editable installs."""
    paths = sysconfig.get_paths()
    libraries = [paths[name] for name in ("stdlib", "platstdlib", "purelib", "platlib")]
    libraries.append(os.path.dirname(os.path.dirname(__file__)))
    app_roots = set()
    for name, module in sys.modules.copy().items():
        # Reading an attribute of a lazy module would import it.
        path = vars(module).get("__file__") if type(module) is types.ModuleType else None
        if not isinstance(path, str) or not path.endswith(".py") or name == "__main__":
            continue
        path = os.path.abspath(path)
        if {"site-packages", "dist-packages"} & {*path.split(os.sep)}:
            continue
        if not any(path.startswith(folder + os.sep) for folder in libraries):
            app_roots.add(_top_level(name, path))
    return sorted(app_roots)


def _top_level(name: str, path: str) -> str:
    """Returns the folder of a module's top-level package, or the module's own file if there is none."""
    parts = path.split(os.sep)
    package = name.partition(".")[0]
    depth = name.count(".") + (parts[-1] == "__init__.py")
    return os.sep.join(parts[:-depth]) if 0 < depth < len(parts) and parts[-depth - 1] == package else path
