"""The scripts of `redis_scripts.lua`, which the Swift worker runs too."""

import pkgutil


def _read() -> dict[str, str]:
    sources: dict[str, str] = {}
    name = ""
    for line in (pkgutil.get_data(__name__, "redis_scripts.lua") or b"").decode().splitlines():
        if line.startswith("--- "):
            name, _, parts = line[4:].partition(":")
            sources[name] = "".join(sources[part] for part in parts.split())
        elif line and not line.lstrip().startswith("--"):
            sources[name] += line + "\n"
    return sources


_SOURCES = _read()
BEGIN = _SOURCES["step-begin"]
RENEW = _SOURCES["step-renew"]
DOUBT = _SOURCES["step-doubt"]
FINISH = _SOURCES["step-finish"]
LEAVE = _SOURCES["step-leave"]
TRACK = _SOURCES["step-track"]
WRITE = _SOURCES["checkpoint-write"]
READ = _SOURCES["checkpoint-read"]
COMMIT = _SOURCES["state-commit"]
PUBLISH_WEIGHTS = _SOURCES["weights-publish"]
IS_OWN = _SOURCES["is-own"]
PERMITS = _SOURCES["permits"]
FULL_SERVER = _SOURCES["full-server"]
