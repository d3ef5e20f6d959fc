"""What a task is charged with, and the fingerprint of an app's code."""

import importlib
import mmap
import struct
import subprocess
import sys
import threading
import time

import pytest
from celery import Celery
from chard_worker._child import usage
from chard_worker._launcher import code_version
from chard_worker._settings import Unsupported

MIB = 1 << 20


def touched(size):
    block = mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE)
    block[:: mmap.PAGESIZE] = b"x" * (size // mmap.PAGESIZE)
    return block


def burn(seconds):
    end = time.thread_time() + seconds
    while time.thread_time() < end:
        pass


def measure(meter, work, result_size=0):
    meter.start(0)
    work()
    return [one for (one,) in struct.iter_unpack(">q", meter.stop(result_size))]


def test_each_task_has_its_own_growth_and_peak():
    meter = usage.ProcessMeter()
    kept = []
    _, memory, growth, peak = measure(meter, lambda: touched(40 * MIB).close())
    assert abs(growth) < MIB and peak - memory > 35 * MIB
    _, memory, growth, peak = measure(meter, lambda: kept.append(touched(5 * MIB)))
    assert abs(growth - 5 * MIB) < MIB and 0 <= peak - memory < 2 * MIB
    assert abs(measure(meter, lambda: None)[2]) < MIB
    assert measure(meter, lambda: kept.append(touched(5 * MIB)), result_size=5 * MIB)[2] < MIB


def test_a_peak_that_cannot_be_reset_is_unknown_for_later_tasks(monkeypatch):
    def denied(*args, **kwargs):
        raise PermissionError

    monkeypatch.setattr(usage, "open", denied, raising=False)
    meter = usage.ProcessMeter()
    measure(meter, lambda: touched(40 * MIB).close())
    _, memory, _, peak = measure(meter, lambda: None)
    assert memory > 0 and peak == 0


def test_cpu_time_includes_subprocesses_but_not_the_time_between_tasks():
    meter = usage.ProcessMeter()
    program = "import time\nwhile time.process_time() < 0.05: pass"
    assert measure(meter, lambda: subprocess.run([sys.executable, "-Sc", program], check=True))[0] >= 45_000
    burn(0.05)
    kept = touched(5 * MIB)
    microseconds, _, growth, _ = measure(meter, lambda: time.sleep(0.05))
    assert microseconds < 25_000 and growth < MIB and kept


def test_a_thread_is_not_charged_for_other_threads():
    other = threading.Thread(target=burn, args=[0.1])
    (microseconds,) = measure(usage.ThreadMeter(), lambda: (other.start(), burn(0.02), other.join()))
    assert 20_000 <= microseconds < 80_000


def app_in(folder, body):
    folder.mkdir()
    source = f"from celery import Celery\napp = Celery()\n@app.task(shared=False)\ndef work(): return {body}\n"
    (folder / "shop.py").write_text(source)
    sys.path.insert(0, str(folder))
    sys.modules.pop("shop", None)
    return importlib.import_module("shop").app


def test_the_fingerprint_depends_only_on_the_code(tmp_path):
    first, copy, changed = (
        code_version.fingerprint(app_in(tmp_path / name, body)) for name, body in [("a", 1), ("b", 1), ("c", 2)]
    )
    assert first == copy != changed and len(first) == 8


def test_the_version_setting_is_text():
    app = Celery()
    app.conf.chard_app_version = 42
    assert code_version.describe(app)["version"] == "42"
    app.conf.chard_app_version = 1.10
    with pytest.raises(Unsupported, match="chard_app_version must be a string"):
        code_version.describe(app)
