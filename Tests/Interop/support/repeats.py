"""A pytest plugin that runs a test once more if only Celery has failed in it.

pytest-rerunfailures would also discard a failure of Chard in the first attempt's teardown.
"""

import contextlib

import pytest
from _pytest.runner import runtestprotocol

REASON = pytest.StashKey[str]()


class CeleryFailure(AssertionError):
    """A failure of Celery's own worker or sender, which says nothing about Chard."""


@contextlib.contextmanager
def blamed_on_celery(condition=True):
    """Around steps in which no part of Chard is involved."""
    try:
        yield
    except Exception as error:
        if not condition or isinstance(error, CeleryFailure):
            raise
        raise CeleryFailure(f"Celery failed: {error}") from error


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item, call):
    report = yield
    report.is_celery_failure = bool(call.excinfo and call.excinfo.errisinstance(CeleryFailure))
    if report.is_celery_failure:
        item.stash[REASON] = str(call.excinfo.value).partition("\n")[0]
    return report


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item, nextitem):
    item.ihook.pytest_runtest_logstart(nodeid=item.nodeid, location=item.location)
    reports = runtestprotocol(item, log=False, nextitem=nextitem)
    failures = [report for report in reports if report.failed]
    if failures and all(report.is_celery_failure for report in failures):
        item.user_properties[:] = [("repeated", item.stash[REASON])]
        reports = runtestprotocol(item, log=False, nextitem=nextitem)
    for report in reports:
        item.ihook.pytest_runtest_logreport(report=report)
    item.ihook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)
    return True
