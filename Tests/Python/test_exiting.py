"""How a process that has imported the app for a command ends."""

import os
import subprocess
import sys

import pytest

THREADS = {
    "none": "",
    "endless": "threading.Thread(target=threading.Event().wait).start()",
    "executor": "ThreadPoolExecutor(1).submit(threading.Event().wait)",
    "timer": "def again(): threading.Timer(0.01, again).start()\nagain()",
    "stopped by a handler": "thread.start(); atexit.register(lambda: (stop.set(), thread.join()))",
}
PROGRAM = """
import atexit, threading, time
from concurrent.futures import ThreadPoolExecutor
from chard_worker._protocol.exiting import exit_program

stop = threading.Event()
thread = threading.Thread(target=stop.wait)
atexit.register(lambda: (print("begun"), time.sleep(0.2), print("ended")))
{}
exit_program(3, seconds=0.1)
"""


@pytest.mark.parametrize("threads", THREADS)
def test_exit_handlers_run_once_whatever_the_threads_do(threads):
    command = [sys.executable, "-c", PROGRAM.format(THREADS[threads])]
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=30)
    assert (done.returncode, done.stdout) == (3, "begun\nended\n"), done.stderr
