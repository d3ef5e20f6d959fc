"""Retakes docs/monitor.png: the monitor's Overview while three workers run a small shop's tasks.

    scripts/install tests; eval "$(scripts/services dev up)"
    .run/flower-venv/bin/python scripts/screenshot.py

It takes five minutes. This file is also the workers' Celery app.

With --large FOLDER, it runs scripts/large_app.py instead, and saves its pages at desktop and phone size in FOLDER.
With --stay, the monitor and the workers then run until you press Ctrl-C.
"""

import argparse
import contextlib
import math
import os
import random
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import large_app
from celery import Celery

ROOT = Path(__file__).resolve().parent.parent
WORKERS = {"orders@app-1": "orders,mail", "orders@app-2": "orders,mail", "reports@batch-1": "reports"}
CHROMIUM = "/usr/bin/chromium-headless-shell"
SIZES = {"desktop": (1280, 800), "phone": (390, 844)}

app = Celery("shop", broker=os.environ["CHARD_TEST_BROKER_URL"], backend=os.environ["CHARD_TEST_REDIS_URL"])
app.conf.task_routes = {f"{queue}.*": {"queue": queue} for queue in ("orders", "mail", "reports")}
app.conf.task_ignore_result = True


def work(seconds: float) -> None:
    time.sleep(seconds * random.lognormvariate(0, 0.4))


@app.task(name="orders.charge", autoretry_for=(TimeoutError,), default_retry_delay=1)
def charge(order: int) -> None:
    work(0.2)
    if random.random() < 0.05:
        raise TimeoutError("the payment provider did not respond")


@app.task(name="mail.send_receipt")
def send_receipt(order: int) -> None:
    work(0.1)
    if random.random() < 0.005:
        raise ValueError("the recipient's address is invalid")


@app.task(name="reports.build_invoice")
def build_invoice(order: int) -> None:
    work(1)


def send_tasks(minutes: float) -> None:
    """Orders arrive in slow waves. A batch of invoices queues up every few minutes."""
    started = time.monotonic()
    order = 0
    batches = 0
    while (elapsed := time.monotonic() - started) < minutes * 60:
        order += 1
        charge.delay(order)
        send_receipt.delay(order)
        if elapsed > 150 + 330 * batches:
            batches += 1
            for number in range(200):
                build_invoice.delay(number)
        time.sleep(random.expovariate(4 + 1.5 * math.sin(elapsed / 80)))


@contextlib.contextmanager
def running(chard: Path, folder: Path, module: str, name: str, *words: str) -> Iterator[Path]:
    """Runs `chard -A MODULE WORDS`, and yields the path of its log."""
    environment = os.environ | {
        "PYTHONPATH": str(ROOT / "scripts"),
        "PYTHONDONTWRITEBYTECODE": "1",
        "CHARD_MANAGEMENT_URL": os.environ["CHARD_TEST_MANAGEMENT_URL"],
        "CHARD_MONITOR_HISTORY": str(folder / "history.sqlite"),
    }
    log = folder / f"{name}.log"
    with log.open("w") as file:
        command = [chard, "--python", sys.executable, "-A", module, *words]
        process = subprocess.Popen(command, cwd=folder, env=environment, stdout=file, stderr=file)
    try:
        yield log
    finally:
        process.terminate()
        process.wait()


def wait_for(log: Path, pattern: str) -> str:
    deadline = time.monotonic() + 60
    while not (found := re.search(pattern, log.read_text())):
        if time.monotonic() > deadline:
            sys.exit(f"error: {log.stem} did not start:\n{log.read_text()}")
        time.sleep(0.2)
    return found[0]


def photograph(url: str, output: Path) -> None:
    from playwright.sync_api import sync_playwright  # the workers do not need it

    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=CHROMIUM)
        page = browser.new_page(viewport={"width": 1280, "height": 668}, reduced_motion="reduce", timezone_id="UTC")
        page.goto(url)
        page.get_by_role("link", name="15m", exact=True).click()
        page.wait_for_timeout(2000)
        page.screenshot(path=output, clip={"x": 0, "y": 0, "width": 1280, "height": 602})
        browser.close()


def photograph_pages(url: str, pages: dict[str, str], folder: Path) -> None:
    from playwright.sync_api import sync_playwright

    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=CHROMIUM)
        for size, (width, height) in SIZES.items():
            page = browser.new_page(viewport={"width": width, "height": height}, reduced_motion="reduce")
            for name, path in pages.items():
                page.goto(url.rstrip("/") + path)
                page.wait_for_function("() => window.Chart || !document.querySelector('canvas')")
                page.screenshot(path=folder / f"{name}-{size}.png", full_page=True)
            page.close()
        browser.close()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--chard", type=Path, default=os.environ.get("CHARD", ROOT / ".build" / "debug" / "chard"))
    parser.add_argument("--minutes", type=float, default=5)
    parser.add_argument("--output", type=Path, default=ROOT / "docs" / "monitor.png")
    parser.add_argument("--large", type=Path, metavar="FOLDER")
    parser.add_argument("--stay", action="store_true")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if options.large:
        module = "large_app"
        workers = {name: large_app.worker_words(name) for name in large_app.WORKERS}
    else:
        module = "screenshot"
        workers = {name: ["worker", "-n", name, "-Q", WORKERS[name], "-c2", "-E", "-lINFO"] for name in WORKERS}
    with contextlib.ExitStack() as stack:
        where = options.chard.absolute(), Path(stack.enter_context(tempfile.TemporaryDirectory())), module
        for name, words in workers.items():
            log = stack.enter_context(running(*where, name, *words))
            wait_for(log, r" ready\.")
        # A build that runs meanwhile would raise this alert.
        alerts = "alerts: {rules: {worker-cpu: {enabled: false}}}"
        sending = "access: {unauthenticated_api: true}"
        (where[1] / "monitor.yaml").write_text(f"monitor: {{port: 0, {alerts}, {sending}}}")
        log = stack.enter_context(running(*where, "monitor", "monitor", "--config", "monitor.yaml"))
        url = wait_for(log, r"(?<=The monitor is at )\S+")
        print(f"The monitor is at {url}", flush=True)
        if options.large:
            time.sleep(3)  # the monitor misses events until it has connected
            pages = large_app.send_tasks()
            time.sleep(15)  # the broker reports the queues' depths late
            photograph_pages(url, pages, options.large)
        else:
            send_tasks(options.minutes)
            photograph(url, options.output)
        if options.stay:
            print("Press Ctrl-C to stop.", flush=True)
            with contextlib.suppress(KeyboardInterrupt):
                signal.pause()


if __name__ == "__main__":
    main()
