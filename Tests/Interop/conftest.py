"""Fixtures of the interop tests. Read support/ for what they give; nothing here sleeps for a fixed time.

Environment: CHARD_WORKER (example-worker), CHARD (chard), CHARD_TEST_WORKER=python runs the same tests against a Python
Celery worker (tests marked `chard` are skipped then). Servers: CHARD_TEST_SERVICES and its companions as
`scripts/services NAME up` prints them; without them the instance CHARD_INSTANCE (default `interop`) is started and
stopped. The processes of pytest-xdist (-n) share its broker, and each beyond the first has an instance for the other servers.
CHARD_TEST_SEED repeats a run of the random faults, CHARD_TEST_SECONDS is the time limit of a test (300).
"""
import gc
import os
import signal
import subprocess
import sys
import threading
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path

# Each lane reads all tests: compiled once, and not beside the sources.
sys.pycache_prefix = str(Path(__file__).resolve().parents[2] / ".run" / "pycache")
sys.dont_write_bytecode = False

import pytest
import redis as redis_client
from celery import Celery

from support import catalogue, cpu_time, repeats, tiers, zstd
from support.browser import Browser
from support.isolation import Isolation
from support.management import Management
from support.monitor import Monitor
from support.pauses import Pauses
from support.private_redis import PrivateRedis
from support.process import WorkerProcess
from support.proxy import FaultProxy
from support.python_apps import PythonApp, forget_results
from support.redis_bare import RedisBare, bare_client
from support.redis_renewal import wake_all
from support.services import ROOT, Services

zstd.register()
for name in ("CELERY_BROKER_URL", "CELERY_RESULT_BACKEND"):      # Celery prefers them to what an app is given
    os.environ.pop(name, None)

HERE = Path(__file__).resolve().parent
KIND = os.environ.get("CHARD_TEST_WORKER", "chard")
BUILD = ROOT / ".build" / os.environ.get("CHARD_BUILD", "debug")
EXAMPLE_WORKER = os.environ.get("CHARD_WORKER", str(BUILD / "example-worker"))
CHARD = os.environ.get("CHARD", str(BUILD / "chard"))
SECONDS = float(os.environ.get("CHARD_TEST_SECONDS", "300"))
ANY_BROKER = os.environ.get("CHARD_TEST_BROKER", "redis")
SERVICES = pytest.StashKey[Services]()
ISOLATION = Isolation()


# --- which tests run, how long, and what is told at the end -----------------------------------------------------------

#: The files that take longest begin, so that the lanes end at about the same time.
LONGEST = ("test_fleet", "test_combinations", "test_monitor_outages", "test_browser_pages", "test_python_lifecycle", "test_differential",
           "test_browser_incidents", "test_python_real_apps", "test_sessions", "test_monitor_broker", "test_processes",
           "test_redis_outages", "test_redis_beside_celery", "test_redis_leases",
           "test_delays", "test_python_tasks", "test_monitor_access", "test_python_operations", "test_monitor_alerts",
           "test_stack_files", "test_bad_input", "test_flow", "test_partitions", "test_troubles", "test_guarantees",
           "test_server_tls", "test_beat", "test_flow_release", "test_events", "test_redis_servers", "test_training",
           "test_monitor_pages_broker", "test_python_features", "test_signing", "test_process_pool", "test_beat_overlap",
           "test_inference", "test_client_tls", "test_daily_life", "test_gateway", "test_python_complaints",
           "test_gateway_tools", "test_consul_leaders", "test_chard_client", "test_python_surprises")


def phase(item: pytest.Item) -> str:
    """When and beside what a test runs; see scripts/test."""
    for mark in ("versions", "combinations", "fleet", "heavy", "load"):
        if item.get_closest_marker(mark):
            return mark
    return "alone" if "alone" in item.fixturenames and broker_of(item) == "rabbitmq" else "lanes"


def broker_of(item: pytest.Item) -> str:
    """"rabbitmq" or "redis". See the markers `any_broker` and `both_brokers` in pytest.ini."""
    if hasattr(item, "callspec") and "broker_kind" in item.callspec.params:
        return item.callspec.params["broker_kind"]
    is_free = item.get_closest_marker("any_broker") and not item.get_closest_marker("on_rabbitmq")
    return ANY_BROKER if is_free else "rabbitmq"


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if metafunc.definition.get_closest_marker("both_brokers"):
        metafunc.parametrize("broker_kind", ["rabbitmq", "redis"])


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--phases", help="run only these, separated by commas: lanes, alone, load, heavy, versions, combinations, fleet")
    parser.addoption("--share", help="N/M: run every M-th file, from the N-th; for machines that share the work")
    parser.addoption("--tier", choices=("quick", "rest"), help="run only the tests that quick.txt lists, or only the others")
    parser.addoption("--pauses", metavar="SEED", help="stop the workers briefly at random")


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(repeats)
    config.pluginmanager.register(cpu_time)
    if seed := config.getoption("pauses", None):
        config.pluginmanager.register(Pauses(seed))
    tiers.is_quick_run = config.getoption("tier", None) == "quick"
    if config.getoption("numprocesses", 0) and not (config.getoption("phases") == "lanes" and "CHARD_TEST_SERVICES" in os.environ):
        raise pytest.UsageError("-n needs --phases lanes and a running broker, because the processes share it: "
                                "use scripts/test interop")


def keep(config: pytest.Config, items: list[pytest.Item], is_wanted: Callable[[pytest.Item], object]) -> None:
    config.hook.pytest_deselected(items=[item for item in items if not is_wanted(item)])
    items[:] = filter(is_wanted, items)


@pytest.hookimpl(tryfirst=True)                           # before -k hides tests that quick.txt lists
def pytest_collection_modifyitems(config, items):
    tier = config.getoption("tier", None)
    if tier or config.getoption("share", None):           # so that a CI without tiers checks quick.txt too
        quick = tiers.quick_ids([item.nodeid for item in items], tiers.entries(tiers.LIST.read_text()))
        if wrong := [item.nodeid for item in items if item.nodeid in quick and phase(item) != "lanes"]:
            raise pytest.UsageError(f"quick.txt may list only tests of the phase `lanes`: remove {', '.join(wrong)}")
    if tier:
        keep(config, items, lambda item: (item.nodeid in quick) == (tier == "quick"))
    if phases := config.getoption("phases", None):
        keep(config, items, lambda item: phase(item) in phases.split(","))
    items.sort(key=lambda item: (LONGEST.index(item.path.stem) if item.path.stem in LONGEST else len(LONGEST), item.path.name))
    if share := config.getoption("share", None):
        number, shares = map(int, share.split("/"))
        files = set([*dict.fromkeys(item.path for item in items)][number - 1::shares])
        keep(config, items, lambda item: item.path in files)
    for item in items:
        if KIND == "python" and "CHARD_TEST_ALL" not in os.environ and item.get_closest_marker("chard"):
            item.add_marker(pytest.mark.skip(reason="only a Chard worker can pass it; CHARD_TEST_WORKER=python"))


def pytest_collection_finish() -> None:
    gc.freeze()                                           # modules and tests stay; no need to look through them again


@pytest.fixture(autouse=True)
def time_limit(request):
    """Ends a test that hangs."""
    marker = request.node.get_closest_marker("limit")
    seconds = marker.args[0] if marker else SECONDS

    def give_up(*_):
        # No TimeoutError: clients would take it for a socket's and go on waiting.
        pytest.fail(f"the test took longer than {seconds:g} s")

    before = signal.signal(signal.SIGALRM, give_up)
    signal.setitimer(signal.ITIMER_REAL, seconds)
    yield
    signal.setitimer(signal.ITIMER_REAL, 0)
    signal.signal(signal.SIGALRM, before)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    report = (yield).get_result()
    if report.when == "call" and report.failed:
        for process in getattr(item, "workers", []):
            report.sections.append((f"log of worker {process.pid}", process.tail(60)))


@pytest.fixture
def tell(request):
    """Lines for the end of the run: counts that are reported rather than judged."""
    return lambda text: request.node.user_properties.append(("fact", text))


def pytest_terminal_summary(terminalreporter):
    for reports in terminalreporter.stats.values():
        for report in reports:
            if getattr(report, "when", "") == "call":
                for kind, fact in report.user_properties:
                    terminalreporter.write_line(f"{kind}: {report.nodeid.split('::')[-1]}: {fact}")
    count = {name: len(terminalreporter.stats.get(name, [])) for name in ("passed", "failed", "error", "skipped")}
    terminalreporter.write_line("interop ({}): {} passed, {} failed, {} skipped".format(
        KIND, count["passed"], count["failed"] + count["error"], count["skipped"]))


# --- servers ----------------------------------------------------------------------------------------------------------

@pytest.fixture(scope="session")
def services(request):
    servers = request.session.stash[SERVICES] = Services(isolation=ISOLATION)
    yield servers
    wake_all()
    servers.close()


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(fixturedef: pytest.FixtureDef) -> Iterator[None]:
    if fixturedef.scope != "module":
        return (yield)
    with ISOLATION.module_fixture(fixturedef.argname):
        return (yield)


@pytest.fixture(scope="module", autouse=True)
def end_of_file(request: pytest.FixtureRequest) -> Iterator[None]:
    yield
    ISOLATION.end_file()
    if SERVICES in request.session.stash:
        request.session.stash[SERVICES].stop_restless()


@pytest.fixture(autouse=True)
def servers_are_back(request):
    with ISOLATION.test(request.fixturenames):
        yield
        if SERVICES in request.session.stash:
            request.session.stash[SERVICES].mend()


@pytest.fixture
def broker_kind(request: pytest.FixtureRequest) -> str:
    return broker_of(request.node)


@pytest.fixture
def alone(request, broker_kind):
    """For tests that stop, block or reconfigure the broker. They run one at a time, on a broker without other tests."""
    if broker_kind == "redis":
        yield
        return
    services = request.getfixturevalue("services")
    services.may_disturb_broker = True
    yield
    services.may_disturb_broker = False


@pytest.fixture
def broker_url(request, broker_kind):
    if broker_kind == "redis":
        return request.getfixturevalue("redis_broker").url
    return request.getfixturevalue("services").broker


@pytest.fixture
def backend_url(request, broker_kind):
    if broker_kind == "redis":
        return request.getfixturevalue("redis_broker").url
    return request.getfixturevalue("services").backend


@pytest.fixture(scope="session")
def management(services):
    return Management(services.management)


@pytest.fixture
def bare(broker_url):
    client = bare_client(broker_url)
    yield client
    client.close()


@pytest.fixture
def redis(backend_url):
    client = redis_client.Redis.from_url(backend_url, decode_responses=True, socket_timeout=30)
    yield client
    client.close()


@pytest.fixture
def vhost(request, broker_kind):
    """A vhost of the test's own, for fixed queue names: its AMQP URL. On Redis, the URL of the test's server."""
    if broker_kind == "redis" or not ISOLATION.is_shared:
        yield request.getfixturevalue("broker_url")
        return
    with request.getfixturevalue("services").virtual_host("test") as url:
        yield url


# --- queues -----------------------------------------------------------------------------------------------------------

@pytest.fixture
def queue(new_queue):
    """The name of a queue that only this test uses."""
    return new_queue()


@pytest.fixture
def new_queue(broker_url, request):
    names = []

    def make(prefix="q"):
        names.append(f"{prefix}-{uuid.uuid4().hex[:10]}")
        return names[-1]

    yield make
    if ISOLATION.is_shared:
        remove(broker_url, names)


def remove(url, names):
    client = bare_client(url)
    client.delete(*names, *(f"{name}.dead" for name in names))
    for name in names:
        client.delete_exchange(name)
    client.close()


# --- workers ----------------------------------------------------------------------------------------------------------

class Workers:
    """Starts workers and sees to their end. Whoever is not stopped by the test is stopped after it, with status 0."""

    def __init__(self, folder, broker_url, backend_url):
        self.folder, self.broker_url, self.backend_url, self.all = folder, broker_url, backend_url, []

    def __call__(self, *queues, config=None, broker=None, backend=None, options=(), kind=KIND, wait=True, program=None,
                 top=None, env=None, **settings):
        """`queues`: names, or one dict for support.catalogue; `settings`: of every queue; `top`: keys beside them."""
        number = len(self.all) + 1
        if config is None:
            mapping = queues[0] if queues and isinstance(queues[0], dict) else {
                name: catalogue.queue(**{"routes": ["examples.*"], "concurrency": 4, **settings}) for name in queues}
            config = catalogue.write(self.folder / f"queues-{number}.yaml", mapping, **merged(TOP, top or {}))
        options = list(options)
        if not {"-c", "--concurrency"} & set(options) and "concurrency" in settings and kind == "python":
            options += ["-c", str(settings["concurrency"])]
        # `broker` False: the environment names it.
        command = ["--config", str(config), *([] if broker is False else ["-b", broker or self.broker_url]),
                   "--result-backend", backend or self.backend_url, "-l", "info",
                   "-n", f"w{number}-{uuid.uuid4().hex[:6]}@interop", *options]
        if kind == "python":
            command = [sys.executable, str(HERE / "support" / "python_worker.py"), *command]
        else:
            command = [*(program or [EXAMPLE_WORKER]), *command]
        environment = {**clean_environment(), **(env or {})}
        process = WorkerProcess(command, self.folder / f"worker-{number}.log", environment, kind == "python")
        self.all.append(process)
        return process.wait_ready() if wait else process

    def end(self):
        problems = []
        for process in self.all:
            if process.running:
                try:
                    process.end()
                except AssertionError as error:
                    problems.append(str(error))
                    process.kill()
            if process.own_group:                         # children whose parent was killed
                try:
                    os.killpg(process.pid, signal.SIGKILL)
                except ProcessLookupError:
                    pass
        assert not problems, "\n".join(problems)


#: Keys beside `queues` that every worker of these tests gets: by default only json is accepted, as in Celery.
TOP = {"worker": {"accept_content": ["json", "msgpack", "yaml"]}}


def merged(first, second):
    return {key: {**first.get(key, {}), **second.get(key, {})} for key in {**first, **second}}


def clean_environment():
    """Without the variables that would configure the worker behind the test's back."""
    kept = {key: value for key, value in os.environ.items() if not key.startswith(("CELERY_", "CHARD_"))}
    # Without XDG_STATE_HOME, a monitor with default settings would write its history outside the checkout.
    return {**kept, "PYTHONDONTWRITEBYTECODE": "1", "XDG_STATE_HOME": str(ROOT / ".run" / "test-state")}


@pytest.fixture
def worker(request, tmp_path, broker_url, backend_url, new_queue):
    workers = Workers(tmp_path, broker_url, backend_url)
    request.node.workers = workers.all
    yield workers
    workers.end()


class Shared:
    """One worker and one queue for all tests that harm neither. Started when first needed, and again if it ended."""

    def __init__(self, folder, broker_url, backend_url):
        self.queue = f"shared-{uuid.uuid4().hex[:10]}"
        self.workers, self.process = Workers(folder, broker_url, backend_url), None

    def get(self):
        ended, self.process = self.process, self.process if self.process and self.process.running else None
        assert ended is self.process, f"the shared worker ended by itself:\n{ended.tail()}"
        if self.process is None:
            self.process = self.workers(self.queue)
        return self.process


@pytest.fixture(scope="module")
def _shared(tmp_path_factory, services):
    shared = Shared(tmp_path_factory.mktemp("shared"), services.broker, services.backend)
    yield shared
    shared.workers.end()


@pytest.fixture
def shared(_shared, request):
    """The shared worker, running: `.queue`, `.process`."""
    request.node.workers = [_shared.get()]
    return _shared


@pytest.fixture
def proj(request, tmp_path, vhost, backend_url):
    """A Python app of the test's own, for `chard -A`."""
    app = PythonApp(tmp_path, vhost, backend_url, CHARD, clean_environment())
    request.node.workers = app.workers
    yield app
    app.close()


# --- clients ----------------------------------------------------------------------------------------------------------

@pytest.fixture
def make_app(broker_url, backend_url):
    """Celery apps as users make them; `conf` is theirs. The third argument of `send_task` needs no registered task."""
    apps = []

    def make(queue=None, broker=None, backend=backend_url, **conf):
        app = Celery(f"client-{uuid.uuid4().hex[:6]}", broker=broker or broker_url, backend=backend,
                     set_as_current=False)
        if queue:
            conf.setdefault("task_default_queue", queue)
        app.conf.update(accept_content=["json", "msgpack", "yaml"], **conf)
        apps.append(app)
        return app

    yield make
    for app in apps:
        close(app)


def close(app):
    if "backend" in vars(app._local):
        consumer = getattr(app._local.backend, "result_consumer", None)
        if consumer is not None:
            consumer.stop()
        forget_results(app)
        client = vars(app._local.backend).get("client")
        if client is not None:
            client.close()
    app.close()


@pytest.fixture
def app(make_app, shared):
    """A Celery client of the shared worker."""
    return make_app(shared.queue)


@pytest.fixture
def proxy():
    """proxy(url) -> FaultProxy in front of that server."""
    made = []

    def make(url):
        made.append(FaultProxy(url))
        return made[-1]

    yield make
    for one in made:
        one.close()


class Command:
    """`chard` on the command line."""

    def __init__(self, broker_url, backend_url, folder, management_url=None):
        self.broker_url, self.backend_url, self.folder = broker_url, backend_url, folder
        self.management = {"CHARD_MANAGEMENT_URL": management_url} if management_url else {}

    def __call__(self, *words, status=0, timeout=60, broker=None, env=None):
        """Runs it and returns (stdout, stderr); asserts the exit status unless `status` is None. 1 stands for any error."""
        environment = {**clean_environment(), "CELERY_BROKER_URL": broker or self.broker_url,
                       "CELERY_RESULT_BACKEND": self.backend_url, **self.management, **(env or {})}
        done = subprocess.run([CHARD, *map(str, words)], stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              timeout=timeout, env=environment, cwd=self.folder)
        assert status is None or done.returncode == status or status == 1 and done.returncode != 0, (
            f"chard {' '.join(map(str, words))}: status {done.returncode}\n{done.stdout}{done.stderr}")
        return done.stdout, done.stderr


@pytest.fixture
def chard(request, broker_kind, tmp_path):
    if broker_kind == "redis":
        return request.getfixturevalue("redis_chard")
    services = request.getfixturevalue("services")
    return Command(services.broker, services.backend, tmp_path, services.management)


@pytest.fixture
def chard_on(services, tmp_path):
    """chard_on(cluster): `chard` on the command line for a support.rabbit_cluster.RabbitCluster."""
    return lambda cluster: Command(cluster.url(), services.backend, tmp_path, cluster.management_url())


# --- Redis as the broker; none of these starts RabbitMQ ---------------------------------------------------------------

@pytest.fixture
def new_redis(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[..., PrivateRedis]]:
    """new_redis("maxmemory 4mb", ...) -> a running server with these lines in its redis.conf; ended after the test."""
    made = []

    def make(*options: str, is_sentinel: bool = False) -> PrivateRedis:
        made.append(PrivateRedis(tmp_path_factory.mktemp("redis"), *options, is_sentinel=is_sentinel))
        return made[-1]

    yield make
    for server in made:
        server.kill()


@pytest.fixture
def redis_broker(request: pytest.FixtureRequest, new_redis: Callable[..., PrivateRedis]) -> PrivateRedis:
    """A Redis of the test's own. The marker `redis_options` adds lines to its redis.conf."""
    marker = request.node.get_closest_marker("redis_options")
    return new_redis(*(marker.args if marker else ()))


@pytest.fixture
def redis_bare(redis_broker: PrivateRedis) -> Iterator[RedisBare]:
    client = RedisBare(redis_broker.url)
    yield client
    client.close()


def logged(request: pytest.FixtureRequest) -> list[WorkerProcess]:
    """The processes whose logs are shown if the test fails."""
    return vars(request.node).setdefault("workers", [])


@pytest.fixture
def redis_proj(request: pytest.FixtureRequest, tmp_path: Path, redis_broker: PrivateRedis) -> Iterator[PythonApp]:
    """Like `proj`, with `redis_broker` as its broker and result backend."""
    app = PythonApp(tmp_path, redis_broker.url, redis_broker.url, CHARD, clean_environment())
    app.workers = logged(request)
    yield app
    app.close()


@pytest.fixture
def redis_worker(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory,
                 redis_broker: PrivateRedis) -> Iterator[Workers]:
    """Like `worker`, with `redis_broker` as its broker and result backend."""
    workers = Workers(tmp_path_factory.mktemp("workers"), redis_broker.url, redis_broker.url)
    workers.all = logged(request)
    yield workers
    workers.end()


@pytest.fixture
def redis_chard(tmp_path: Path, redis_broker: PrivateRedis) -> Command:
    """Like `chard`, with `redis_broker` as its broker and result backend."""
    return Command(redis_broker.url, redis_broker.url, tmp_path)


# --- the monitor ------------------------------------------------------------------------------------------------------

@pytest.fixture(scope="session")
def chromium(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Browser]:
    """One for all tests of a lane; support.page_fixtures gives each a window that shares nothing with the others."""
    tiers.forbid_in_quick_run("a browser")
    browser = Browser(tmp_path_factory.mktemp("browser"), clean_environment())
    yield browser
    browser.close()


@pytest.fixture
def new_monitor(request, services, tmp_path):
    """new_monitor(settings={…}, queues={…}, broker=…) -> a running support.monitor.Monitor; ended after the test."""
    made = []
    request.node.workers = getattr(request.node, "workers", [])

    def make(settings=None, broker=None, backend=None, management=None, env=None, **more):
        folder = tmp_path / f"monitor-{len(made) + 1}"
        one = Monitor(CHARD, folder, {**clean_environment(), **(env or {})}, broker or services.broker,
                      backend or services.backend, management or services.management, settings, **more)
        made.append(one)
        request.node.workers.append(one.process)
        return one

    yield make
    problems = []
    for one in made:
        if one.process.running:
            try:
                one.stop()
            except AssertionError as error:
                problems.append(str(error))
                one.process.kill()
    assert not problems, "\n".join(problems)


@pytest.fixture
def monitor(new_monitor):
    """A monitor as it is without any settings, with a history of its own: `.url`, `.get`, `.post`, `.act`, `.process`."""
    return new_monitor()
