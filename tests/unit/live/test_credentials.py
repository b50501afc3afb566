"""Which credential a kubeconfig gives, and when its files are read again. No request is sent."""

import asyncio
from types import SimpleNamespace

import pytest

from ksched.errors import InputError
from ksched.live import credentials
from ksched.live.credentials import REREAD_S, Credentials
from ksched.live.kubeconfig import load_kubeconfig
from tests.unit.live.test_kubeconfig import EXEC_V1, write

pytestmark = pytest.mark.slow


class Client:
    def __init__(self, folder, monkeypatch, **user):
        self.now_s = 1000
        monkeypatch.setattr(credentials, "time", SimpleNamespace(time=lambda: self.now_s))
        self.credentials = Credentials(load_kubeconfig(write(folder, user=user)))

    def token_after(self, seconds):
        self.now_s += seconds
        self.last = asyncio.run(self.credentials.get())
        return self.last.headers["Authorization"].removeprefix("Bearer ")


def test_a_token_file_is_read_again_after_a_minute_and_its_last_content_outlasts_it(tmp_path, monkeypatch):
    client = Client(tmp_path, monkeypatch, token="inline", tokenFile="token")
    assert client.token_after(0) == "inline"
    context = client.last.tls
    (tmp_path / "token").write_text("first")
    assert [client.token_after(REREAD_S - 1), client.token_after(1)] == ["inline", "first"]
    (tmp_path / "token").unlink()
    assert client.token_after(REREAD_S) == "first"
    (tmp_path / "token").write_text("second")
    assert [client.token_after(REREAD_S - 1), client.token_after(1)] == ["first", "second"]
    assert client.last.tls is context


def test_a_missing_plugin_is_reported_with_its_own_hint(tmp_path, monkeypatch):
    plugin = {"command": "./absent", "apiVersion": EXEC_V1, "interactiveMode": "Never", "installHint": "install it"}
    with pytest.raises(InputError, match="missing or not executable") as refusal:
        Client(tmp_path, monkeypatch, exec=plugin).token_after(0)
    assert refusal.value.hint == "install it"
