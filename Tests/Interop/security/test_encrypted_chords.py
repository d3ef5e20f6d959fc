"""With encryption, a chord's part that runs twice counts once, whichever Celery, worker or release has run it."""

import json
import subprocess
import sys
import uuid

import pytest
from conftest import clean_environment
from support.services import ROOT
from support.waiting import eventually

pytestmark = pytest.mark.chard

OLDEST = str(ROOT / ".run/celery-5.3-venv/bin/python")
#: Ends parts as Celery's tracer does.
BACKEND = """
import sys, uuid
from concurrent.futures import ThreadPoolExecutor
from celery import Celery, Task
from celery.app.task import Context
from chard_worker import encryption

app = Celery(backend=sys.argv[1])
app.conf.result_backend_transport_options = {"result_chord_ordered": sys.argv[3] == "True"}
encryption.setup(app, sys.argv[2])
backend, sent = app.backend, []
Task.apply_async = lambda task, args, *_, **__: sent.append(args[0])

@app.task(name="callback")
def callback(results): ...

def begin(size, group=None):
    group = group or str(uuid.uuid4())
    backend.set_chord_size(group, size)
    sent.clear()
    return group

def end(group, id, index, result, redelivered=False):
    request = Context(id=id, group=group, group_index=index, chord=callback.s())
    request.delivery_info = {"redelivered": redelivered}
    backend.on_chord_part_return(request, "SUCCESS", result)

group = begin(2)
for _ in range(2):
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda _: end(group, "a", 0, "apples"), range(8)))
    end(group, "a", 0, "other apples", redelivered=True)
    assert sent == [], sent
    end(group, "b", 1, "pears")
    assert sent == [["apples", "pears"]], sent
    assert not backend.client.exists(backend.get_key_for_group(group, ".d"))
    begin(2, group)  # A frozen chord is applied again with the same IDs.

# Parts from `add_to_chord` and nested groups share an index, or have none.
group = begin(4)
for id, index in ("a", 0), ("b", 0), ("c", None), ("b", 0), ("c", None):
    end(group, id, index, id)
assert sent == [], sent
assert backend.client.ttl(backend.get_key_for_group(group, ".d")) > 0
end(group, "d", None, "d")
assert [sorted(results) for results in sent] == [["a", "b", "c", "d"]], sent

if len(sys.argv) > 4:
    # An earlier release has stored a part without recording its ID.
    group = begin(2)
    key, part = backend.get_key_for_group(group, ".j"), backend.encode([1, "a", "SUCCESS", "apples"])
    backend.client.zadd(key, {part: 0}) if backend._chord_zset else backend.client.rpush(key, part)
    end(group, "a", 0, "apples", redelivered=True)
    assert sent == [], sent
    end(group, "b", 1, "pears")
    assert sent == [["apples", "pears"]], sent
"""
APP = """
    from chard_worker import encryption

    app.conf.task_acks_late = True
    encryption.setup(app, FOLDER + "/keys")

    @app.task(name="examples.echo")
    def echo(value):
        return value

    @app.task(name="load")
    def load(crates):
        note("load", crates)

    @signals.task_postrun.connect
    def ended(args, **_):
        note("ended", *args)
"""


def run(python, *arguments, cwd=None):
    environment = {**clean_environment(), "PYTHONPATH": str(ROOT / "python")}
    done = subprocess.run([python, *arguments], cwd=cwd, env=environment, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("is_ordered", [True, False], ids=["ordered", "unordered"])
@pytest.mark.parametrize("python", [OLDEST, sys.executable], ids=["oldest", "newest"])
def test_the_backend_counts_each_part_once(python, is_ordered, backend_url, chard, tmp_path):
    chard("encryption", "add-key", "--key-file", "keys")
    earlier = ["earlier release"] if python == OLDEST else []
    run(python, "-c", BACKEND, backend_url, str(tmp_path / "keys"), str(is_ordered), *earlier)


def test_a_part_that_python_and_swift_both_run_counts_once(proj, worker, chard, redis):
    chard("encryption", "add-key", "--key-file", "keys")
    prefix = f"{uuid.uuid4().hex}_"
    proj.write(APP, result_backend_transport_options={"global_keyprefix": prefix})
    top = {"encryption": {"key_file": str(proj.folder / "keys")}, "result_backend": {"key_prefix": prefix}}
    proj.start("-P", "solo", wait=False, CHARD_PYTHON=OLDEST, PYTHONPATH=str(ROOT / "python"))
    worker("swift", broker=proj.broker, top=top, wait=False)
    send = "import celery, proj; celery.chord(proj.echo.s(x).set(queue='parts') for x in 'abc')(proj.load.s())"
    run(OLDEST, "-c", send, cwd=proj.folder)
    parts = [proj.bare.take("parts") for _ in range(3)]
    for queue in "celery", "swift":
        eventually(lambda queue=queue: proj.bare.consumers(queue), 60, what=f"a consumer of {queue}")

    def end_in_python(index):
        count = len(proj.notes("ended"))
        proj.bare.publish("celery", parts[index][1], properties=parts[index][0])
        proj.noted("ended", count + 1)

    def end_in_swift(index):
        result = f"{prefix}celery-task-meta-{parts[index][0].headers['id']}"
        redis.delete(result)
        proj.bare.publish("swift", parts[index][1], properties=parts[index][0])
        eventually(lambda: json.loads(redis.get(result) or "{}").get("status") == "SUCCESS", what="the Swift run")

    end_in_python(0)
    end_in_python(0)
    end_in_swift(0)
    end_in_swift(1)
    end_in_python(1)
    end_in_python(2)
    assert proj.noted("load") == [[["a", "b", "c"]]]
