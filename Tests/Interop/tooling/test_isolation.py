"""A test sees nothing that another test has left in the broker or in Redis."""

import hashlib

import pytest
from redis import Redis
from servers.instance import Instance
from support.redis_renewal import renew
from support.waiting import eventually


@pytest.fixture(scope="module")
def urls_of_the_file(services):
    return services.broker, services.backend


@pytest.mark.parametrize("attempt", range(2))
def test_each_test_starts_with_empty_servers(bare, redis, attempt):
    assert bare.ready("left-behind") is None
    assert (redis.dbsize(), redis.acl_users()) == (0, ["default"])
    bare.declare("left-behind")
    redis.set("left-behind", 1)
    redis.acl_setuser("left-behind", enabled=True)


@pytest.mark.parametrize(
    "change",
    [
        "PING",
        "SCRIPT LOAD return",
        "CONFIG SET maxmemory 1",
        "CLIENT PAUSE 600000 WRITE",
        "REPLICAOF 127.0.0.1 {port}",
        "CONFIG SET requirepass secret",
        "ACL SETUSER default -@write",
    ],
)
def test_a_renewed_redis_is_like_a_new_one(services, redis, change):
    server = Instance(services.command[-1]).open().services["redis"]
    redis.set("left-behind", 1)
    listener = redis.pubsub()
    listener.subscribe("left-behind")
    assert listener.get_message(timeout=30)
    pid = server.process.pid
    redis.execute_command(*change.format(port=server.port).split())
    renew(server)
    assert server.process.pid != pid or change.startswith(("PING", "SCRIPT"))
    with Redis("127.0.0.1", server.port, socket_timeout=30) as client:
        assert (client.dbsize(), client.pubsub_channels()) == (0, [])
        assert client.script_exists(hashlib.sha1(b"return").hexdigest()) == [False]
        assert client.set("new", 1)
    listener.close()


def test_an_unchanged_redis_is_not_restarted(services, redis):
    server = Instance(services.command[-1]).open().services["redis"]

    def is_kept():
        """A server that stalls is restarted too."""
        pid = server.process.pid
        renew(server)
        return server.process.pid == pid

    eventually(is_kept, what="a renewal without a restart")


def test_a_test_shares_the_servers_of_its_module_scoped_fixture(urls_of_the_file, broker_url, backend_url, vhost):
    assert (broker_url, backend_url) == urls_of_the_file
    assert vhost != broker_url


def test_other_tests_of_the_file_do_not(request, broker_url, backend_url):
    assert not {broker_url, backend_url} & set(request.getfixturevalue("urls_of_the_file"))


@pytest.mark.parametrize("verb", ["stop", "kill", "freeze", "restart"])
def test_the_shared_broker_cannot_be_stopped(services, verb):
    with pytest.raises(AssertionError, match="needs the fixture `alone`"):
        services(verb, "rabbit")


def test_the_shared_broker_cannot_be_blocked(services):
    with pytest.raises(AssertionError, match="needs the fixture `alone`"), services.alarm("disk"):
        pass
