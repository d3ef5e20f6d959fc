"""A CA whose certificates have exact validity periods, and HTTPS requests that use them."""
import datetime
import http.client
import ipaddress
import ssl
import uuid

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

SERVER = ExtendedKeyUsageOID.SERVER_AUTH
CLIENT = ExtendedKeyUsageOID.CLIENT_AUTH
PEM = serialization.Encoding.PEM


class Authority:
    def __init__(self, folder):
        self.folder = folder
        self.key = ec.generate_private_key(ec.SECP256R1())
        self.name = name()
        builder = self.builder(self.name, self.key, (-1, 24 * 365))
        builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        self.file = self.write(builder.sign(self.key, hashes.SHA256()).public_bytes(PEM))

    def issue(self, hours=(-1, 23), usage=(SERVER, CLIENT)):
        """The path of a file with a certificate for localhost and its key. `hours` are relative to now."""
        key = ec.generate_private_key(ec.SECP256R1())
        hosts = [x509.DNSName("localhost"), x509.IPAddress(ipaddress.ip_address("127.0.0.1"))]
        builder = self.builder(name(), key, hours).add_extension(x509.SubjectAlternativeName(hosts), critical=False)
        builder = builder.add_extension(x509.ExtendedKeyUsage(usage), critical=False)
        certificate = builder.sign(self.key, hashes.SHA256())
        secret = key.private_bytes(PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
        return self.write(certificate.public_bytes(PEM) + secret)

    def builder(self, subject, key, hours):
        start, end = (datetime.datetime.now(datetime.UTC) + datetime.timedelta(hours=one) for one in hours)
        return x509.CertificateBuilder(self.name, subject, key.public_key(), x509.random_serial_number(), start, end)

    def write(self, data):
        path = self.folder / f"{uuid.uuid4().hex[:8]}.pem"
        path.write_bytes(data)
        return str(path)


def name():
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, uuid.uuid4().hex)])


def request(port, path, ca, certificate=None, body=None, headers=None, newest=ssl.TLSVersion.MAXIMUM_SUPPORTED):
    """One request on a new connection to localhost. Returns the status and the text."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(ca)
    context.maximum_version = newest
    if certificate:
        # OpenSSL opens the path once for the certificate and once for the key. A renewal may replace it in between.
        with open(certificate, "rb") as file:
            context.load_cert_chain(f"/proc/self/fd/{file.fileno()}")
    connection = http.client.HTTPSConnection("localhost", port, timeout=60, context=context)
    try:
        connection.request("POST" if body else "GET", path, body, headers or {})
        response = connection.getresponse()
        return response.status, response.read().decode()
    finally:
        connection.close()
