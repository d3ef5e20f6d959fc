"""Makes `celery multi` start Chard's workers."""

import shlex
from typing import Any

from celery.apps import multi

_CELERY = "-m celery "


def install(program: str, variables: dict[str, str]) -> None:
    """Replaces the `Node` class of `celery multi` with one that starts `program`.

    `variables` is the environment for the workers, as it was before the app's import.
    """

    class Node(multi.Node):  # type: ignore[misc]
        argv: tuple[str, ...]
        executable: str

        def __init__(self, *args: Any, **kwargs: Any) -> None:
            super().__init__(*args, **kwargs)
            command, *options = self.argv
            # `--cmd` may name another program.
            if command.startswith(_CELERY):
                self.argv = (f"--python={self.executable} {command.removeprefix(_CELERY)}", *options)
                self.executable = shlex.quote(program)

        def start(self, env: dict[str, str] | None = None, **kwargs: Any) -> Any:
            return super().start(env or variables, **kwargs)

    # Celery 5.3 uses the module's name, and later versions the attribute.
    multi.Node = multi.MultiParser.Node = Node
