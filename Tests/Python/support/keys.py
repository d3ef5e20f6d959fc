"""Key files for encryption and signing."""

import base64
import datetime
import functools

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import rsa

OLD_KEY = bytes(range(32))
NEW_KEY = bytes(range(32, 64))


def write_keys(path, *keys):
    path.write_bytes(b"".join(base64.b64encode(key) + b"\n" for key in keys))
    return path


@functools.cache
def identity(name, days=1):
    """A private key and its certificate, in PEM. The key is short, because loading one checks its primes."""
    key = rsa.generate_private_key(65537, 1024)
    now = datetime.datetime.now(datetime.UTC)
    subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])
    begin = now - datetime.timedelta(days=9)
    end = now + datetime.timedelta(days=days)
    builder = x509.CertificateBuilder(subject, subject, key.public_key(), x509.random_serial_number(), begin, end)
    pem = serialization.Encoding.PEM
    private = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    return private, builder.sign(key, hashes.SHA256()).public_bytes(pem)
