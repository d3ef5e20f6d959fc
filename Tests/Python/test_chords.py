"""A chord's callback gets each part once, after the last one: also if parts run again or Redis fails."""

import random
import sys
import time

import pytest
from celery import chord
from chard_worker import encryption
from chard_worker._main.endings import Endings
from chard_worker._patches import frozen_chords, outages
from chard_worker._protocol import channel
from redis.exceptions import ConnectionError
from support import CELERY
from support.tasks import Child, define, drain, worker_of

ORDERS = pytest.mark.parametrize("is_ordered", [True, False], ids=["ordered", "unordered"])


class Scene:
    def __init__(self, app, is_ordered=True, key_file=None):
        app.conf.result_backend_transport_options = {"result_chord_ordered": is_ordered}
        if key_file:
            encryption.setup(app, key_file)
        self.app = app
        self.part = define(app, "part", acks_late=True)(lambda x: 10 // x)
        self.total = define(app, "total")(lambda parts: parts)
        self.child = Child(app)

    def start(self, *numbers):
        self.result = chord([self.part.s(one) for one in numbers], self.total.s()).delay()
        return drain(self.app)

    def run(self, *deliveries):
        """Returns the sorted argument of each callback that was sent."""
        for delivery in deliveries:
            self.child.run(delivery, channel.LATE)
        messages = [one.message() for one in drain(self.app)]
        return [sorted(one.decode({one.content_type})[0][0]) for one in messages]


def lose_the_reply_to_the_next_count(redis):
    """Redis applies the transaction or the script, and then the connection breaks."""
    lost = []
    pipeline = redis.pipeline
    evalsha = redis.evalsha

    def lose(call, is_count, *args, **kwargs):
        reply = call(*args, **kwargs)
        if is_count and not lost:
            lost.append(reply)
            raise ConnectionError
        return reply

    def lossy_pipeline():
        pipe = pipeline()
        execute = pipe.execute
        pipe.execute = lambda: lose(execute, any(one[0][0] in ("ZCOUNT", "LLEN") for one in pipe.command_stack))
        return pipe

    redis.pipeline = lossy_pipeline
    redis.evalsha = lambda *args: lose(evalsha, True, *args)
    return lost


@ORDERS
def test_an_encrypted_part_counts_once_however_often_it_is_delivered(redis_app, key_file, is_ordered):
    scene = Scene(redis_app, is_ordered, key_file)
    for seed in range(3):
        chance = random.Random(seed)
        parts = scene.start(1, 2, 5)
        chance.shuffle(parts)
        *early, last = parts
        assert scene.run(*early, *(one.again() for one in chance.choices(early, k=3))) == [], seed
        assert scene.run(last) == [[2, 5, 10]], seed


@ORDERS
def test_a_plain_part_counts_once_even_if_its_second_run_has_another_result(redis_app, is_ordered):
    scene = Scene(redis_app, is_ordered)
    first, last = scene.start(1, 2)
    assert scene.run(first) == []
    first.body = first.body.replace(b"[[1]", b"[[10]")
    assert scene.run(first.again()) == []
    assert scene.run(last) == [[5, 10]]


def test_parts_with_equal_results_all_count(redis_app, key_file):
    scene = Scene(redis_app, key_file=key_file)
    assert scene.run(*scene.start(1, 1, 1)) == [[10, 10, 10]]


@ORDERS
@pytest.mark.parametrize("lost_part", [0, 1], ids=["first", "last"])
def test_a_count_that_is_repeated_after_a_lost_reply_counts_once(redis_app, redis, clock, is_ordered, lost_part):
    outages.time = clock
    scene = Scene(redis_app, is_ordered)
    callbacks = []
    clock.on_sleep = lambda: [redis.delete(claim) for claim in redis.keys("*.c") if clock.now > redis.ttl(claim) > 0]
    for index, part in enumerate(scene.start(1, 2)):
        if index == lost_part:
            lost = lose_the_reply_to_the_next_count(redis)
        callbacks.append(scene.run(part))
    assert lost and callbacks == [[], [[5, 10]]]


def test_a_repeated_count_leaves_the_callback_to_the_part_that_is_sending_it(redis_app, redis, clock):
    outages.time = clock
    scene = Scene(redis_app)
    first, _ = scene.start(1, 2)
    claim = redis_app.backend.get_key_for_group(first.headers["group"], ".c")
    redis.set(claim, "another part", ex=60)
    clock.on_sleep = lambda: clock.now > 2 and redis.get(claim) and redis.set(claim, "done")
    lost = lose_the_reply_to_the_next_count(redis)
    assert scene.run(first) == [] and lost
    # Only Celery 5.7 has claims.
    assert redis.get(claim) == (b"done" if CELERY >= (5, 7) else b"another part")


def test_a_failed_part_fails_the_chord_when_all_parts_have_ended(redis_app, key_file):
    scene = Scene(redis_app, key_file=key_file)
    failing, last = scene.start(0, 1)
    assert scene.run(failing, failing.again()) == [] and redis_app.backend.get_state(scene.result.id) == "PENDING"
    assert scene.run(last) == [] and redis_app.backend.get_state(scene.result.id) == "FAILURE"


def test_a_finished_chord_leaves_no_parts_and_sends_no_second_callback(redis_app, redis, key_file):
    scene = Scene(redis_app, key_file=key_file)
    first, last = scene.start(1, 2)
    scene.run(first)
    assert all(redis.ttl(key) > 0 for key in redis.keys("*.[jd]")) and len(redis.keys("*.[jd]")) == 2
    assert len(scene.run(last)) == 1 and redis.keys("*.[jd]") == []
    assert scene.run(last.again()) == []


def frozen_chord(scene, clock, **options):
    """A function that applies the same frozen chord, and returns its parts."""
    frozen_chords.time = clock
    clock.time = lambda: 0
    frozen = chord([scene.part.s(number).set(**options) for number in (1, 2)], scene.total.s())
    frozen.freeze()
    scene.finish_callback = lambda: scene.app.backend.mark_as_done(frozen.body.id, None)
    return lambda: frozen.apply_async() and drain(scene.app)


@ORDERS
def test_a_frozen_chord_runs_again_if_a_part_ends_before_its_sender_has_set_the_size(redis_app, clock, is_ordered):
    scene = Scene(redis_app, is_ordered)
    backend = redis_app.backend
    apply = frozen_chord(scene, clock)
    set_size = backend.set_chord_size
    sizes = []
    assert scene.run(*apply()) == [[5, 10]] and not clock.sleeps
    scene.finish_callback()
    backend.set_chord_size = lambda *arguments: sizes.append(arguments)
    early, last = apply()

    def continue_sending():
        while sizes:
            set_size(*sizes.pop())

    clock.on_sleep = lambda: clock.now > 0.4 and continue_sending()
    assert scene.run(early) == []
    continue_sending()
    assert scene.run(last) == [[5, 10]]


@pytest.mark.parametrize(
    ("options", "age", "is_repeat", "longest"),
    [({}, 0, False, 0.53), ({"soft_time_limit": 0.2}, 0, False, 0.13), ({}, 5, False, 0), ({}, 0, True, 0)],
    ids=["quick", "time-limit", "slow", "redelivered"],
)
def test_only_one_quick_first_delivery_waits_for_the_sender(redis_app, clock, options, age, is_repeat, longest):
    scene = Scene(redis_app)
    apply = frozen_chord(scene, clock, **options)
    parts = apply()
    late = apply()
    later = apply()
    assert scene.run(*parts) == [[5, 10]]
    scene.finish_callback()
    clock.time = lambda: time.time() + age if age else 0
    assert scene.run(*(one.again() if is_repeat else one for one in late + later)) == [] and clock.now <= longest


@ORDERS
def test_late_parts_of_an_overlapping_run_do_not_count_for_the_next_run(redis_app, redis, clock, is_ordered):
    scene = Scene(redis_app, is_ordered)
    apply = frozen_chord(scene, clock)
    parts = apply()
    overlapping = apply()
    assert scene.run(*parts) == [[5, 10]]
    assert scene.run(*overlapping) == [] and not clock.sleeps
    if CELERY < (5, 7):
        # Without the mark, Celery itself keeps them.
        redis.delete(*redis.keys("*.[jd]"))
    first, last = apply()
    assert (scene.run(first), scene.run(last)) == ([], [[5, 10]])


def crash_before_the_callback(scene):
    first, last = scene.start(1, 2)
    scene.run(first)

    def crash(*_, **__):
        raise SystemExit(1)

    scene.total.apply_async = crash
    assert scene.run(last) == []
    del scene.total.apply_async
    return last


@pytest.fixture
def without_cleanup(redis):
    """A killed process runs no `finally` block, so Redis must not change while the callback's exception passes."""
    execute = redis.execute_command
    pipeline = redis.pipeline

    def alive(call):
        def guarded(*args, **kwargs):
            if isinstance(error := sys.exception(), SystemExit):
                raise error
            return call(*args, **kwargs)

        return guarded

    redis.execute_command = alive(execute)
    redis.pipeline = alive(pipeline)


def test_a_redelivery_sends_the_callback_that_a_crash_has_prevented(redis_app, without_cleanup):
    scene = Scene(redis_app)
    assert scene.run(crash_before_the_callback(scene).again()) == [[5, 10]]


def test_the_main_process_completes_the_chord_or_requeues_its_last_part(redis_app, without_cleanup):
    scene = Scene(redis_app)
    began = time.time() - 60
    last = crash_before_the_callback(scene)
    error = {"exc_module": "billiard.exceptions", "exc_type": "WorkerLostError", "exc_message": []}
    end = Endings(worker_of(redis_app), {"application/json"}).lost(last.message(), error, True, True, began)
    assert (end.answer, scene.run()) == (
        (channel.ACKNOWLEDGE, [[5, 10]]) if CELERY >= (5, 7) else (channel.REQUEUE, [])
    )


@pytest.mark.parametrize("ending", [("hard_limit", 5), ("revoked", "terminated", 15)], ids=["time limit", "terminate"])
def test_a_chord_ends_if_its_last_part_is_stopped_while_it_sends_the_callback(redis_app, without_cleanup, ending):
    scene = Scene(redis_app)
    (name, *arguments) = ending
    last = crash_before_the_callback(scene)
    getattr(Endings(worker_of(redis_app), {"application/json"}), name)(last.message(), *arguments, late=True)
    # Without claims, the part's second count ends the chord.
    assert scene.run() == [[5, 10]]
