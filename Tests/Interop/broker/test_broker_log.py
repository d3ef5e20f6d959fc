"""RabbitMQ logs an error for each look at a missing queue or exchange."""
import re
from pathlib import Path

import pytest
from conftest import Workers
from support.broker import Bare
from support.management import Management
from support.waiting import eventually

pytestmark = pytest.mark.chard


def test_a_first_worker_looks_for_no_missing_delay_queues_one_by_one(
        worker: Workers, queue: str, vhost: str, management: Management) -> None:
    name = vhost.rsplit("/", 1)[1]
    management.mark_as_used(name, False)
    worker({queue: {"replication": "quorum", "routes": ["examples.*"]}}, broker=vhost)
    eventually(lambda: management.call("GET", f"/exchanges/{name}/chard.delay.level"), 60, what="the end of the search")
    # The broker writes its log in order.
    bare = Bare(vhost)
    bare.ready("last")
    bare.close()
    log = Path(management.call("GET", "/nodes")[0]["log_files"][0])

    def missing() -> list[str]:
        found = re.findall(rf"no (?:queue|exchange) '([^']*)' in vhost '{name}'", log.read_text(errors="replace"))
        return found if "last" in found else []

    levels = [one for one in eventually(missing, 60, what="the broker's log") if re.search(r"delay.*\d", one)]
    assert [one for one in levels if queue not in one] == ["chard.delay.level.20"]
