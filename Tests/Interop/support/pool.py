"""The child processes of a worker's pool, as the system shows them."""
from . import proc
from .proc import is_alive

#: Tasks of the example worker that run in children in these tests.
ISOLATED = ("block", "burn", "sleep", "add", "echo", "progress", "retry", "fanout", "nothing", "fail", "reject")


def top(*names, tasks=None, **worker):
    """Keys beside `queues`: these example tasks (default: all of ISOLATED) run in children."""
    mapping = {f"examples.{name}": {"pool": "processes"} for name in names or ISOLATED}
    for name, settings in (tasks or {}).items():
        mapping[name] = {**mapping.get(name, {}), **settings}
    return {"tasks": mapping, "worker": worker}


def children(pid):
    """Process ids of the live children, by all of its threads."""
    return [child for child in proc.children(pid) if is_alive(child)]


def kind(error):
    return type(error.value).__name__
