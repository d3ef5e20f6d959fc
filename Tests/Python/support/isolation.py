"""A pytest plugin that runs each test in a forked process, without a network.

`chard_worker` patches Celery, kombu and py-amqp, installs signal handlers and starts threads, and undoes none of it.
"""

import atexit
import gc
import os
import pickle
import signal
import socket
import sys
import traceback

import pytest
from _pytest.runner import runtestprotocol

TIME_LIMIT = 60


class NetworkUsed(BaseException):
    """Not an `Exception`, which the code under test may catch."""


def pytest_collection_finish(session):
    # Each child would otherwise make a folder of its own, and delete those of the others.
    session.config._tmp_path_factory.getbasetemp()
    gc.freeze()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item):
    item.ihook.pytest_runtest_logstart(nodeid=item.nodeid, location=item.location)
    for report in _run_forked(item):
        item.ihook.pytest_runtest_logreport(report=report)
    item.ihook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)
    return True


def _run_forked(item):
    hook = item.config.hook
    config = item.config
    # A file, because a process that the test has forked could keep a pipe open.
    with open(os.memfd_create("reports"), "w+b") as file:
        if not (pid := os.fork()):
            try:
                # `exit_process` would run pytest's handler, which deletes the temporary folders of earlier runs.
                atexit._clear()
                signal.signal(signal.SIGALRM, _time_out)
                signal.alarm(TIME_LIMIT)
                sys.addaudithook(_deny_network)
                reports = runtestprotocol(item, log=False)
                pickle.dump([hook.pytest_report_to_serializable(config=config, report=one) for one in reports], file)
                file.flush()
            except BaseException:
                traceback.print_exc()
            finally:
                os._exit(0)
        status = _wait(pid)
        file.seek(0)
        if data := file.read():
            return [hook.pytest_report_from_serializable(config=config, data=one) for one in pickle.loads(data)]
    text = f"the test's process ended with status {status} before it had a result"
    return [pytest.TestReport(item.nodeid, item.location, {}, "failed", text, "call")]


def _wait(pid):
    """Kills a test that has caught its timeout, or whose interpreter is stuck."""
    signal.signal(signal.SIGALRM, lambda *_: os.kill(pid, signal.SIGKILL))
    signal.alarm(TIME_LIMIT + 10)
    try:
        return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    finally:
        signal.alarm(0)


def _time_out(*_):
    pytest.fail(f"the test ran for more than {TIME_LIMIT} s")


def _deny_network(event, arguments):
    if event == "socket.getaddrinfo" or event == "socket.connect" and arguments[0].family != socket.AF_UNIX:
        raise NetworkUsed(f"a unit test must not use the network: {event}{arguments}")
