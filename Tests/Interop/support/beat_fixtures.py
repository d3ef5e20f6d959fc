"""The fixture of the tests that start beats. They import it."""
from collections.abc import Iterator
from pathlib import Path

import pytest
from conftest import CHARD, clean_environment
from redis import Redis

from .beats import Beats
from .broker import Bare


@pytest.fixture
def beats(request: pytest.FixtureRequest, tmp_path: Path, queue: str, bare: Bare, redis: Redis, broker_url: str,
          backend_url: str) -> Iterator[Beats]:
    made = Beats(CHARD, tmp_path, queue, bare, redis, broker_url, backend_url, clean_environment())
    request.node.workers = made.all
    bare.declare(queue)
    yield made
    made.end()
