"""The key file and the ciphertext. `Sources/IO/ChardCrypto/Encryption` defines both."""

import base64
import functools
import hmac
import logging
import os
import re
import time
from typing import Any

from celery.exceptions import ImproperlyConfigured

PREFIX = "chard:1:"

_FORMAT = re.compile(r"(chard:1:([0-9a-f]{8}):)(.*)", re.DOTALL)
_SALT_BYTES = 16
_NONCE_BYTES = 12
_TAG_BYTES = 16
#: GCM with random nonces allows 2^32 messages for one subkey. Forked children share a subkey, and count separately.
_MOST_USES = 1 << 20
_MAX_FILE_BYTES = 64 << 10

logger = logging.getLogger("chard_worker.encryption")


class DecryptionError(ValueError):
    """The data is damaged, or its key is not in the key file."""


class MissingKey(DecryptionError):
    """The data can be read once an operator has added its key."""


class KeyRing:
    """The keys of one file, which is read again every second while it is in use."""

    def __init__(self, path: str) -> None:
        self._path = path
        self._keys = _read(path)
        self._next_read = time.monotonic() + 1
        self._last_error = ""
        self._salt = os.urandom(_SALT_BYTES)
        self._uses = 0

    def encrypt(self, plain: bytes) -> str:
        """Encrypts with the active key, and returns `chard:1:KEY_ID:BASE64`."""
        id, key = next(iter(self._current().items()))
        self._uses += 1
        if self._uses > _MOST_USES:
            self._salt = os.urandom(_SALT_BYTES)
            self._uses = 0
        header = f"{PREFIX}{id}:"
        salt = self._salt
        nonce = os.urandom(_NONCE_BYTES)
        sealed = _cipher(key, salt).encrypt(nonce, plain, header.encode())
        return header + base64.b64encode(salt + nonce + sealed).decode()

    def key(self, id: str) -> bytes | None:
        # The sender may have seen a new key in the last second.
        return self._current().get(id) or self._current(reread=True).get(id)

    def _current(self, reread: bool = False) -> dict[str, bytes]:
        if reread or time.monotonic() > self._next_read:
            self._next_read = time.monotonic() + 1
            try:
                self._keys = _read(self._path)
                self._last_error = ""
            except ImproperlyConfigured as error:
                if self._last_error != str(error):
                    logger.error("%s; the previous encryption keys stay in use", error)
                self._last_error = str(error)
        return self._keys


_ring: KeyRing | None = None
_writes = False


def load(path: str, *, write: bool) -> None:
    """Reads the key file for this process. With `write`, new data is encrypted too."""
    global _ring, _writes
    try:
        import cryptography  # noqa: F401
    except ImportError:
        raise ImproperlyConfigured("encryption needs a library; run `pip install cryptography`") from None
    _ring = KeyRing(path)
    _writes = write


def for_writing() -> KeyRing | None:
    """Returns the keys to encrypt with, or None if this process does not encrypt."""
    return _ring if _writes else None


def decrypt(text: str) -> bytes:
    """Reverses `KeyRing.encrypt`, or raises `DecryptionError`."""
    parts = _FORMAT.fullmatch(text)
    data = _from_base64(parts[3]) if parts else b""
    if not parts or len(data) < _SALT_BYTES + _NONCE_BYTES + _TAG_BYTES:
        raise DecryptionError("the encrypted data is damaged")
    if _ring is None:
        raise MissingKey("the data is encrypted; call chard_worker.encryption.setup(app, key_file)")
    if (key := _ring.key(parts[2])) is None:
        raise MissingKey(f"the data is encrypted with the key {parts[2]}, which is not in the key file")

    from cryptography.exceptions import InvalidTag

    salt = data[:_SALT_BYTES]
    nonce = data[_SALT_BYTES : _SALT_BYTES + _NONCE_BYTES]
    sealed = data[_SALT_BYTES + _NONCE_BYTES :]
    try:
        return bytes(_cipher(key, salt).decrypt(nonce, sealed, parts[1].encode()))
    except InvalidTag:
        raise DecryptionError("the encrypted data is damaged or has been altered") from None


@functools.lru_cache(maxsize=1024)
def _cipher(key: bytes, salt: bytes) -> Any:
    """Returns AES-GCM with the subkey that is derived from the key and the salt."""
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM

    return AESGCM(hmac.digest(key, b"encrypt" + salt, "sha256"))


def _read(path: str) -> dict[str, bytes]:
    """The keys by ID. The first is the active one."""
    try:
        with open(path, "rb") as file:
            content = file.read(_MAX_FILE_BYTES + 1)
    except OSError as error:
        raise ImproperlyConfigured(f"cannot read the key file {path}: {error.strerror}") from None

    if len(content) > _MAX_FILE_BYTES:
        raise ImproperlyConfigured(f"{path} is larger than 64 KiB; check the path")
    keys = {}
    for number, line in enumerate(content.decode("utf-8-sig", errors="replace").splitlines(), 1):
        if text := line.partition("#")[0].strip():
            if len(key := _from_base64(text)) != 32:
                raise ImproperlyConfigured(f"line {number} of {path} is not a key of 32 bytes in base64")
            keys[hmac.digest(key, b"id", "sha256").hex()[:8]] = key

    if not keys:
        raise ImproperlyConfigured(f"{path} contains no key; run `chard encryption add-key`")
    return keys


def _from_base64(text: str) -> bytes:
    try:
        return base64.b64decode(text, validate=True)
    except ValueError:
        return b""
