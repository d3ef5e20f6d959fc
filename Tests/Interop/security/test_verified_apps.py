"""An app's `amqps://` and `rediss://` servers are verified without a setting, by the worker and in tasks."""

import ssl
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from support import tls_listener
from support.authority import Authority
from support.proxy import FaultProxy
from support.python_apps import PythonApp
from support.tls_listener import Listener

pytestmark = pytest.mark.chard

Front = Callable[[str, str], str]
#: The tests' certificates name the first address only.
NAMED = "127.0.0.1"
UNNAMED = "127.0.0.2"
TASKS = """
@app.task(name="outer")
def outer():
    return add.delay(1, 2).id

@app.task(name="connect")
def connect(url):
    try:
        with app.connection_for_write(url) as connection:
            connection.connect()
    except Exception as error:
        return str(error)
"""


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    return Authority(tmp_path)


@pytest.fixture
def front(authority: Authority) -> Iterator[Front]:
    """front(url, host) -> the URL of the same server behind TLS at that loopback address."""
    tls = tls_listener.context(authority.issue(), authority.file)
    tls.verify_mode = ssl.CERT_NONE
    with ExitStack() as stack:

        def secure(url: str, host: str) -> str:
            parts = urlsplit(url)
            listener = stack.enter_context(closing(Listener(tls, host, forward=parts.port)))
            return url.replace("://", "s://").replace(f"{parts.hostname}:{parts.port}", listener.address)

        yield secure


def use(proj: PythonApp, **settings: object) -> None:
    """Writes the app with settings that the test's own client does not get."""
    proj.write(TASKS + f"\napp.conf.update({settings!r})\n")


def expect_rejection(proj: PythonApp, *words: str, **variables: str) -> None:
    for command in "worker", "check":
        done = proj.run(command, **variables)
        output = " ".join((done.stdout + done.stderr).split())
        assert done.returncode != 0 and all(word in output for word in words), output


@pytest.mark.both_brokers
def test_a_broker_is_verified_unless_the_user_opts_out(proj: PythonApp, front: Front, authority: Authority) -> None:
    is_redis = proj.broker.startswith("redis")
    named = front(proj.broker, NAMED)
    unnamed = front(proj.broker, UNNAMED)
    use(proj, broker_url=named)
    expect_rejection(proj, "is not trusted", "tls.ca", "ssl_cert_reqs=none" if is_redis else "broker.tls.verify")

    # The system's CAs, so that no TLS setting is involved.
    trusting = {"SSL_CERT_FILE": authority.file}
    use(proj, broker_url=unnamed)
    expect_rejection(proj, f"is not valid for {UNNAMED}", "CHARD_BROKER_TLS_VERIFY_HOSTNAME", **trusting)

    use(proj, broker_url=named)
    worker = proj.start("-c", "1", **trusting)
    assert proj.client.AsyncResult(proj.call("outer")).get(timeout=60) == 3
    assert "mismatch" in proj.call("connect", unnamed)
    worker.stop()

    use(proj, broker_url=unnamed + "?ssl_cert_reqs=none" * is_redis)
    worker = proj.start("-c", "1", **({} if is_redis else {"CHARD_BROKER_TLS_VERIFY": "false"}))
    assert proj.client.AsyncResult(proj.call("outer")).get(timeout=60) == 3
    worker.stop()


def test_an_unverified_result_backend_ends_the_startup(proj: PythonApp, front: Front) -> None:
    use(proj, result_backend=front(proj.backend, NAMED) + "?ssl_cert_reqs=required")
    expect_rejection(proj, "result backend", "is not trusted", "ssl_ca_certs", "ssl_cert_reqs=none")


def test_a_worker_waits_for_its_broker_but_not_for_a_trusted_certificate(
    proj: PythonApp, front: Front, proxy: Callable[[str], FaultProxy]
) -> None:
    link = proxy(front(proj.broker, NAMED))
    link.refuse()
    use(proj, broker_url=link.url)
    worker = proj.start("-c", "1", wait=False)
    worker.wait_for_log("retrying", 60)
    link.up()
    assert worker.wait(60) != 0 and "is not trusted" in worker.log()
