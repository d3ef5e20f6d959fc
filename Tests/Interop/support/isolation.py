"""Gives each test its own virtual host and its own Redis.

A module-scoped fixture that uses the broker or Redis gets the sandbox of its file, and so do the tests that use
this fixture. Every other test gets a sandbox of its own.
"""
import contextlib
import uuid

from servers.instance import Instance

from .management import Management
from .redis_renewal import renew, rest


class Sandbox:
    """A new virtual host, and a Redis that is as good as new. Each is created when it is first used."""

    def __init__(self, redis_server):
        self.redis_server = redis_server
        self.uses = 0
        self._vhost = self._backend = self._management = self._port = None

    def vhost(self, management_url):
        self.uses += 1
        if self._vhost is None:
            self._management = Management(management_url)
            self._vhost = f"test-{uuid.uuid4().hex[:10]}"
            self._management.make_vhost(self._vhost)
            self._management.mark_as_used(self._vhost)
        return self._vhost

    def backend(self, instance):
        self.uses += 1
        if self._backend is None:
            # Not through scripts/services, which takes longer to start than this does.
            server = Instance(instance).open().services[self.redis_server]
            renew(server)
            self._backend = f"redis://{server.describe()}/0"
            self._port = server.port
        return self._backend

    def close(self):
        if self._port is not None:
            rest(self._port)
        if self._vhost is not None:
            self._management.drop_vhost(self._vhost)


class Isolation:
    """`current` is the sandbox of the test or fixture that is running."""

    def __init__(self):
        self._begin_file()

    def _begin_file(self):
        self.current = self._of_file = Sandbox("second-redis")
        self._shared_fixtures = set()

    def end_file(self):
        ended = self._of_file
        self._begin_file()
        ended.close()

    @contextlib.contextmanager
    def module_fixture(self, name):
        """Around the setup of a module-scoped fixture."""
        sandbox = self._of_file
        uses = sandbox.uses
        with self._using(sandbox):
            yield
        if sandbox.uses > uses:
            self._shared_fixtures.add(name)

    @contextlib.contextmanager
    def test(self, fixtures):
        if self._shared_fixtures.intersection(fixtures):
            yield
        else:
            with contextlib.closing(Sandbox("redis")) as sandbox, self._using(sandbox):
                yield

    @property
    def is_shared(self):
        return self.current is self._of_file

    @contextlib.contextmanager
    def _using(self, sandbox):
        before = self.current
        self.current = sandbox
        try:
            yield
        finally:
            self.current = before
