"""The `celery` command line, imported once. Each call runs in a fork of the process that imported it."""
import json
import os
import subprocess
import sys
import tempfile
from typing import BinaryIO, NoReturn


class CeleryCommand:
    """cli(*words) -> (status, stdout, stderr), as `python -m celery WORDS` would give them."""

    def __init__(self, env: dict[str, str]) -> None:
        self.process = subprocess.Popen([sys.executable, __file__], env=env, cwd="/tmp", text=True,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def __call__(self, *words: str) -> tuple[int, str, str]:
        self.process.stdin.write(json.dumps(words) + "\n")
        self.process.stdin.flush()
        return tuple(json.loads(self.process.stdout.readline()))

    def close(self) -> None:
        self.process.stdin.close()
        self.process.wait(60)
        self.process.stdout.close()


def run(words: list[str], out: BinaryIO, err: BinaryIO) -> NoReturn:
    """Runs in the fork, with its output redirected to two files."""
    from celery.bin.celery import main
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    os.dup2(out.fileno(), 1)
    os.dup2(err.fileno(), 2)
    sys.argv = ["celery", *words]
    sys.exit(main())


def serve() -> None:
    import celery.app.amqp  # noqa: F401 its commands load these when needed
    import celery.app.control  # noqa: F401
    import celery.bin.celery  # noqa: F401
    import celery.loaders.default  # noqa: F401
    import kombu.transport.pyamqp  # noqa: F401
    for line in sys.stdin:
        with tempfile.TemporaryFile("w+b") as out, tempfile.TemporaryFile("w+b") as err:
            child = os.fork()
            if child == 0:
                run(json.loads(line), out, err)
            status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
            texts = []
            for file in (out, err):
                file.seek(0)
                texts.append(file.read().decode())
        print(json.dumps([status, *texts]), flush=True)


if __name__ == "__main__":
    serve()
