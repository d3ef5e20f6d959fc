"""Temporary databases and single statements."""
import contextlib
import subprocess
import uuid
from collections.abc import Iterator
from pathlib import Path

import psycopg


def execute(url: str, *statements: str) -> None:
    with psycopg.connect(url, autocommit=True) as connection:
        for statement in statements:
            connection.execute(statement)


@contextlib.contextmanager
def new_database(admin: str, options: str = "") -> Iterator[str]:
    """Yields the URL of a new database on the server of `admin`. `options` are those of CREATE DATABASE."""
    name = f"test_{uuid.uuid4().hex[:10]}"
    execute(admin, f"CREATE DATABASE {name} {options}")
    try:
        yield f"{admin.rpartition('/')[0]}/{name}"
    finally:
        execute(admin, f"DROP DATABASE {name} WITH (FORCE)")


def psql(url: str, statement: str, check: bool = True, timeout: float = 30) -> str:
    """The output of psql: one line for each row, with `|` between the columns."""
    program = sorted(Path("/usr/lib/postgresql").glob("*/bin/psql"))[-1]
    command = [program, "-XAtq", "-d", url, "-c", statement]
    return subprocess.run(command, capture_output=True, text=True, check=check, timeout=timeout).stdout
