"""The list of what `chard_worker` patches or borrows is complete, and notices a changed library.

`Tests/Interop/python_apps/test_patch_list.py` has the tests that need a worker or instrumentation.
"""

import ast
import os
import re
import subprocess
import sys
import textwrap
from pathlib import Path

import celery
import pytest
from chard_worker._patches import declared

ROOT = Path(__file__).resolve().parents[2]
PACKAGE = ROOT / "python/chard_worker"
LIST = ("__init__", "declared", "entry")
LIBRARIES = ("celery", "kombu", "billiard", "amqp")
#: A copy of an older Celery cannot pass for a future one, which must have all that the newest has.
UNTESTED = "9.0.0" if tuple(celery.version_info[:2]) >= declared.TESTED["celery"][1] else "1.0.0"
#: The modules whose public names are documented for applications. Every other name must be in the list.
DOCUMENTED = set(
    """
    amqp amqp.exceptions billiard billiard.einfo celery celery.__main__ celery.beat celery.bootsteps celery.canvas
    celery.contrib.django.task celery.exceptions celery.platforms celery.schedules celery.signals celery.states
    celery.backends.base
    celery.utils.collections celery.utils.imports celery.utils.log celery.utils.nodenames celery.utils.time
    celery.utils.timer2 kombu kombu.common kombu.compression kombu.exceptions kombu.serialization kombu.utils
    kombu.utils.encoding kombu.utils.json kombu.utils.url
    """.split()
)
#: Private names of the standard library, Django and Sentry, and those that the package gives to objects of its own.
NOT_BORROWED = {"_replace", "_items", "_worker", "_queue", "_fields", "_fut_waiter", "_sock", "_target"}
NOT_BORROWED |= {"_placed_lines", "_expression", "_is_term", "_self_wrapper", "_error", "_perform", "_value", "_name"}
NOT_BORROWED |= {"_values", "_thread_id", "_event_loop_policy", "_loop", "_ready", "_run_once", "_prepare_cursor"}
NOT_BORROWED |= {"_execute_with_wrappers", "_get_running_loop"}
ALL_ENTRIES = """
from chard_worker import _patches as patches
from chard_worker._patches import declared
groups = {name: group for name, group in vars(declared).items() if name[0] != "_" and isinstance(group, tuple)}
entries = [entry for group in groups.values() for entry in group]
"""


def run(source, python=sys.executable, path=()):
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(map(str, [*path, PACKAGE.parent]))}
    done = subprocess.run(
        [python, "-c", textwrap.dedent(source)], env=environment, capture_output=True, text=True, timeout=120
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


def listed_names():
    """Each name in an entry's path or in its `uses`."""
    groups = [group for name, group in vars(declared).items() if name[0] != "_" and isinstance(group, tuple)]
    return {name for group in groups for one in group for name in re.findall(r"\w+", f"{one.path} {one.uses}")}


def is_private(name):
    is_dunder = name.endswith("__") and name != "__trace__"
    return bool(re.fullmatch(r"_+[A-Za-z]\w*", name)) and not is_dunder and not name.startswith("_chard")


def dotted(node):
    return [*dotted(node.value), node.attr] if isinstance(node, ast.Attribute) else [getattr(node, "id", "")]


def borrowed(source):
    """The private names that the source uses, the names that it patches, and its imports from internal modules."""
    nodes = list(ast.walk(ast.parse(source)))
    imported = {}
    own = {"self", "cls", *sys.stdlib_module_names}
    for node in nodes:
        if isinstance(node, ast.ImportFrom) and node.level:
            own |= {alias.asname or alias.name for alias in node.names}
        elif isinstance(node, (ast.Import, ast.ImportFrom)):
            for alias in node.names:
                name = f"{node.module}.{alias.name}" if isinstance(node, ast.ImportFrom) else alias.name
                if name.partition(".")[0] in LIBRARIES:
                    imported[alias.asname or alias.name] = name
                    if is_private(alias.name) or not {name, name.rpartition(".")[0]} & DOCUMENTED:
                        yield name.rpartition(".")[2]
    for node in nodes:
        if isinstance(node, ast.Attribute):
            *owner, name = dotted(node)
            origin = imported.get(owner[0], "")
            is_patch = origin and isinstance(node.ctx, ast.Store)
            is_internal = len(owner) == 1 and _is_module(origin) and origin not in DOCUMENTED
            if is_patch or (is_internal and not name.endswith("__")):
                yield name
            elif is_private(name) and not (len(owner) == 1 and owner[0] in own):
                yield name
        elif isinstance(node, ast.Call) and dotted(node.func)[-1] in ("getattr", "hasattr", "setattr"):
            name = getattr(node.args[1], "value", None)
            is_patch = dotted(node.func) == ["setattr"] and dotted(node.args[0])[0] in imported
            if isinstance(name, str) and (is_private(name) or is_patch):
                yield name


def _is_module(name):
    if not name:
        return False
    library, *parts = name.split(".")
    path = Path(__import__(library).__file__).parent.joinpath(*parts)
    return path.is_dir() or path.with_suffix(".py").is_file()


def test_every_borrowed_name_is_in_the_list():
    files = [file for file in PACKAGE.rglob("*.py") if file.parent.name != "_patches" or file.stem not in LIST]
    used = {(str(file.relative_to(PACKAGE)), name) for file in files for name in borrowed(file.read_text())}
    known = listed_names() | NOT_BORROWED
    missing = sorted((file, name) for file, name in used if name not in known)
    assert not missing, "add these names to python/chard_worker/_patches/declared.py"


@pytest.mark.parametrize(
    "source",
    [
        "from celery.utils.threads import _NewName",
        "from celery.worker.loops import NewName",
        "from celery.app import trace\ntrace.NewName()",
        "from celery import Celery\nCelery.NewName = None",
        "import kombu\nsetattr(kombu.Producer, 'NewName', None)",
        "def use(self): self._worker._NewName()",
        "def use(task): getattr(task, '_NewName', None)",
    ],
)
def test_a_new_borrowed_name_is_found(source):
    assert "NewName" in {name.lstrip("_") for name in borrowed(source)}


def test_supported_libraries_pass_without_side_effects():
    source = """
import sys, celery.app.control, celery.signals, chard_worker._launcher.commands
from celery.utils.dispatch import Signal
sent = []
for signal in vars(celery.signals).values():
    if isinstance(signal, Signal):
        signal.connect(lambda **arguments: sent.append(arguments), weak=False)
before = set(sys.modules)
patches.verify()
assert patches.verify_loaded_app() == []
assert set(sys.modules) == before and "redis" not in before, set(sys.modules) - before
patches.verify(entries)
assert not sent and celery._state.default_app is None
"""
    run(ALL_ENTRIES + source)


def release(folder, library, *edits):
    """Makes a copy of an installed library with changes: a file, a pattern and its replacement."""
    installed = Path(__import__(library).__file__).parent
    for file in installed.rglob("*.py*"):
        copy = folder / library / file.relative_to(installed)
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.symlink_to(file)
    for name, old, new in [("__init__.py", r"(?m)^__version__ = .*", f"__version__ = '{UNTESTED}'"), *edits]:
        file = folder / library / name
        text, count = re.subn(old, new, file.read_text())
        assert count, f"{name} has no {old}"
        file.unlink()
        file.write_text(text)
    return folder


#: A change of Celery, and what the error says about it.
CHANGES = [
    (("app/trace.py", r"'retstr'\)\)", "'retstr', 'more'), defaults=[None])"), "trace_ok_t no longer has exactly the"),
    (("app/trace.py", r"( def|return) _?trace_task\b(?!\(task)", r"\1 run_task"), "build_tracer.trace_task is missing"),
    (("utils/threads.py", "_LocalStack", "_Stack"), "_LocalStack is missing (needed to run async tasks)"),
    (("app/task.py", r"\b_children\b", "_sent"), "Context.children no longer uses _children"),
    (("backends/base.py", r"def mark_as_done\(self, ", r"\g<0>app, "), "mark_as_done takes (self, app, task_id,"),
    (("worker/request.py", r"def on_timeout\(self, soft, timeout", r"\g<0>, pid"), "requires the new parameter pid"),
    (("worker/request.py", r"\bdecoded\b", "is_decoded"), "Request.__init__ has no parameter decoded"),
    (("worker/strategy.py", "headers, True, ", "headers, "), "no longer returns (body, headers"),
]
REPORT = """
try:
    patches.verify()
    print(*patches.verify_loaded_app(), sep="\\n")
except patches.IncompatibleLibrary as error:
    print("error:", error)
"""


def test_each_changed_shape_is_named(tmp_path):
    error = run(ALL_ENTRIES + REPORT, path=[release(tmp_path, "celery", *(edit for edit, _ in CHANGES))])
    assert error.startswith(f"error: this version of Chard cannot work with celery {UNTESTED}: ")
    assert re.search(r"; upgrade Chard, or run: pip install 'celery>=5.3,<5.\d+'$", error)
    assert [text for _, text in CHANGES if text not in error] == []


def test_an_untested_version_with_the_same_shapes_gets_a_warning(tmp_path):
    for library in LIBRARIES:
        release(tmp_path, library)
    warnings = run(ALL_ENTRIES + REPORT, path=[tmp_path]).splitlines()
    assert [line.partition(" is not tested ")[0] for line in warnings] == [f"{name} {UNTESTED}" for name in LIBRARIES]


def test_a_change_stops_only_the_feature_that_needs_it(tmp_path):
    source = """
import celery
from chard_worker import encryption
patches.verify()
try:
    encryption.setup(celery.Celery(), "keys")
except patches.IncompatibleLibrary as error:
    print(error)
"""
    release(tmp_path, "celery", ("events/dispatcher.py", r"self\._publish\(", "self._send("))
    assert "EventDispatcher.publish no longer uses _publish" in run(ALL_ENTRIES + source, path=[tmp_path])
