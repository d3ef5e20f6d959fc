"""Keys and certificates for signed messages, and Celery's own serializer for them."""

import datetime
from pathlib import Path

from celery.security.certificate import Certificate, FSCertStore
from celery.security.key import PrivateKey
from celery.security.serialization import SecureSerializer
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import rsa


class Signer:
    """A self-signed certificate in `folder`, which is also put into `folder/trusted` unless `is_trusted` is false."""

    def __init__(self, folder: Path, name: str, is_trusted: bool = True, seconds: float = 86_400) -> None:
        self.key = folder / f"{name}.key"
        self.certificate = folder / f"{name}.pem"
        self.trusted = folder / "trusted"
        key = rsa.generate_private_key(65537, 2048)
        now = datetime.datetime.now(datetime.UTC)
        issuer = x509.Name(
            [
                x509.NameAttribute(x509.NameOID.ORGANIZATION_NAME, "Müller, Inc."),
                x509.NameAttribute(x509.NameOID.COMMON_NAME, name),
            ]
        )
        day = datetime.timedelta(days=1)
        pem = serialization.Encoding.PEM
        end = now + datetime.timedelta(seconds=seconds)
        builder = x509.CertificateBuilder(issuer, issuer, key.public_key(), x509.random_serial_number(), now - day, end)
        self.key.write_bytes(key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()))
        self.certificate.write_bytes(builder.sign(key, hashes.SHA256()).public_bytes(pem))
        self.trusted.mkdir(exist_ok=True)
        if is_trusted:
            (self.trusted / f"{name}.pem").write_bytes(self.certificate.read_bytes())

    def settings(self, **more: object) -> dict[str, object]:
        """The `signing` section."""
        return {"key": str(self.key), "certificate": str(self.certificate), "trusted": str(self.trusted), **more}

    def variables(self, **more: object) -> dict[str, str]:
        return {f"CHARD_SIGNING_{name.upper()}": str(value) for name, value in self.settings(**more).items()}

    def setup_security(self, serializer: str = "json") -> str:
        """Python source that configures `app` as Celery's manual does. It changes kombu for the whole process."""
        return (
            "app.conf.update(task_serializer='auth', event_serializer='auth', accept_content=['auth'], "
            "result_accept_content=['json'])\n"
            f"app.setup_security(key={str(self.key)!r}, cert={str(self.certificate)!r}, store={str(self.trusted)!r}, "
            f"serializer={serializer!r})\n"
        )

    @property
    def serializer(self) -> SecureSerializer:
        key = PrivateKey(self.key.read_text())
        certificate = Certificate(self.certificate.read_text())
        return SecureSerializer(key, certificate, FSCertStore(str(self.trusted)))
