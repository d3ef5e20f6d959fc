"""The patch list with instrumentation, and in a running worker. `Tests/Python/test_patches.py` has the other tests."""

import re
import sys

import pytest
from support.services import ROOT

sys.path += [str(ROOT / "python"), str(ROOT / "Tests/Python")]
from test_patches import ALL_ENTRIES, CHANGES, LIBRARIES, listed_names, release, run  # noqa: E402


def test_instrumentation_does_not_trip_the_check():
    source = """
import functools, importlib, inspect, sentry_sdk, wrapt
from opentelemetry.instrumentation.celery import CeleryInstrumentor
from sentry_sdk.integrations.celery import CeleryIntegration

# Signing needs `cryptography`, which this environment lacks.
entries = [entry for entry in entries if entry not in declared.SIGNING]
events = []
sentry_sdk.init(integrations=[CeleryIntegration()], before_send=lambda event, _: events.append(event))
CeleryInstrumentor().instrument()
patches.verify(entries)

def opaque(function):
    return lambda *args, **kwargs: function(*args, **kwargs)

def proxy(function):  # As ddtrace wraps.
    return wrapt.FunctionWrapper(function, lambda wrapped, _, args, kwargs: wrapped(*args, **kwargs))

for wrap in proxy, lambda function: functools.wraps(function)(opaque(function)), opaque:
    for entry in entries:
        module, _, path = entry.path.partition("/")[0].partition(":")
        *owners, name = path.split(".")
        owner = functools.reduce(getattr, owners, importlib.import_module(module))
        if inspect.isfunction(function := getattr(owner, name, None)):
            setattr(owner, name, wrap(function))
    patches.verify(entries)
assert not events
"""
    run(ALL_ENTRIES + source, ROOT / ".run/apps-venv/bin/python")


@pytest.mark.chard
def test_every_function_that_a_worker_has_replaced_is_in_the_list(proj, chard):
    """Finds the patches that are applied to a class which is known only at run time."""
    source = f"""
        from chard_worker import encryption, outbox
        encryption.setup(app, FOLDER + "/keys", write=False)

        @app.task(name="has_module")
        def has_module(name):
            return name in sys.modules

        @app.task(name="patched")
        def patched():
            modules = [module for name, module in list(sys.modules.items()) if name.partition(".")[0] in {LIBRARIES}]
            classes = [one for module in modules for one in vars(module).values() if issubclass(type(one), type)]
            return sorted({{
                name for owner in modules + classes for name, value in vars(owner).items()
                if type(value) is type(note) and "/chard_worker/" in value.__code__.co_filename
            }})
    """
    chard("encryption", "add-key", "--key-file", "keys")
    proj.write(source).start("-c", "1")
    patched = set(proj.call("patched"))
    assert {"mark_as_done", "publish"} <= patched
    assert not proj.call("has_module", "prompt_toolkit")
    assert not patched - listed_names(), "add these names to python/chard_worker/_patches/declared.py"


@pytest.mark.chard
@pytest.mark.parametrize(
    ("edit", "text"),
    [CHANGES[0], CHANGES[2], (("backends/redis.py", r"\b_set\b(?=[,(])", "_store"), "RedisBackend._set is missing")],
    ids=["tracer", "imported name", "backend"],
)
@pytest.mark.any_broker
def test_a_worker_runs_nothing_with_a_changed_celery(proj, tmp_path, edit, text):
    proj.write().send("held")
    done = proj.run("worker", PYTHONPATH=str(release(tmp_path / "newer", "celery", edit)), CHARD_PYTHON=sys.executable)
    assert done.returncode != 0 and "Traceback" not in done.stderr
    assert "cannot work with celery 9.0.0" in done.stderr and text in done.stderr
    assert proj.bare.ready("celery") == 1 and not proj.notes("held")


@pytest.mark.chard
@pytest.mark.any_broker
def test_a_worker_warns_of_an_untested_celery_and_runs(proj, tmp_path):
    newer = release(tmp_path / "newer", "celery")
    worker = proj.write().start("-c", "1", PYTHONPATH=str(newer), CHARD_PYTHON=sys.executable)
    assert proj.call("add", 1, 2) == 3
    assert len(re.findall(r"WARNING.* celery 9\.0\.0 is not tested", worker.log())) == 1
