"""The Redis scripts in the folder `lua`. The Swift worker runs most of them too.

A line `-- include: NAME` stands for the code of the file `NAME.lua`, which a script includes at most once. Comments on
their own lines are not sent to Redis. `LuaLibrary.swift` reads the files in the same way.
"""

import functools
import pkgutil

_INCLUDE = "-- include: "


@functools.cache
def _lines(name: str) -> list[str]:
    data = pkgutil.get_data(__name__, f"lua/{name}.lua") or b""
    return data.decode().splitlines()


def _expand(name: str, included: set[str]) -> str:
    source = ""
    for line in _lines(name):
        code = line.lstrip()
        if code.startswith(_INCLUDE):
            part = code.removeprefix(_INCLUDE)
            if part not in included:
                included.add(part)
                source += _expand(part, included)
        elif line and not code.startswith("--"):
            source += line + "\n"
    return source


def _script(name: str) -> str:
    return _expand(name, set())


BEGIN = _script("step_begin")
RENEW = _script("step_renew")
DOUBT = _script("step_doubt")
FINISH = _script("step_finish")
LEAVE = _script("step_leave")
TRACK = _script("step_track")

WRITE = _script("checkpoint_write")
READ = _script("checkpoint_read")

COMMIT_WRITE = _script("state_commit_write")
COMMIT_DELETE = _script("state_commit_delete")
COMMIT_EXPIRE = _script("state_commit_expire")
PUBLISH_WEIGHTS = _script("weights_publish")
WEIGHTS_INFO = _script("weights_info")
INCREMENT_METRIC = _script("metric_increment")
DELETE_METRIC = _script("metric_delete")

IS_OWN = _script("is_own")
PERMITS = _script("permits")
IGNORE_MAXMEMORY = _script("ignore_maxmemory")

STORE_RETRY = _script("result_store_retry")
ADD_CHORD_PART = _script("chord_add_part")
RELEASE_CHORD_CLAIM = _script("chord_release_claim")
