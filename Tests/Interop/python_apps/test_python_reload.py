"""`worker --reload`."""

import os

import pytest
from support.python_apps import WAIT
from support.waiting import eventually

pytestmark = [pytest.mark.chard, pytest.mark.any_broker]

APP = """
import prices

@app.task(name="price")
def price(waits=False):
    if waits:
        note("waits")
        gate()
    return prices.PRICE
"""


def save(path, text):
    """As editors do. The time stays the same, as it does for Python's bytecode cache within one second."""
    draft = path.with_suffix(".tmp")
    draft.write_text(text)
    os.utime(draft, (1e9, 1e9))
    draft.rename(path)


def test_saving_reloads_and_errors_wait_for_the_next_save(proj):
    prices = proj.folder / "prices.py"
    save(prices, "PRICE = (")
    worker = proj.write(APP).start("-c", "2", "--reload", wait=False, PYTHONDONTWRITEBYTECODE="")
    worker.wait_for_log("waiting for a change")
    assert "SyntaxError" in worker.log()
    save(prices, "PRICE = 1")
    running = proj.send("price", True)
    proj.noted("waits")

    save(prices, "PRICE = [")
    worker.wait_for_log("keeps running the old code. Fix the error and save the file")
    assert proj.call("price") == 1
    save(prices, "PRICE = 2")
    during = [proj.send("price") for _ in range(20)]
    worker.wait_for_log("reloaded the app")
    assert proj.call("price") == 2 and worker.log().count("prices.py changed") == 3

    (proj.folder / "mail.py").write_text("from proj import app\n@app.task(name='mail')\ndef mail(): return 'sent'")
    proj.write(APP + "import mail")
    worker.wait_for_log("restarting when the running tasks have finished")
    proj.open()
    assert running.get(timeout=WAIT) == 1
    assert {result.get(timeout=WAIT) for result in during} <= {1, 2}
    eventually(lambda: worker.log().count(" ready.") > 1, what="the restart")
    assert proj.call("mail") == "sent"
    worker.stop()


@pytest.mark.parametrize("importer", ["import prices", "app.conf.imports = ['prices']"])
def test_a_thread_of_a_failed_import_does_not_block_the_next_save(proj, importer):
    prices = proj.folder / "prices.py"
    save(prices, "")
    worker = proj.write(importer).start("-c", "1", "--reload")
    save(prices, "import threading\nthreading.Timer(3600, print).start()\nraise ValueError('unfinished')")
    worker.wait_for_log("keeps running the old code")
    assert "ValueError: unfinished" in worker.log()
    save(prices, "PRICE = 2")
    worker.wait_for_log("reloaded the app")


def test_an_app_that_listens_on_a_socket_is_restarted(proj):
    prices = proj.folder / "prices.py"
    save(prices, "PRICE = 1")
    listener = "import socket\nserver = socket.create_server('\\0' + FOLDER[-100:], family=socket.AF_UNIX)"
    worker = proj.write(APP + listener).start("-c", "1", "--reload")
    save(prices, "PRICE = 20")
    worker.wait_for_log(" ready.", count=2)
    assert proj.call("price") == 20
