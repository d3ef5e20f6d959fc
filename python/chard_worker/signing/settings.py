"""The signing settings of a Python app. `SigningSettings.swift` has the same defaults."""

import os
import re
from dataclasses import dataclass, field
from typing import Any

from .._patches import environment

_SECONDS = {"ms": 0.001, "": 1, "s": 1, "m": 60, "h": 3600, "d": 86400}
_FLAGS = dict.fromkeys(("true", "yes", "on", "1"), True) | dict.fromkeys(("false", "no", "off", "0"), False)


@dataclass(frozen=True)
class SigningSettings:
    """The files and options with which this process signs and verifies."""

    #: None for a process that only verifies.
    key: str | None
    key_password: str | None = field(repr=False)
    certificate: str | None
    trusted: str
    digest: str
    max_age: int
    events: bool

    @classmethod
    def of(
        cls,
        app: Any,
        key: str | None,
        key_password: str | bytes | None,
        certificate: str | None,
        trusted: str | None,
        digest: str | None,
        max_age: float | None,
        events: bool | None,
    ) -> "SigningSettings":
        """Takes each setting from its argument, from its variable, or from the app, in that order."""
        conf = app.conf
        key = key or variable("key") or conf.security_key
        certificate = certificate or variable("certificate") or conf.security_certificate
        trusted = trusted or variable("trusted") or conf.security_cert_store
        only_verifies = not key and not certificate and variable("mode") == "optional"
        if not trusted or not (only_verifies or (key and certificate)):
            raise ValueError("signing needs a key, its certificate and the trusted certificates; set all three")

        password = key_password or variable("key_password") or conf.security_key_password
        if events is None:
            events = conf.event_serializer == "auth" or _flag(variable("events") or "false")

        return cls(
            key=os.path.abspath(key) if key else None,
            key_password=password.decode() if isinstance(password, bytes) else password,
            certificate=os.path.abspath(certificate) if certificate else None,
            trusted=os.path.abspath(trusted),
            digest=(digest or variable("digest") or conf.security_digest or "sha256").lower(),
            max_age=int(_seconds(variable("max_age") or "3d") if max_age is None else max_age),
            events=events,
        )


def variable(name: str) -> str | None:
    return environment.variable(f"CHARD_SIGNING_{name.upper()}")


def _flag(text: str) -> bool:
    if text.lower() not in _FLAGS:
        raise ValueError(f"CHARD_SIGNING_EVENTS must be true or false, not {text!r}")
    return _FLAGS[text.lower()]


def _seconds(text: str) -> float:
    match = re.fullmatch(r"((?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d+)?) ?(ms|s|m|h|d|)", text)
    if not match or not 1 <= (seconds := float(match[1]) * _SECONDS[match[2]]) <= 365 * _SECONDS["d"]:
        raise ValueError(f"CHARD_SIGNING_MAX_AGE must be a duration from 1s to 365d, such as 3d, not {text!r}")
    return seconds
