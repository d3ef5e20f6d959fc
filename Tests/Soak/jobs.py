"""What a soak sends: tasks of every kind, made from a seed."""
import random
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

from mocks import MODEL
from support import messages

#: The queues: delivered at least once, and at most once.
MAIN = "soak"
ONCE = "soak.once"
#: The queue of soak_app.py.
PYTHON = "soak.python"
#: The queue of the tasks that call the model server and the vector store.
BUILT_IN = "soak.built-in"
#: The queue that must drain while a server is full.
DRAIN = "soak.drain"
QUEUES = (MAIN, ONCE, PYTHON, BUILT_IN, DRAIN)
#: Kinds that are acknowledged before they run, and so are lost if their worker is killed.
PYTHON_EARLY = ("python early ack", "python async early ack")
EARLY = ("at most once", *PYTHON_EARLY)
#: Kinds that are meant to become dead letters.
REJECTED = ("rejected", "python rejected")


@dataclass
class Message:
    queue: str
    id: str
    headers: dict[str, Any]
    body: bytes


@dataclass
class Job:
    """Messages that are sent together, and the task whose result completes them."""
    kind: str
    last: str
    messages: list[Message]


def new_message(task: str, args: tuple[Any, ...], queue: str = MAIN, embed: dict[str, Any] | None = None,
                **headers: str | int) -> Message:
    task_id = messages.new_id()
    embed = {"callbacks": None, "errbacks": None, "chain": None, "chord": None, **(embed or {})}
    return Message(queue, task_id, messages.headers(task_id, task, **headers), messages.body(args, embed=embed))


class Jobs:
    def __init__(self, seed: str, prepare_chord: Callable[[str, int], None], queues: list[str]) -> None:
        """`prepare_chord` notes how many parts a group has, as Celery's client does. `queues` have workers."""
        self.rng = random.Random(seed)
        self.prepare_chord = prepare_chord
        self.kinds: dict[Callable[[], Job], int] = {
            self.plain: 60, self.slow: 6, self.retry: 5, self.later: 8, self.chain: 5, self.chord: 4, self.leased: 4,
            self.limited: 3, self.at_most_once: 4, self.rejected: 1,
        }
        if BUILT_IN in queues:
            self.kinds |= {self.embed: 2, self.generate: 2, self.index: 2, self.search: 1, self.model_chain: 1}
        if PYTHON in queues:
            self.kinds |= {
                self.python_plain: 16, self.python_slow: 8, self.python_early: 8, self.python_retry: 4,
                self.python_later: 2, self.python_chain: 4, self.python_chord: 3, self.python_leased: 2,
                self.python_rejected: 1,
            }

    def next(self) -> Job:
        return self.rng.choices(list(self.kinds), list(self.kinds.values()))[0]()

    def single(self, kind: str, message: Message) -> Job:
        return Job(kind, message.id, [message])

    def signature(self, task: str, args: tuple[Any, ...], queue: str = MAIN) -> dict[str, Any]:
        options = {"task_id": messages.new_id(), "queue": queue, "reply_to": ""}
        return {"task": task, "args": list(args), "kwargs": {}, "options": options, "subtask_type": None,
                "immutable": False}

    def plain(self) -> Job:
        return self.single("plain", new_message("examples.add", (self.rng.randrange(1000), 1)))

    def slow(self) -> Job:
        return self.single("slow", new_message("examples.sleep", (self.rng.choice([0.01, 0.05, 0.2]),)))

    def retry(self) -> Job:
        return self.single("retry", new_message("examples.retry", (2, self.rng.choice([0, 1, 5]))))

    def later(self) -> Job:
        eta = datetime.now(UTC) + timedelta(seconds=self.rng.choice([1, 4, 20, 60]))
        return self.single("countdown", new_message("examples.add", (1, 2), eta=eta.isoformat()))

    def chain(self) -> Job:
        rest = [self.signature("examples.add", (1,)) for _ in range(3)]
        first = new_message("examples.add", (1, 1), embed={"chain": rest[::-1]})
        return Job("chain", rest[-1]["options"]["task_id"], [first])

    def chord(self) -> Job:
        body = self.signature("examples.pair", ("end",))
        group = messages.new_id()
        parts = self.rng.randrange(2, 8)
        self.prepare_chord(group, parts)
        sent = [new_message("examples.add", (1, index), embed={"chord": body}, group=group, group_index=index)
                for index in range(parts)]
        return Job("chord", body["options"]["task_id"], sent)

    def leased(self) -> Job:
        return self.single("leased", new_message("examples.echo", ("leased",)))

    def limited(self) -> Job:
        return self.single("limited", new_message("examples.nothing", ()))

    def at_most_once(self) -> Job:
        return self.single("at most once", new_message("examples.add", (1, 1), queue=ONCE))

    def rejected(self) -> Job:
        return self.single("rejected", new_message("examples.reject", ()))

    def text(self) -> str:
        """A new one each time, so that no cache has its answer."""
        return f"text {self.rng.getrandbits(64)}"

    def embed(self) -> Job:
        return self.single("embed", new_message("ai.inference.embed", (MODEL, [self.text()]), BUILT_IN))

    def generate(self) -> Job:
        return self.single("generate", new_message("ai.inference.generate", (MODEL, self.text()), BUILT_IN))

    def index(self) -> Job:
        args = (self.rng.randrange(5), "docs", [{"id": self.text(), "text": self.text()}])
        return self.single("index", new_message("data.processing.index", args, BUILT_IN))

    def search(self) -> Job:
        args = (self.rng.randrange(5), "docs", self.text())
        return self.single("search", new_message("data.processing.search", args, BUILT_IN))

    def model_chain(self) -> Job:
        last = self.signature("examples.echo", ())
        first = new_message("ai.inference.generate", (MODEL, self.text()), BUILT_IN, {"chain": [last]})
        return Job("model chain", last["options"]["task_id"], [first])

    def either(self, name: str) -> str:
        """The synchronous or the `async def` form of a task of soak_app.py."""
        return self.rng.choice([f"python.{name}", f"python.async_{name}"])

    def python(self, kind: str, name: str, args: tuple[Any, ...], **headers: str) -> Job:
        task = self.either(name)
        kind = f"python async {kind}" if "async" in task else f"python {kind}"
        return self.single(kind, new_message(task, args, PYTHON, **headers))

    def python_plain(self) -> Job:
        return self.python("plain", "add", (self.rng.randrange(1000), 1))

    def python_slow(self) -> Job:
        return self.python("slow", "sleep", (self.rng.choice([0.01, 0.1, 0.5]),))

    def python_early(self) -> Job:
        kind, task = self.rng.choice(list(zip(PYTHON_EARLY, ["early_sleep", "early_async_sleep"], strict=True)))
        return self.single(kind, new_message(f"python.{task}", (self.rng.choice([0, 0.1, 0.5]),), PYTHON))

    def python_retry(self) -> Job:
        return self.python("retry", "retry", (2, self.rng.choice([0, 1, 5])))

    def python_later(self) -> Job:
        eta = datetime.now(UTC) + timedelta(seconds=self.rng.choice([1, 4, 20, 60]))
        return self.python("countdown", "add", (1, 2), eta=eta.isoformat())

    def python_chain(self) -> Job:
        """One step is a Swift task."""
        rest = [self.signature(task, (1,), PYTHON) for task in (self.either("add"), "examples.add", self.either("add"))]
        rest.append(self.signature("python.expect", (5,), PYTHON))
        first = new_message(self.either("add"), (1, 1), PYTHON, {"chain": rest[::-1]})
        return Job("python chain", rest[-1]["options"]["task_id"], [first])

    def python_chord(self) -> Job:
        group = messages.new_id()
        parts = self.rng.randrange(2, 8)
        body = self.signature("python.expect", (list(range(1, parts + 1)),), PYTHON)
        self.prepare_chord(group, parts)
        sent = [new_message(self.either("add"), (1, index), PYTHON, {"chord": body}, group=group, group_index=index)
                for index in range(parts)]
        return Job("python chord", body["options"]["task_id"], sent)

    def python_leased(self) -> Job:
        return self.single("python leased", new_message("python.leased", (3,), PYTHON))

    def python_rejected(self) -> Job:
        return self.single("python rejected", new_message("python.reject", (), PYTHON))
