"""Splits Chard's command line into the parts for Celery's parser and for Chard's."""

from dataclasses import dataclass

#: Celery's options that come before the command, and whether each takes a value.
_GLOBAL = {
    "-A": True,
    "-b": True,
    "--broker": True,
    "--result-backend": True,
    "--loader": True,
    "--config": True,
    "--workdir": True,
    "-C": False,
    "--no-color": False,
    "-q": False,
    "--quiet": False,
    "--skip-checks": False,
}
#: Chard takes these after the command too. There, `--config` is Chard's settings file.
_MOVABLE = {name: _GLOBAL[name] for name in ("-b", "--broker", "--result-backend", "--workdir")}


@dataclass
class CommandLine:
    #: For Celery, before the command.
    globals: list[str]
    command: str
    rest: list[str]

    @classmethod
    def parse(cls, arguments: list[str]) -> "CommandLine":
        position = 0
        while width := _width(arguments[position:], _GLOBAL):
            position += width
        command, *rest = arguments[position:] or [""]
        line = cls(arguments[:position], command, rest)
        line.globals += line.take(_MOVABLE)
        return line

    def take(self, options: dict[str, bool]) -> list[str]:
        """Removes these options from the rest and returns them."""
        taken: list[str] = []
        kept: list[str] = []
        rest = self.rest
        while rest and rest[0] != "--":
            width = _width(rest, options)
            (taken if width else kept).extend(rest[: width or 1])
            rest = rest[width or 1 :]
        self.rest = kept + rest
        return taken

    def take_value(self, option: str) -> str | None:
        taken = self.take({option: True})
        return taken[-1].removeprefix(option + "=") if taken else None


def _width(words: list[str], options: dict[str, bool]) -> int:
    """How many words the first option has, if it is one of `options`; otherwise 0."""
    if not words:
        return 0
    if words[0] in options:
        return 2 if options[words[0]] else 1
    return 1 if options.get(words[0].partition("=")[0]) else 0
