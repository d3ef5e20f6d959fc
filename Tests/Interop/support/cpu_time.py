"""A pytest plugin that adds each test's CPU time to its JUnit report, for scripts/count_tests.py.

It counts this process and the descendants that have been waited for. So it leaves out the shared servers, and charges
a module's worker to the module's last test.
"""

import os

import pytest

BEGAN = pytest.StashKey[float]()


def seconds():
    times = os.times()
    return times.user + times.system + times.children_user + times.children_system


def pytest_runtest_setup(item):
    item.stash[BEGAN] = seconds()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_makereport(item, call):
    if call.when == "teardown" and BEGAN in item.stash:
        item.user_properties.append(("cpu", f"{seconds() - item.stash[BEGAN]:.2f}"))
