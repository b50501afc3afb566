"""The server certificate, the bearer token and the kubeconfig that holds both."""

from __future__ import annotations

import base64
import ipaddress
import secrets
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, NamedTuple

import yaml
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from ksched.common.ownership import PRIVATE, OutputFile
from ksched.errors import InputError

NAME = "ksched"
"""Name of the cluster, user and context in the kubeconfig."""
_VALID = timedelta(days=30)


class Certificate(NamedTuple):
    """A self-signed certificate and its key, as PEM."""

    certificate: bytes
    key: bytes


def new_token() -> str:
    """Generate a cryptographically random token."""
    return secrets.token_urlsafe(32)


def new_certificate(host: str) -> Certificate:
    """Generate a certificate for ``host`` and loopback."""
    key = ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, NAME)])
    names: list[x509.GeneralName] = [x509.DNSName("localhost")]
    for address in dict.fromkeys(("127.0.0.1", "::1", host)):
        try:
            names.append(x509.IPAddress(ipaddress.ip_address(address)))
        except ValueError:
            names.append(x509.DNSName(address))
    now = datetime.now(UTC)
    certificate = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - timedelta(hours=1))
        .not_valid_after(now + _VALID)
        .add_extension(x509.SubjectAlternativeName(names), critical=False)
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .sign(key, hashes.SHA256())
    )
    private = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    return Certificate(certificate.public_bytes(serialization.Encoding.PEM), private)


def write_kubeconfig(path: Path, url: str, certificate: Certificate | None, token: str | None) -> None:
    """Write a kubeconfig for this server. Raise InputError rather than overwrite one for other clusters."""
    if path.exists() and not _is_ours(path):
        raise InputError(
            "the file exists and is not a kubeconfig written by ksched",
            where=str(path),
            hint="choose another name with --kubeconfig",
        )
    cluster: dict[str, Any] = {"server": url}
    if certificate is not None:
        cluster["certificate-authority-data"] = base64.b64encode(certificate.certificate).decode()
    content = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": NAME,
        "clusters": [{"name": NAME, "cluster": cluster}],
        "users": [{"name": NAME, "user": {"token": token} if token else {}}],
        "contexts": [{"name": NAME, "context": {"cluster": NAME, "user": NAME}}],
    }
    OutputFile(path).write(yaml.safe_dump(content, sort_keys=False).encode(), PRIVATE)


def _is_ours(path: Path) -> bool:
    try:
        content = yaml.safe_load(path.read_text("utf-8"))
        return [cluster["name"] for cluster in content["clusters"]] == [NAME]
    except (OSError, UnicodeDecodeError, yaml.YAMLError, KeyError, TypeError):
        return False
