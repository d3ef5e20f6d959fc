"""Results in a Redis that requires TLS and client certificates. Chard and Celery use the same URL."""
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from celery import Celery, chord
from conftest import Command
from support import redis_tls
from support.process import WorkerProcess
from support.proxy import FaultProxy
from support.redis_fixtures import client  # noqa: F401 a fixture
from support.redis_tls import PASSWORD, Files
from support.services import Services

pytestmark = pytest.mark.chard
WAIT = 60

Start = Callable[..., WorkerProcess]
Call = Callable[..., Any]


@pytest.fixture(scope="module")
def files(tmp_path_factory: pytest.TempPathFactory) -> Files:
    return Files(tmp_path_factory.mktemp("tls") / "certificates")


@pytest.fixture(scope="module")
def port(files: Files, tmp_path_factory: pytest.TempPathFactory) -> Iterator[int]:
    with redis_tls.server(files, tmp_path_factory.mktemp("redis")) as port:
        yield port


@pytest.fixture
def url(files: Files, port: int) -> str:
    return f"rediss://default:{PASSWORD}@localhost:{port}/0?{files.query()}"


def test_results_for_pythons_celery(worker: Start, queue: str, make_app: Callable[..., Celery], url: str) -> None:
    """Including a result of 10 MB, and those of a chord's parts."""
    worker(queue, backend=url)
    app = make_app(queue, backend=url)
    assert app.send_task("examples.add", (1, 2)).get(timeout=WAIT) == 3
    text = "0123456789" * 1_000_000
    assert app.send_task("examples.echo", (text,)).get(timeout=WAIT) == text
    parts = [app.signature("examples.add", (number, number), queue=queue) for number in range(5)]
    end = app.signature("examples.echo", queue=queue)
    assert chord(parts, end, app=app).apply_async().get(timeout=WAIT) == [0, 2, 4, 6, 8]


def test_a_connection_is_cut_and_comes_back(
    worker: Start, queue: str, make_app: Callable[..., Celery], proxy: Callable[[str], FaultProxy], url: str,
) -> None:
    between = proxy(url)
    worker(queue, backend=between.url)
    app = make_app(queue, backend=url)
    for number in range(3):
        assert app.send_task("examples.add", (number, 1)).get(timeout=WAIT) == number + 1
        between.cut()


@pytest.mark.parametrize("kind", ["sentinel", "cluster"])
def test_several_servers(
    worker: Start, queue: str, files: Files, tmp_path: Path, client: Call, kind: str,  # noqa: F811
) -> None:
    with getattr(redis_tls, kind)(files, tmp_path) as url:
        worker(queue, backend=url)
        assert [client(url, "examples.add", number, 1) for number in range(5)] == [1, 2, 3, 4, 5]


@pytest.mark.parametrize("change, reason", [
    ({"ssl_ca_certs": ""}, "set ssl_ca_certs to the CA that signed it"),
    ({"ssl_certfile": "", "ssl_keyfile": ""}, "check the client certificate (ssl_certfile and ssl_keyfile)"),
])
def test_a_check_says_what_is_wrong(
    services: Services, tmp_path: Path, files: Files, port: int, change: dict[str, str], reason: str,
) -> None:
    url = f"rediss://:{PASSWORD}@localhost:{port}/0?{files.query(**change)}"
    out, error = Command(services.broker, url, tmp_path)("check", status=1)
    assert reason in out + error
    assert PASSWORD not in out + error
