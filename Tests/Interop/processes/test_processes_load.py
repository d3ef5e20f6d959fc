"""Benchmarks/processes_load.py in small: workers are killed, servers restarted, and the ledger is right."""
import os
import shlex
import subprocess
import sys
from pathlib import Path

import pytest
from conftest import CHARD, clean_environment
from support.services import ROOT

sys.path.append(str(ROOT / "Benchmarks"))
from process_ledger import STEPS, check  # noqa: E402

pytestmark = pytest.mark.chard


@pytest.mark.faults
@pytest.mark.limit(600)
def test_the_ledger_is_right_after_all(services: object, alone: None) -> None:
    worker = os.environ.get("CHARD_WORKER") or str(Path(CHARD).with_name("example-worker"))
    words = ["--count", "60", "--wait", "3", "--calm", "1", "--trouble", "3", "--between", "0.7", "--patience", "240"]
    servers = {"CELERY_BROKER_URL": services.broker, "CELERY_RESULT_BACKEND": services.backend,
               "CHARD_TEST_POSTGRES_1": services.store("postgres1"),
               "CHARD_TEST_SERVICES": shlex.join(services.command)}
    done = subprocess.run([sys.executable, ROOT / "Benchmarks" / "processes_load.py", *words], check=False, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          env={**clean_environment(), **servers, "CHARD": CHARD, "CHARD_WORKER": worker})
    assert done.returncode == 0, done.stdout[-4000:]


@pytest.mark.parametrize(("lines", "fails", "wrong"), [
    (STEPS, False, {}),
    ([*STEPS, "s1"], False, {"steps twice": 1}),
    (STEPS[1:], False, {"steps missing": 1}),
    ([*STEPS[:4], "undo-s3", "undo-s2", "undo-s1", "undo-s0"], True, {}),
    ([*STEPS[:4], "undo-s3", "undo-s2", "undo-s1"], True, {"not undone": 1}),
    ([*STEPS[:4], "undo-s2", "undo-s3", "undo-s1", "undo-s0"], True, {"undone in another order": 1}),
])
def test_a_wrong_ledger_is_seen(tmp_path: Path, lines: list[str], fails: bool, wrong: dict[str, int]) -> None:
    (tmp_path / "p").write_text("".join(f"{line} task\n" for line in lines))
    found = check(tmp_path, {"p": fails}, {"p": "failed" if fails else "completed"})
    assert {what: count for what, count in found.items() if count} == wrong
