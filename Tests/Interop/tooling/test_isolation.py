"""A test sees nothing that another test has left in the broker or in Redis."""

import pytest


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
