"""What happens while the tasks wait at the gate. Each accident opens the gate when their ends matter most."""

import os
import re
import signal


def nothing(site):
    site.open("gate")


def kill_children(site):
    pids = {one.start.pid for one in site.running() if one.start.worker == "first"}
    for pid in pids:
        try:
            os.kill(pid, signal.SIGKILL)
        except ProcessLookupError:
            pass  # A time limit was faster.
    site.wait(lambda: not pids & {one.start.pid for one in site.running()}, "the children to die")
    site.open("gate")


def kill_worker(site):
    site.first.kill()
    site.wait(lambda: all(one.start.worker != "first" for one in site.running()), "the worker's processes to die")
    site.open("gate")
    site.note("recovered")
    _replace_worker(site)


def hang_up(site):
    site.first.signal(signal.SIGHUP)
    site.first.wait_for_log(re.compile("reloaded the app|Warm shutdown"), site.WAIT)
    site.open("gate")
    if site.run.pool != "prefork":
        site.wait(lambda: site.first.log().count(" ready.") == 2, "the worker to restart")


def shut_down(site):
    site.first.signal(signal.SIGTERM)
    site.first.wait_for_log("Warm shutdown", site.WAIT)
    site.open("gate")
    site.wait(lambda: not site.first.running, "the worker to exit")
    site.first.stop()
    _replace_worker(site)


def outage(site):
    """The tasks end while the server is unavailable, as far as they can without it."""
    server = site.accident.server
    with site.without(server):
        held = {one.start.run for one in site.running() if one.line("gate")}
        site.open("gate")

        def is_far_enough(one):
            return one.line("leaving") and server in site.case_of(one).waits_for

        site.wait(
            lambda: all(is_far_enough(one) for one in site.running() if one.start.run in held), "the tasks to end"
        )


def pressure(site):
    """The tasks that send nothing must finish while the server is full, because only that can drain it."""
    with site.under_pressure(site.accident.pressure):
        site.open("gate")
        site.wait_for_tasks_that_send_nothing()
        site.note("recovered")


def _replace_worker(site):
    if site.run.neighbour != "beside-chard":
        site.start_worker("second").wait_ready(site.WAIT)
