"""ksched trusts a real api-server exactly if kubectl does, with the TLS defaults of any version of Python."""

import asyncio
import ssl
import subprocess
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address

import pytest
import yaml
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from ksched.errors import InputError
from ksched.live.connection import Connection
from ksched.traces.prometheus.client import Access, Client
from tests.prometheus.server import http_server

pytestmark = pytest.mark.slow
PEM = serialization.Encoding.PEM


class Issued:
    """A certificate without keyUsage and key identifiers, as older clusters have. With ``names``, it is a server's."""

    def __init__(self, folder, name, issuer=None, names=()):
        self.key = ec.generate_private_key(ec.SECP256R1())
        self.subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])
        issuer = issuer or self
        now = datetime.now(UTC)
        builder = x509.CertificateBuilder(issuer.subject, self.subject, self.key.public_key(), 1)
        builder = builder.not_valid_before(now - timedelta(days=1)).not_valid_after(now + timedelta(days=1))
        extension = x509.SubjectAlternativeName(names) if names else x509.BasicConstraints(True, None)
        certificate = builder.add_extension(extension, critical=not names).sign(issuer.key, hashes.SHA256())
        self.file = folder / f"{name}.crt"
        self.file.write_bytes(certificate.public_bytes(PEM))
        self.key_file = folder / f"{name}.key"
        self.key_file.write_bytes(
            self.key.private_bytes(PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
        )


@pytest.fixture
def server(tmp_path):
    """A certificate from an intermediate authority. The files root.crt, middle.crt and stranger.crt lie beside it."""
    Issued(tmp_path, "stranger")
    middle = Issued(tmp_path, "middle", Issued(tmp_path, "root"))
    issued = Issued(tmp_path, "server", middle, [x509.DNSName("cluster.test"), x509.IPAddress(ip_address("127.0.0.1"))])
    issued.file.write_bytes(issued.file.read_bytes() + middle.file.read_bytes())
    return issued


async def connects(kubeconfig):
    async with Connection(kubeconfig, print) as connection:
        try:
            await connection.version()
        except InputError as error:
            assert "certificate verify failed" in error.message
            return False
    return True


@pytest.mark.needs("kubectl")
def test_the_api_server_is_verified_as_by_kubectl(control_plane, server, tmp_path, monkeypatch):
    control_plane.stop_apiserver()
    # The fixture's own requests name no server, and still get its certificate.
    control_plane._apiserver_flags = [f"--tls-sni-cert-key={server.file},{server.key_file}:cluster.test,other.test"]
    control_plane.start_apiserver()
    config = yaml.safe_load(control_plane.kubeconfig.read_text())
    kubeconfig = tmp_path / "kubeconfig"
    create = ssl.create_default_context

    for authority, name, is_trusted in [
        ("root", "cluster.test", True),
        ("middle", "cluster.test", True),
        ("stranger", "cluster.test", False),
        ("root", "other.test", False),
    ]:
        trust = {"certificate-authority": str(tmp_path / f"{authority}.crt"), "tls-server-name": name}
        config["clusters"][0]["cluster"] = {"server": control_plane.url, **trust}
        kubeconfig.write_text(yaml.safe_dump(config))
        kubectl = subprocess.run(["kubectl", "--kubeconfig", kubeconfig, "get", "--raw=/version"], capture_output=True)
        assert (kubectl.returncode == 0) == is_trusted, kubectl.stderr
        for flags in (ssl.VERIFY_DEFAULT, ssl.VERIFY_X509_STRICT | ssl.VERIFY_X509_PARTIAL_CHAIN):  # 3.12 and 3.13

            def create_with_flags(*arguments, flags=flags, **options):
                context = create(*arguments, **options)
                context.verify_flags = flags
                return context

            monkeypatch.setattr(ssl, "create_default_context", create_with_flags)
            assert asyncio.run(connects(kubeconfig)) == is_trusted, (authority, name, flags)


def test_prometheus_is_verified_in_the_same_way(server, tmp_path):
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(server.file, server.key_file)

    def query(address, authority):
        return Client(address, Access(ca_certificate=tmp_path / f"{authority}.crt")).get("query", {})

    with http_server(lambda request: (200, '{"status": "success", "data": {"result": []}}'), tls) as address:
        assert query(address, "root") == query(address, "middle") == []
        with pytest.raises(InputError, match="TLS connection failed"):
            query(address, "stranger")
        with pytest.raises(InputError, match="TLS connection failed"):
            query(address.replace("127.0.0.1", "localhost"), "root")
