"""RETRY never overwrites the SUCCESS of the next attempt."""

import pytest
from chard_worker import encryption, retry_state


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_a_success_between_celerys_read_and_its_write_stays(redis_app, key_file, is_encrypted):
    if is_encrypted:
        encryption.setup(redis_app, key_file)
    backend = redis_app.backend
    retry_state.install(backend)

    def read_and_be_overtaken(key):
        del backend.get
        stored = backend.get(key)
        backend.mark_as_done("a", 42)
        return stored

    backend.get = read_and_be_overtaken
    backend.mark_as_retry("a", OSError())
    assert "get" not in vars(backend)
    assert backend.get_task_meta("a", cache=False)["result"] == 42


@pytest.mark.parametrize(("expires", "ttl"), [(500, range(490, 501)), (None, [-1])])
def test_otherwise_retry_is_stored_and_published_as_by_celery(redis_app, redis, expires, ttl):
    redis_app.conf.result_expires = expires
    backend, listener = redis_app.backend, redis.pubsub()
    retry_state.install(backend)
    backend.mark_as_started("a")
    listener.subscribe(key := backend.get_key_for_task("a"))
    assert listener.get_message()["type"] == "subscribe"
    backend.mark_as_retry("a", OSError())
    assert backend.get_state("a") == "RETRY" and redis.ttl(key) in ttl
    assert listener.get_message()["data"] == redis.get(key)
