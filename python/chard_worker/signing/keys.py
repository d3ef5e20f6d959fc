"""Celery's key, certificates and serializer, with files that are read again when they change."""

import contextlib
import glob
import os
import time
from pathlib import Path
from typing import Any

from celery.exceptions import SecurityError
from celery.security.certificate import Certificate
from celery.security.key import PrivateKey
from celery.security.serialization import SecureSerializer
from celery.security.utils import get_digest_algorithm
from kombu import serialization
from kombu.utils.encoding import bytes_to_str, ensure_bytes

from .publishing import envelope
from .settings import SigningSettings


class Keys:
    """This process's signing key and the certificates that it trusts."""

    def __init__(self, settings: SigningSettings) -> None:
        self.digest_name = settings.digest
        self._settings = settings
        self._digest = get_digest_algorithm(settings.digest)
        self._texts: tuple[str, ...] = ()
        self._pair: tuple[Any, Any] | None = None
        self._next_check = 0.0
        self._trusted: dict[str, Any] = {}
        self._load_pair()

    def sign(self, data: bytes) -> tuple[bytes, bytes]:
        """The signer's ID and the signature."""
        if time.monotonic() >= self._next_check:
            self._next_check = time.monotonic() + 1
            # A renewal may be half written.
            with contextlib.suppress(OSError, ValueError, TypeError, SecurityError):
                self._load_pair()
        if not self._pair:
            raise SecurityError("cannot sign messages: no signing key is set")
        key, certificate = self._pair
        if certificate.has_expired():
            raise SecurityError(f"cannot sign messages: {self._settings.certificate} has expired; renew it and its key")
        return certificate.get_id().encode(), key.sign(data, self._digest)

    def verify(self, signer: str, data: bytes, signature: bytes) -> None:
        """Raises `SecurityError` unless a trusted certificate of `signer` confirms the signature."""
        self._load_trusted()
        errors = [SecurityError(f"the certificate {signer!r} is not in {self._settings.trusted}")]
        for certificate in self._trusted.values():
            if certificate.get_id() == signer:
                try:
                    certificate.verify(data, signature, self._digest)
                except Exception as error:
                    errors.append(SecurityError(f"invalid signature of {signer!r}: {error!r}"))
                else:
                    return
        raise errors[-1]

    def _load_pair(self) -> None:
        paths = self._settings.key, self._settings.certificate
        texts = tuple(Path(path).read_text() for path in paths if path)
        if texts == self._texts:
            return
        key = PrivateKey(texts[0], password=self._settings.key_password)
        certificate = Certificate(texts[1])
        if key._key.public_key().public_numbers() != certificate.get_pubkey().public_numbers():
            raise ValueError(f"the key in {paths[0]} does not match the certificate in {paths[1]}")
        self._pair = (key, certificate)
        self._texts = texts

    def _load_trusted(self) -> None:
        path = self._settings.trusted
        certificates = {}
        for name in glob.glob(os.path.join(path, "*") if os.path.isdir(path) else path):
            with contextlib.suppress(OSError, ValueError, SecurityError):
                text = Path(name).read_text()
                certificates[text] = self._trusted.get(text) or Certificate(text)
        self._trusted = certificates or self._trusted


class Serializer(SecureSerializer):  # type: ignore[misc]
    """Takes the place of the `auth` serializer, which reads its files only once."""

    def __init__(self, keys: Keys, serializer: str) -> None:
        super().__init__(digest=keys.digest_name, serializer=serializer)
        self._keys = keys

    def serialize(self, data: Any) -> bytes:
        content_type, encoding, body = serialization.dumps(data, serializer=self._serializer)
        return envelope(self._keys, ensure_bytes(body), content_type, encoding)

    def deserialize(self, data: Any) -> Any:
        try:
            fields = self._unpack(data)
        except (ValueError, IndexError) as error:
            raise SecurityError("the body is not in the format of Celery's auth serializer") from error
        self._keys.verify(bytes_to_str(fields["signer"]), fields["body"], fields["signature"])
        return serialization.loads(fields["body"], fields["content_type"], fields["content_encoding"], force=True)
