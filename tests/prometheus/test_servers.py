"""Limits, failures and credentials. Each server here is a real Prometheus, or a small one in front of it."""

import base64
import itertools
import json
import shutil
import socket
import ssl
import subprocess
from types import SimpleNamespace
from urllib.parse import parse_qs, urlsplit

import pytest
from typer.testing import CliRunner

from ksched.cli.app import app
from ksched.errors import InputError
from ksched.traces.prometheus import client
from ksched.traces.prometheus.client import RETRY_DELAYS_S, Access, Client
from tests.prometheus.cluster import stamp
from tests.prometheus.reading import read
from tests.prometheus.server import forward, http_server, prometheus

SECRET = "s3cr3t-t0ken"
EMPTY = {"status": "success", "data": {"resultType": "vector", "result": []}}


@pytest.fixture(scope="module")
def expected(store):
    return read(store).content_hash


def test_a_query_that_is_too_large_is_divided(stored, tmp_path, expected):
    with (
        prometheus(shutil.copytree(stored, tmp_path / "limited"), "--query.max-samples=900") as limited,
        http_server(lambda request: answers.append(forward(limited, request.path)) or answers[-1]) as address,
    ):
        answers = []
        assert read(address).content_hash == expected
    assert 422 in [status for status, _ in answers]


def test_a_limit_that_no_division_meets_is_reported(stored, tmp_path):
    with (
        prometheus(shutil.copytree(stored, tmp_path / "limited"), "--query.max-samples=5") as limited,
        pytest.raises(InputError, match=r"too many samples.*even for \d+ s"),
    ):
        read(limited)


def test_temporary_failures_are_retried(store, expected):
    failures = [(502, "Bad Gateway"), None, (429, "too many requests"), (200, '{"status":"succ'), None]
    failures += [(200, "{}", {"Content-Length": 99}), None]
    turns = itertools.cycle(failures)
    with http_server(lambda request: next(turns) or forward(store, request.path)) as address:
        assert read(address).content_hash == expected


def test_an_interrupted_conversion_resumes_and_leaves_nothing_behind(store, expected, tmp_path):
    asked = []

    def respond(request):
        asked.append(request.path)
        if is_down and "kube_pod_tolerations" in request.path:
            return 503, "Service Unavailable"
        return forward(store, request.path)

    with http_server(respond) as address:
        is_down = True
        with pytest.raises(InputError, match="HTTP 503"):
            read(address)
        is_down = False
        asked.clear()
        assert read(address).content_hash == expected
    assert not any("kube_pod_created" in path for path in asked)
    assert not list((tmp_path / "cache").rglob("*.gz"))


@pytest.mark.slow
@pytest.mark.sample(2)
@pytest.mark.parametrize(
    ("failure", "outage_s"),
    [
        ((500, "too many unhealthy instances in the ring"), 120),
        ((429, "too many outstanding requests"), 120),
        ((504, "upstream request timeout"), 120),
        ((422, "context deadline exceeded"), 5),
    ],
)
def test_an_outage_is_waited_out_and_divides_no_query(store, expected, monkeypatch, failure, outage_s):
    pauses = []
    answered = []
    monkeypatch.setattr(client, "RETRY_DELAYS_S", RETRY_DELAYS_S)
    monkeypatch.setattr(client, "time", SimpleNamespace(sleep=pauses.append))

    def respond(request):
        if "kube_pod_created" in request.path:
            if sum(pauses) < outage_s:
                return failure
            answered.append(request.path)
        return forward(store, request.path)

    with http_server(respond) as address:
        assert read(address).content_hash == expected
    assert len(answered) <= 2


@pytest.mark.slow
def test_a_limit_is_recognized_whatever_its_status_and_words(store, expected):
    def respond(request):
        if "kube_pod_created" in request.path and "3600s" in request.path:
            refused.append(request.path)
            return 500, "rpc error: code = ResourceExhausted"
        return forward(store, request.path)

    refused = []
    with http_server(respond) as address:
        assert read(address).content_hash == expected
    assert len(refused) == 2


@pytest.mark.slow
def test_parameters_that_a_server_refuses_are_sent_once(store, expected):
    def respond(request):
        if unknown := parse_qs(urlsplit(request.path).query).keys() - {"query", "time", "start", "end", "step"}:
            refused.append(unknown)
            return 400, json.dumps({"error": {"code": 400, "message": "Unknown name"}})
        return forward(store, request.path)

    refused = []
    with http_server(respond) as address:
        assert read(address).content_hash == expected
    assert len(refused) == 1


@pytest.mark.slow
@pytest.mark.parametrize("is_same_tenant", [True, False])
def test_another_token_resumes_only_if_it_shows_the_same_pods(store, is_same_tenant):
    def respond(request):
        status, body = forward(store, request.path)
        if request.headers["Authorization"] == "Bearer first":
            return (401, "expired") if "kube_pod_tolerations" in request.path else (status, body)
        asked.append(request.path)
        return status, body if is_same_tenant else body.replace(b"train", b"other")

    asked = []
    with http_server(respond) as address:
        with pytest.raises(InputError, match="expired"):
            read(address, access=Access(headers=["Authorization: Bearer first"]))
        read(address, access=Access(headers=["Authorization: Bearer second"]))
    assert any("kube_pod_created" in path for path in asked) != is_same_tenant


def test_a_token_that_is_renewed_in_its_file_is_read_again(tmp_path):
    def respond(request):
        return (200, json.dumps(EMPTY)) if request.headers["Authorization"] == "Bearer second" else (401, "expired")

    (tmp_path / "token").write_text("first")
    with http_server(respond) as address:
        connection = Client(address, Access(token_file=tmp_path / "token"))
        (tmp_path / "token").write_text("second")
        assert connection.get("query", {"query": "up"}) == []


@pytest.mark.slow
@pytest.mark.parametrize("change", [str.lower, str.upper])
def test_the_case_of_values_changes_nothing(store, snapshot, change):
    def respond(request):
        status, body = forward(store, request.path)
        answer = json.loads(body)
        # The next query repeats a value of this one, and the store behind this server does not ignore case.
        if "topk" not in request.path:
            for series in answer["data"]["result"]:
                series["metric"] = {name: change(value) for name, value in series["metric"].items()}
        return status, json.dumps(answer)

    # Only a snapshot can restore a word that a user chose.
    options = {"initial": snapshot, "since": stamp(1350)}
    with http_server(respond) as address:
        assert read(address, "labels", **options).content_hash == read(store, "labels", **options).content_hash


def convert(address, folder, *options):
    arguments = ["--data", address, "--select", "cluster=plain", "--to", "2026-01-02", "-o", str(folder / "history")]
    return CliRunner().invoke(app, ["traces", "convert", "prometheus", *arguments, *options])


@pytest.mark.parametrize(
    ("response", "message"),
    [
        ((200, "<!DOCTYPE html><form>Sign in</form>"), "login page"),
        ((302, "", {"Location": f"/login?next={SECRET}"}), "redirects to /login, which is not followed"),
        ((401, f"invalid token {SECRET}"), r"HTTP 401: invalid token \*\*\*\n.*--token-file"),
        ((404, "404 page not found"), "prefix"),
        ((200, '{"database": "ok"}'), "does not answer as Prometheus does"),
        ((200, json.dumps({**EMPTY, "warnings": ["store a is down"]})), "partial response: store a is down"),
        ((200, json.dumps({**EMPTY, "isPartial": True})), "partial response"),
        ((200, json.dumps(EMPTY)[:30]), "partial response"),
        ((200, json.dumps({"data": {"result": [7]}})), "not a list of series"),
        ((200, json.dumps(EMPTY)), "has no samples of kube_pod_info"),
    ],
)
def test_a_bad_response_gets_a_clear_error_without_the_token(tmp_path, response, message):
    (tmp_path / "token").write_text(SECRET + "\n")
    with http_server(lambda request: response) as address, pytest.raises(InputError, match=message) as caught:
        read(address, access=Access(token_file=tmp_path / "token"))
    assert SECRET not in str(caught.value)


def test_a_wrong_address_writes_nothing_and_shows_no_password(tmp_path):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        result = convert(f"http://ann:{SECRET}@127.0.0.1:{closed.getsockname()[1]}/?key={SECRET}", tmp_path)
    assert "cannot be reached" in f"{result.output}{result.exception}"
    assert SECRET not in f"{result.output}{result.exception}"
    assert not (tmp_path / "history").exists()


@pytest.mark.parametrize(
    "url", ["", "127.0.0.1:9090", "ftp://127.0.0.1", "http://", f"http://ann:1/{SECRET}@127.0.0.1"]
)
def test_an_invalid_url_is_not_repeated(url):
    with pytest.raises(InputError, match="expected a URL") as caught:
        Client(url, Access())
    assert SECRET not in str(caught.value)


def test_an_invalid_header_is_not_repeated():
    with pytest.raises(InputError, match="header 1") as caught:
        Client("http://127.0.0.1", Access(headers=[f"Bearer {SECRET}"]))
    assert SECRET not in str(caught.value)


BASIC = "Basic " + base64.b64encode(f"ann:{SECRET}".encode()).decode()


@pytest.mark.parametrize(
    ("user", "options", "header"),
    [
        ("", ["--token-file", "secret"], ("Authorization", f"Bearer {SECRET}")),
        ("", ["--user", "ann", "--password-file", "secret"], ("Authorization", BASIC)),
        (f"ann:{SECRET}@", [], ("Authorization", BASIC)),
        ("", ["--header", f"X-Scope-OrgID: {SECRET}"], ("X-Scope-OrgID", SECRET)),
    ],
)
def test_credentials_reach_the_server_under_its_prefix_and_no_file(store, tmp_path, monkeypatch, user, options, header):
    def respond(request):
        if request.headers[header[0]] != header[1] or not request.path.startswith("/prom/"):
            return 401, ""
        return forward(store, request.path.removeprefix("/prom"))

    monkeypatch.chdir(tmp_path)
    (tmp_path / "secret").write_text(SECRET + "\r\n", encoding="utf-16")
    with http_server(respond) as address:
        result = convert(address.replace("//", f"//{user}") + "/prom/graph", tmp_path, *options)
    assert result.exit_code == 0, result.exception
    assert SECRET not in result.output
    assert not any(SECRET.encode() in path.read_bytes() for path in (tmp_path / "history").iterdir())


def test_credentials_follow_no_redirect_and_pass_no_proxy(monkeypatch):
    reached = []
    with http_server(lambda request: reached.append(request) or (200, "")) as other:
        monkeypatch.setenv("http_proxy", other)
        monkeypatch.setenv("no_proxy", "")
        with http_server(lambda request: (307, "", {"Location": other})) as address, pytest.raises(InputError):
            read(address, access=Access(headers=[f"X-Key: {SECRET}"]))
    assert not reached


@pytest.mark.skipif(shutil.which("openssl") is None, reason="needs openssl to make certificates")
def test_certificates_of_the_server_and_the_client(store, tmp_path, expected):
    files = {}
    for name in ("server", "client"):
        files[name] = tmp_path / f"{name}.pem", tmp_path / f"{name}.key"
        command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2"
        command += f" -subj /CN={name} -addext subjectAltName=IP:127.0.0.1"
        subprocess.run(
            [*command.split(), "-out", files[name][0], "-keyout", files[name][1]], check=True, capture_output=True
        )
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=files["client"][0])
    tls.load_cert_chain(*files["server"])
    tls.verify_mode = ssl.CERT_REQUIRED
    certificate, key = files["client"]
    with http_server(lambda request: forward(store, request.path), tls) as address:
        with pytest.raises(InputError, match=r"TLS .*\n.*--ca-cert"):
            read(address, access=Access(certificate=certificate, key=key))
        with pytest.raises(InputError, match="its unencrypted key"):
            read(address, access=Access(certificate=certificate))
        access = Access(ca_certificate=files["server"][0], certificate=certificate, key=key)
        assert read(address, access=access).content_hash == expected
