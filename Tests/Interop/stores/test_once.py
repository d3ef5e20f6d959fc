"""Steps that take effect once (`TaskContext.once`), while workers die."""
from collections.abc import Callable
from pathlib import Path

import pytest
from celery import Celery
from conftest import Workers
from support.waiting import eventually

pytestmark = pytest.mark.chard


def test_tasks_that_name_one_step_get_one_answer(
        worker: Workers, queue: str, make_app: Callable[[str], Celery], tmp_path: Path) -> None:
    worker(queue)
    worker(queue)
    app = make_app(queue)
    file = tmp_path / "charged"
    sent = [app.send_task("examples.charge", (str(file), "order-1", 0.3)) for _ in range(12)]
    answers = {one.get(timeout=30) for one in sent}
    assert len(answers) == 1 and file.read_text() == f"order-1 {answers.pop()}\n"


def test_a_worker_dies_in_the_middle_of_a_payment(
        worker: Workers, queue: str, make_app: Callable[[str], Celery], tmp_path: Path) -> None:
    first = worker(queue)
    app = make_app(queue)
    file = tmp_path / "charged"
    sent = app.send_task("examples.charge", (str(file), "order-1", 3600))
    # The file exists a moment before its line is written.
    eventually(lambda: file.exists() and file.read_text().endswith("\n"), 30, what="the payment")
    first.kill()
    worker(queue)
    assert sent.get(timeout=60) == sent.id
    assert file.read_text() == f"order-1 {sent.id}\n", "charged once"
