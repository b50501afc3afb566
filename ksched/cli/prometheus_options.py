"""The options by which commands reach a Prometheus server."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Any

import typer


def prometheus_option(name: str, metavar: str, text: str) -> Any:
    """Declare an option that the help lists under Prometheus."""
    return typer.Option(name, metavar=metavar, help=text, rich_help_panel="Prometheus")


Select = Annotated[
    list[str] | None, prometheus_option("--select", "LABEL=VALUE", "Choose one cluster of a shared store; repeatable.")
]
Header = Annotated[
    list[str] | None, prometheus_option("--header", "'NAME: VALUE'", "Send this HTTP header; repeatable.")
]
TokenFile = Annotated[Path | None, prometheus_option("--token-file", "FILE", "Send this bearer token.")]
User = Annotated[str | None, prometheus_option("--user", "NAME[:PASSWORD]", "Use basic authentication.")]
PasswordFile = Annotated[Path | None, prometheus_option("--password-file", "FILE", "The password of --user.")]
CaCert = Annotated[Path | None, prometheus_option("--ca-cert", "FILE", "Trust this certificate authority (PEM).")]
Cert = Annotated[Path | None, prometheus_option("--cert", "FILE", "Send this client certificate (PEM).")]
Key = Annotated[Path | None, prometheus_option("--key", "FILE", "The private key of --cert.")]
