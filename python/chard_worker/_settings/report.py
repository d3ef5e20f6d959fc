"""Collects what cannot be translated."""

from dataclasses import dataclass, field


class Unsupported(Exception):
    """Chard must not run this app. The message is one line: what, why, and how to fix it."""


@dataclass
class Report:
    """The notes of one translation. They name settings and never quote a value that could be a secret."""

    for_file: bool
    notes: list[str] = field(default_factory=list)

    def note(self, text: str) -> None:
        if text not in self.notes:
            self.notes.append(text)

    def note_for_swift(self, text: str) -> None:
        """Notes something that Python honours under `-A`, so that only a file for Swift tasks loses it."""
        if self.for_file:
            self.note(text)

    def refuse(self, text: str) -> None:
        """Stops a worker. A file is written all the same, since its reader can still correct it."""
        if not self.for_file:
            raise Unsupported(text)
        self.note(text)
