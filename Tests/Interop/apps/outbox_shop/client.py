"""Enqueues tasks of the app `proj` through Django and SQLAlchemy. Run it as `client.py SCENARIO`."""

import asyncio
import os
import sys
from contextlib import contextmanager, suppress
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from urllib.parse import urlsplit

from celery import chord, group
from chard_worker import ChardError
from chard_worker.outbox import enqueue, enqueue_async
from proj import add, describe, fail, record, total

URL = os.environ["CHARD_RELAY_URL"]
WAIT = 60


class Rollback(Exception):
    pass


@contextmanager
def raises(kind, text):
    try:
        yield
    except kind as error:
        assert text in str(error), error
    else:
        raise AssertionError(f"no {kind.__name__}: {text}")


def set_up_django():
    import django
    from django.conf import settings

    url = urlsplit(URL)
    database = {"ENGINE": "django.db.backends.postgresql", "HOST": url.hostname, "PORT": url.port, "USER": url.username}
    lite = {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}
    databases = {"default": {**database, "NAME": url.path[1:]}, "bare": {**database, "NAME": "postgres"}, "lite": lite}
    settings.configure(DATABASES=databases)
    django.setup()


def workflows(word):
    return [
        record.si(word),
        record.si(word) | record.si(word),
        group(record.si(word), record.si(word) | record.si(word)),
        chord([record.si(word), record.si(word)], record.si(word)),
        chord([], record.si(word)),
    ]


def with_django():
    from django.db import transaction

    with suppress(Rollback), transaction.atomic():
        for signature in workflows("rolled back"):
            enqueue(signature)
        raise Rollback
    with transaction.atomic():
        with suppress(Rollback), transaction.atomic():
            enqueue(record.s("rolled back"))
            raise Rollback
        start = datetime.now(UTC)
        results = {
            3: enqueue(add.s(1, 2), task_id="order-7"),
            7: enqueue(add.s(1, 2) | add.s(4)),
            12: enqueue(chord([add.s(n, n) for n in range(4)], total.s())),
            13: enqueue(add.s(1, 1) | group(add.s(4), add.s(5)) | total.s()),
        }
        several = enqueue(group(add.s(n, 1) for n in range(3)))
        enqueue(add.s(20, 1), link=record.s())
        enqueue(fail.s(), link_error=record.si("errback"))
        options = {"countdown": 1, "expires": 600, "priority": 3, "headers": {"tenant": 7}, "compression": "gzip"}
        described = enqueue(describe.s(Decimal("1.5")), serializer="pickle", **options)
        assert add.delay(2, 2).get(WAIT) == 4, "other calls still send at once"
        assert results[3].state == "PENDING"
    assert {expected: result.get(WAIT) for expected, result in results.items()} == {n: n for n in results}
    assert results[3].id == "order-7" and several.get(WAIT) == [1, 2, 3]
    facts = described.get(WAIT)
    assert datetime.fromisoformat(facts.pop("started")) >= start + timedelta(seconds=1)
    assert facts.pop("route") == ["shop", "mail.eu"]
    assert facts == {"value": "Decimal('1.5')", "tenant": 7, "signal": True, "priority": 3}
    assert enqueue(add.s(5, 5)).get(WAIT) == 10, "autocommit"

    with transaction.atomic():
        for options, text in (
            ({"expires": 1798260000}, "ten years"),
            ({"headers": {"CC": "x"}}, "header CC"),
            ({"headers": {"a": "x" * 140_000}}, "larger than"),
            ({"headers": {"a": object()}}, "cannot enqueue add"),
            ({"task_id": "x" * 300}, "cannot enqueue add"),
            ({"priority": 256}, "priority"),
            ({"queue": "amq.mine"}, "reserves"),
        ):
            with raises(ValueError, text):
                enqueue(add.s(1, 1), **options)
        with raises(TypeError, "needs a signature"):
            enqueue(add)
    with raises(ChardError, "chard relay install"):
        enqueue(add.s(1, 1), using="bare")
    with raises(ChardError, "needs PostgreSQL"):
        enqueue(add.s(1, 1), using="lite")


def with_sqlalchemy():
    from sqlalchemy import create_engine
    from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
    from sqlalchemy.orm import Session

    url = "postgresql+psycopg://" + URL.partition("://")[2]
    engine = create_engine(url)
    with Session(engine) as session:
        for signature in workflows("rolled back"):
            enqueue(signature, session=session)
        session.rollback()
        results = [enqueue(chord([add.s(1, 1), add.s(2, 2)], total.s()), session=session)]
        session.commit()
    with engine.begin() as connection:
        results.append(enqueue(add.s(3, 3), session=connection))

    async def asynchronous():
        engine = create_async_engine(url)
        async with AsyncSession(engine) as session:
            with raises(TypeError, "enqueue_async"):
                enqueue(add.s(1, 1), session=session)
            await enqueue_async(record.s("rolled back"), session=session)
            await session.rollback()
            results.append(await enqueue_async(add.s(1, 2) | add.s(3), session=session))
            await session.commit()
        await engine.dispose()

    asyncio.run(asynchronous())
    assert [result.get(WAIT) for result in results] == [6, 6, 6]


def with_bad_neighbours():
    """Only the broker can reject these messages. The app's own broker is unreachable."""
    from django.db import transaction

    with transaction.atomic():
        enqueue(describe.s(0), task_id="first")
        for number in range(60):
            enqueue(add.s(1, 1), queue="plain", task_id=f"good-{number}")
            if number == 20:
                enqueue(record.s(1), queue="plain", user_id="somebody else")
            elif number == 40:
                enqueue(total.s([]), exchange="shop", routing_key="nowhere")


set_up_django()
for scenario in sys.argv[1:]:
    globals()[scenario]()
