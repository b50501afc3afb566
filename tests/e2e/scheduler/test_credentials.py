"""With the same kubeconfig, a real api-server takes ksched for the same user as kubectl, or both fail."""

import asyncio
import base64
import json
import subprocess
import sys
from contextlib import suppress

import pytest

from ksched.cluster.apiserver.errors import ApiError
from ksched.errors import InputError
from ksched.live import credentials, kubeconfig
from ksched.live.connection import Connection, Unreachable
from ksched.testing.conformance.control_plane import PROGRAMS
from tests.control_plane import ControlPlane
from tests.e2e.scheduler.test_certificates import Issued
from tests.unit.live.harness import in_loop
from tests.unit.live.test_kubeconfig import write

pytestmark = [pytest.mark.slow, pytest.mark.needs("kubectl", *PROGRAMS)]
V1 = "client.authentication.k8s.io/v1"
REVIEWS = "/apis/authentication.k8s.io/v1/selfsubjectreviews"
PLUGIN = """#!/bin/sh
echo "$KUBERNETES_EXEC_INFO" >> "${0%/*}/requests"
cat "${0%/*}/$1$SUFFIX"
"""


@pytest.fixture(scope="module")
def plane(tmp_path_factory):
    """Knows the tokens of ann and bob, and the certificates of carl and dora. Their files are in its folder."""
    folder = tmp_path_factory.mktemp("credentials")
    authority = Issued(folder, "clients")
    for name in ("carl", "dora"):
        Issued(folder, name, authority)
    made = ControlPlane(folder, [f"--client-ca-file={authority.file}"])
    with (folder / "tokens.csv").open("a") as tokens:
        tokens.write("t-ann,ann,2,system:masters\nt-bob,bob,3\n")
    (folder / "bob.token").write_text("t-bob\n")
    (folder / "empty.token").write_text("\n")
    (folder / "login").write_text(PLUGIN)
    (folder / "login").chmod(0o755)
    prints(folder / "bob.json", token="t-bob")
    prints(folder / "beta.json", f"{V1}beta1", token="t-bob")
    prints(folder / "carl.json", **key_pair(folder, "carl"))
    prints(folder / "half.json", clientCertificateData=(folder / "carl.crt").read_text())
    prints(folder / "nothing.json")
    with made:
        yield made


def prints(path, version=V1, **status):
    path.write_text(json.dumps({"kind": "ExecCredential", "apiVersion": version, "status": status}))


def key_pair(folder, name):
    files = {"clientCertificateData": f"{name}.crt", "clientKeyData": f"{name}.key"}
    return {key: (folder / file).read_text() for key, file in files.items()}


def plugin(*args, **more):
    return {"exec": {"command": "./login", "args": args, "apiVersion": V1, "interactiveMode": "Never", **more}}


def config_of(plane, user, cluster=None):
    """Write a kubeconfig. The value of a key that ends in -data is the name of a file to embed."""

    def embedded(section):
        files = {key: plane.folder / value for key, value in section.items() if key.endswith("-data")}
        return section | {key: base64.b64encode(file.read_bytes()).decode() for key, file in files.items()}

    cluster = {"server": plane.url, "certificate-authority": "server.crt", **(cluster or {})}
    return write(plane.folder, embedded(cluster), embedded(user))


async def whoami(connection):
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}
    return (await connection.request("POST", REVIEWS, body=review))["status"]["userInfo"]


async def user_of_ksched(path):
    with suppress(InputError, ApiError):
        async with Connection(path, print) as connection:
            return await whoami(connection)
    return None


def user_of_kubectl(path):
    command = ["kubectl", "--kubeconfig", path, "auth", "whoami", "-o", "json"]
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True)
    return None if done.returncode else json.loads(done.stdout)["status"]["userInfo"]


ANN = {"token": "t-ann"}
CARL = {"client-certificate": "carl.crt", "client-key": "carl.key"}
EXTRA = {"example.org/Scope%": ["a", "b"]}
CASES = [
    ("ann", ANN | {"unknown": 1, "as-user-extra": {}, "exec": None}, {"disable-compression": True}),
    ("viewer", ANN | {"as": "viewer", "as-uid": "7", "as-groups": ["x", "y"], "as-user-extra": EXTRA}, {}),
    ("bob", {"tokenFile": "bob.token"}, {}),
    ("bob", ANN | {"tokenFile": "bob.token"}, {}),
    ("ann", ANN | {"tokenFile": "missing.token"}, {}),
    ("carl", CARL, {}),
    ("carl", CARL | ANN, {}),
    ("carl", {"client-certificate-data": "carl.crt", "client-key-data": "carl.key"}, {}),
    ("bob", plugin("bob.json"), {}),
    ("bob", plugin("bob", env=[{"name": "SUFFIX", "value": ".json"}]), {}),
    ("bob", plugin("beta.json", apiVersion=f"{V1}beta1", interactiveMode=None), {}),
    ("carl", plugin("carl.json"), {}),
    ("ann", ANN | plugin("bob.json"), {}),
    ("ann", ANN, {"certificate-authority": "", "certificate-authority-data": "server.crt"}),
    ("ann", ANN, {"certificate-authority": "", "insecure-skip-tls-verify": True}),
    (None, ANN, {"certificate-authority": ""}),
    (None, ANN, {"certificate-authority": "bob.token"}),
    (None, ANN, {"certificate-authority-data": "server.crt"}),
    (None, ANN, {"insecure-skip-tls-verify": True}),
    (None, ANN | {"as-groups": ["x"]}, {}),
    (None, ANN | {"username": "ann", "password": "p"}, {}),
    (None, {"token": "t-bob", "as": "ann"}, {}),
    (None, {"token": "t-ann\n"}, {}),
    (None, {"tokenFile": "missing.token"}, {}),
    (None, {"tokenFile": "empty.token"}, {}),
    (None, {"client-certificate": "carl.crt"}, {}),
    (None, CARL | {"client-key": "dora.key"}, {}),
    (None, plugin("missing.json"), {}),
    (None, plugin("bob.token"), {}),
    (None, plugin("beta.json"), {}),
    (None, plugin("half.json"), {}),
    (None, plugin("nothing.json"), {}),
    (None, plugin("bob.json", command="login"), {}),
    (None, plugin("bob.json", interactiveMode="Always"), {}),
    (None, plugin("bob.json", interactiveMode=None), {}),
]


def test_each_field_has_the_same_effect_as_in_kubectl(plane):
    for name, user, cluster in CASES:
        path = config_of(plane, user, cluster)
        found = asyncio.run(user_of_ksched(path))
        assert found == user_of_kubectl(path), (user, cluster)
        assert (found and found["username"]) == name, (user, cluster)


def test_a_plugin_is_told_the_same_as_by_kubectl(plane):
    extension = {"name": "client.authentication.k8s.io/exec", "extension": {"audience": "ours"}}
    cluster = {"tls-server-name": "localhost", "disable-compression": True, "extensions": [extension]}
    for provides in (False, True):
        path = config_of(plane, plugin("bob.json", provideClusterInfo=provides), cluster)
        assert asyncio.run(user_of_ksched(path)) == user_of_kubectl(path)
        ours, theirs = (plane.folder / "requests").read_text().replace("\n\n", "\n").splitlines()[-2:]
        assert json.loads(ours) == json.loads(theirs)
        assert ("ours" in ours) == provides


@in_loop
async def test_a_plugin_runs_again_after_an_expiry_or_a_refusal_and_its_failure_sends_nothing(plane):
    output = plane.folder / "changing.json"
    past = {"expirationTimestamp": "2001-01-01T00:00:00Z"}
    prints(output, **key_pair(plane.folder, "carl"), **past)
    lines = []
    async with Connection(config_of(plane, plugin(output.name)), lines.append) as connection:
        assert (await whoami(connection))["username"] == "carl"
        output.unlink()
        with pytest.raises(Unreachable, match="failed with exit code 1"):
            await connection.request("GET", "/version")  # which anonymous users may read
        prints(output, token="revoked")
        with pytest.raises(ApiError, match="401"):
            await whoami(connection)
        prints(output, **key_pair(plane.folder, "dora"))
        runs = (plane.folder / "requests").read_text()
        users = await asyncio.gather(*(whoami(connection) for _ in range(5)))
        assert [user["username"] for user in users] == ["dora"] * 5
        assert len((plane.folder / "requests").read_text().splitlines()) == len(runs.splitlines()) + 1
    assert "without a credential" in lines[0]


@in_loop
async def test_rotated_files_are_read_again_but_not_the_context(plane, monkeypatch):
    def install(name, *suffixes):
        for suffix in suffixes:
            (plane.folder / f"rotated.{suffix}").write_bytes((plane.folder / f"{name}.{suffix}").read_bytes())

    monkeypatch.setattr(credentials, "REREAD_S", 0)
    install("carl", "crt", "key")
    path = config_of(plane, {"client-certificate": "rotated.crt", "client-key": "rotated.key"})
    async with Connection(path, print) as connection:
        config_of(plane, ANN)
        install("dora", "crt")
        assert (await whoami(connection))["username"] == "carl"
        install("dora", "key")
        assert (await whoami(connection))["username"] == "dora"


@in_loop
async def test_a_pod_follows_the_token_of_its_service_account(plane, tmp_path, monkeypatch):
    monkeypatch.setattr(kubeconfig, "SERVICE_ACCOUNT", tmp_path)
    monkeypatch.delenv("KUBECONFIG", raising=False)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", plane.url.rpartition(":")[2])
    (tmp_path / "ca.crt").write_bytes((plane.folder / "server.crt").read_bytes())
    (tmp_path / "token").write_text("expired")
    async with Connection(None, print) as connection:
        (tmp_path / "token").write_text("t-bob")
        assert (await whoami(connection))["username"] == "bob"


@in_loop
async def test_requests_pass_through_the_proxy(plane):
    heads = []

    async def copy(reader, writer):
        with suppress(OSError):
            while chunk := await reader.read(65536):
                writer.write(chunk)
        writer.close()

    async def tunnel(reader, writer):
        heads.append((await reader.readuntil(b"\r\n\r\n")).decode())
        from_server, to_server = await asyncio.open_connection("127.0.0.1", int(plane.url.rpartition(":")[2]))
        writer.write(b"HTTP/1.1 200 OK\r\n\r\n")
        tunnels.append(asyncio.gather(copy(reader, to_server), copy(from_server, writer)))

    tunnels = []
    async with await asyncio.start_server(tunnel, "127.0.0.1") as proxy:
        address = f"http://me:pw@127.0.0.1:{proxy.sockets[0].getsockname()[1]}"
        found = await user_of_ksched(config_of(plane, ANN | {"as": "viewer"}, {"proxy-url": address}))
        await asyncio.gather(*tunnels)
    assert found["username"] == "viewer"
    (head,) = heads
    assert head.startswith(f"CONNECT {plane.url.removeprefix('https://')} ")
    assert f"Proxy-Authorization: Basic {base64.b64encode(b'me:pw').decode()}" in head
    assert "t-ann" not in head


def test_the_scheduler_has_only_the_rights_of_the_impersonated_user(plane):
    command = [sys.executable, "-m", "ksched", "scheduler", "--bind", "--scheduler-name", "mine"]
    command += ["--kubeconfig", config_of(plane, ANN | {"as": "viewer"})]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert done.returncode == 2
    assert 'User "viewer" cannot list' in done.stderr
