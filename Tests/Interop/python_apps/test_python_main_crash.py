"""Outside the prefork pool, a crash requeues tasks with `acks_late` as under Celery, but not for ever."""

import pytest
from support.python_apps import ended

pytestmark = pytest.mark.chard


def test_a_task_that_keeps_killing_the_main_process_is_dead_lettered(proj):
    proj.write("""
        @app.task(name="poison", acks_late=True, chard={"max_deliveries": 2})
        def poison():
            note("started")
            os.kill(os.getpid(), signal.SIGKILL)
    """)
    proj.start("-P", "threads", "-c", "1")
    result = proj.send("poison")
    assert ended(result).state == "FAILURE"
    assert proj.bare.take("celery.dead")[0].correlation_id == result.id
    assert len(proj.notes("started")) == 2
    assert proj.call("add", 1, 2) == 3
