"""RETRY never overwrites the final state of the next attempt."""

import pytest
from chard_worker import encryption
from chard_worker._patches import retry_state
from chard_worker._protocol import channel
from support.tasks import Child, define, deliver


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
    backend = redis_app.backend
    listener = redis.pubsub()
    retry_state.install(backend)
    backend.mark_as_started("a")
    listener.subscribe(key := backend.get_key_for_task("a"))
    assert listener.get_message()["type"] == "subscribe"
    backend.mark_as_retry("a", OSError())
    assert backend.get_state("a") == "RETRY" and redis.ttl(key) in ttl
    assert listener.get_message()["data"] == redis.get(key)


@pytest.mark.parametrize("is_encrypted", [False, True])
@pytest.mark.parametrize("state", ["FAILURE", "REVOKED"])
@pytest.mark.parametrize("is_of_next_attempt", [False, True])
def test_retry_replaces_only_the_end_of_an_earlier_message(
    redis_app, key_file, is_encrypted, state, is_of_next_attempt
):
    if is_encrypted:
        encryption.setup(redis_app, key_file)

    @define(redis_app, bind=True)
    def job(self):
        try:
            self.retry(countdown=0)
        finally:
            if is_of_next_attempt:
                self.backend.store_result(self.request.id, KeyError(), state)

    delivery = deliver(job.s())
    if not is_of_next_attempt:
        redis_app.backend.store_result(delivery.id, KeyError(), state)
    assert Child(redis_app).run(delivery).kind == channel.RETRIED
    stored = redis_app.backend.get_task_meta(delivery.id, cache=False)["status"]
    assert stored == (state if is_of_next_attempt else "RETRY")
