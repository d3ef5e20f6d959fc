"""Splits Chard's command line into the parts for Celery's parser and for Chard's."""

from dataclasses import dataclass

#: Celery's options that come before the command, and whether each takes a value.
_GLOBAL = {
    "-A": True,
    "--app": True,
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
#: How `ImplicitApp.swift` asks for Celery's default app, which takes its settings from a module.
_DEFAULT_APP = ["-A", "celery:current_app"]


@dataclass
class CommandLine:
    """A command line, split at the name of the command."""

    #: For Celery, before the command.
    globals: list[str]
    command: str
    rest: list[str]

    @classmethod
    def parse(cls, arguments: list[str]) -> "CommandLine":
        """Splits the arguments, and moves global options that follow the command in front of it."""
        line = cls.split(arguments)
        line.globals += line.take(_MOVABLE)
        return line

    @classmethod
    def split(cls, arguments: list[str]) -> "CommandLine":
        """Splits the arguments at the command, and leaves the words after it where they are."""
        arguments = arguments[2:] if arguments[:2] == _DEFAULT_APP else arguments
        position = 0
        while width := _width(arguments[position:], _GLOBAL):
            position += width
        command, *rest = arguments[position:] or [""]
        return cls(arguments[:position], command, rest)

    def take(self, options: dict[str, bool]) -> list[str]:
        """Removes these options from the rest and returns them."""
        taken: list[str] = []
        kept: list[str] = []
        rest = self.rest
        while rest and rest[0] != "--":
            if width := _width(rest, options):
                taken += rest[:width]
                rest = rest[width:]
            else:
                kept.append(rest[0])
                rest = rest[1:]
        self.rest = kept + rest
        return taken

    def take_value(self, option: str) -> str | None:
        """Removes an option from the rest, and returns its last value."""
        taken = self.take({option: True})
        return taken[-1].removeprefix(option + "=") if taken else None


def _width(words: list[str], options: dict[str, bool]) -> int:
    """How many words the first option has, if it is one of `options`; otherwise 0."""
    if not words:
        return 0
    if words[0] in options:
        return 2 if options[words[0]] else 1
    # As `--broker=URL` or `-bURL`.
    return 1 if options.get(words[0].partition("=")[0]) or options.get(words[0][:2]) else 0
