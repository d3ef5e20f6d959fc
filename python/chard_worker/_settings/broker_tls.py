"""`broker_use_ssl` as `broker.tls`, following `SSLTransport` in py-amqp's `amqp/transport.py`."""

import os
import ssl
from collections.abc import Mapping
from typing import Any

from .report import Report, Unsupported

_WITHOUT_EFFECT = ("do_handshake_on_connect", "suppress_ragged_eofs", "server_side")
_PROTOCOLS = (ssl.PROTOCOL_TLS_CLIENT, ssl.PROTOCOL_TLS, ssl.PROTOCOL_TLSv1_2)


def translate(given: object, host: str, report: Report) -> dict[str, Any]:
    """Returns the `broker.tls` section, or raises `Unsupported` for an option that Chard cannot honour.

    `given` comes from `tls.broker_options`, so the worker checks the certificate as the app's own connections do.
    """
    if not isinstance(given, Mapping | bool | int | str):
        raise Unsupported(
            f"Chard cannot use a {type(given).__name__} as broker_use_ssl; give a dict with ca_certs, certfile, "
            "keyfile and cert_reqs"
        )

    options = dict(given) if isinstance(given, Mapping) else {}
    # kombu reads a server_hostname of None as "the URL's host".
    name = (options.pop("server_hostname") or host) if "server_hostname" in options else None
    options = {key: value for key, value in options.items() if value is not None and key not in _WITHOUT_EFFECT}
    options |= _context(options.pop("context", {}))

    protocol = options.pop("ssl_version", ssl.PROTOCOL_TLS_CLIENT)
    if protocol not in _PROTOCOLS:
        options["ssl_version"] = protocol

    min_version = options.pop("tls_minimum_version", ssl.TLSVersion.TLSv1_2)
    if options.get("tls_maximum_version") in (ssl.TLSVersion.TLSv1_3, ssl.TLSVersion.MAXIMUM_SUPPORTED):
        del options["tls_maximum_version"]

    checks_name = bool(options.pop("check_hostname", name is not None))
    verifies = options.pop("cert_reqs", ssl.CERT_REQUIRED) != ssl.CERT_NONE
    ca_file, certificate, key = (options.pop(option, None) for option in ("ca_certs", "certfile", "keyfile"))
    if options:
        raise Unsupported(
            f"Chard cannot honour {', '.join(sorted(options))} in broker_use_ssl; remove it there and enforce it in "
            "RabbitMQ's ssl_options"
        )
    if verifies and checks_name and name and name.lower() != host.lower():
        raise Unsupported(
            "Chard checks the broker's certificate against the host in broker_url, but server_hostname in "
            "broker_use_ssl differs; use that name in the URL"
        )

    # Python reads the key from the certificate's file if it has no file of its own.
    section = _files(report, ca=ca_file) | _files(report, certificate=certificate, key=key or certificate)
    if min_version in (ssl.TLSVersion.TLSv1_3, ssl.TLSVersion.MAXIMUM_SUPPORTED):
        section["min_version"] = "1.3"
    if not verifies:
        section["verify"] = False
    elif not checks_name:
        section["verify_hostname"] = False
    return section


def _context(context: object) -> dict[str, Any]:
    """Converts the option `context` to the equivalent top-level options.

    py-amqp's `context` holds the arguments of `ssl.create_default_context`.
    """
    if not isinstance(context, Mapping):
        raise Unsupported("Chard cannot use an SSLContext in broker_use_ssl; give ca_certs, certfile and keyfile")
    options = {
        "ca_certs" if key == "cafile" else key: value
        for key, value in context.items()
        if value is not None and key != "purpose"
    }
    return options


def _files(report: Report, **paths: str | os.PathLike[str] | None) -> dict[str, Any]:
    """Returns all of the paths or none, because Chard rejects a certificate without its key."""
    if not all(paths.values()):
        return {}
    files = {key: os.fspath(path) for key, path in paths.items() if path}
    for path in files.values():
        if not os.access(path, os.R_OK):
            settings = " and ".join(f"broker.tls.{key}" for key in files)
            advice = f"set {settings} where it exists" if report.for_file else "correct the path or its permissions"
            report.refuse(f"broker_use_ssl names {path}, which cannot be read; {advice}")
            return {}
    return files
