#!/usr/bin/env python3
"""Runs clang with the objects of a worker's modules first. The release build links with it: see scripts/lib.sh.

Linux maps up to 2 MiB of a file around each page that a program uses, so scattered code makes most of an executable
resident. SwiftPM lists modules alphabetically, and the linker takes a shared generic specialization from the first
object that has it. Without this order, a worker would run code from the middle of the monitor and the argument parser.
"""

import os
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path

#: The modules whose code runs for each message, or while a worker is idle.
FIRST = [
    "ChardEngine", "CeleryWorker", "ChardRedis", "ChardRedisBroker", "ChardBroker", "ChardRabbitMQ", "ChardAMQP",
    "ChardIO", "ChardChildProcesses", "ChardPython", "ChardServices", "CeleryProtocol", "ChardClient", "ChardStores",
    "ChardSettings", "ChardConfig", "DequeModule", "OrderedCollections", "Logging",
]  # fmt: skip
_RANKS = {f"{module}.build": rank for rank, module in enumerate(FIRST)}


def expanded(words: list[str]) -> list[str]:
    """With the contents of response files in place of their names."""
    found = []
    for word in words:
        found += shlex.split(Path(word[1:]).read_text()) if word.startswith("@") else [word]
    return found


def ordered(words: list[str]) -> list[str]:
    """Only the objects of modules change places. Options, libraries and other objects stay where they are."""

    def is_object(word: str) -> bool:
        return word.endswith(".o") and Path(word).parent.suffix == ".build"

    objects = iter(sorted(filter(is_object, words), key=lambda word: _RANKS.get(Path(word).parent.name, len(FIRST))))
    return [next(objects) if is_object(word) else word for word in words]


def main() -> int:
    # The objects' paths can exceed the limit for a command line.
    with tempfile.NamedTemporaryFile("w", suffix=".resp") as file:
        file.write(shlex.join(ordered(expanded(sys.argv[1:]))))
        file.flush()
        return subprocess.call([os.environ["REAL_CLANG"], f"@{file.name}"])


if __name__ == "__main__":
    sys.exit(main())
