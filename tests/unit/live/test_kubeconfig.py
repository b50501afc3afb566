"""Reading a kubeconfig. tests/e2e/scheduler/test_credentials.py compares the resulting requests with kubectl's."""

import json

import pytest

from ksched.errors import InputError
from ksched.live.kubeconfig import load_kubeconfig

SERVER = "https://api.cluster.test:6443"
EXEC_V1 = "client.authentication.k8s.io/v1"


def write(folder, cluster=None, user=None, **top):
    content = {
        "current-context": "c",
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
        "clusters": [{"name": "c", "cluster": {"server": SERVER, **(cluster or {})}}],
        "users": [{"name": "u", "user": user}],
    }
    path = folder / "kubeconfig"
    path.write_text(json.dumps(content | top, indent=1))
    return path


@pytest.fixture(autouse=True)
def _no_proxies(monkeypatch):
    for name in ("http_proxy", "https_proxy", "no_proxy", "kubeconfig"):
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.upper(), raising=False)


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"current-context": ""}, "current-context"),
        ({"current-context": "other"}, "one context named 'other', found 0"),
        ({"users": None}, "one user named 'u', found 0"),
        ({"users": [{"name": "u"}, {"name": "u"}]}, "one user named 'u', found 2"),
        ({"clusters": [{"name": "c"}]}, "cluster.server"),
        ({"cluster": {"server": "api.cluster.test:6443"}}, "begins with https://"),
        ({"cluster": {"server": "https://me:s3cret@api.cluster.test"}}, "server contains credentials"),
        ({"cluster": {"proxy-url": "socks5://me:s3cret@proxy.test"}}, "kubectl proxy"),
        ({"cluster": {"insecure-skip-tls-verify": "false"}}, "insecure-skip-tls-verify"),
        ({"user": {"auth-provider": {"name": "oidc", "config": {"id-token": "s3cret"}}}}, "exec plugin"),
        ({"user": {"token": ["s3cret"]}}, r"kubeconfig:\d+: users\[0\].user.token"),
        ({"user": "s3cret"}, "expected a mapping"),
        ({"user": {"as": "viewer\n"}}, "control character"),
        ({"user": {"as": "viewer", "as-groups": ["a\n"]}}, "control character"),
        ({"cluster": {"server": "https://s3cret@api.cluster.test"}}, "server contains credentials"),
        ({"cluster": {"certificate-authority": "a", "certificate-authority-data": "b"}}, "cannot be combined"),
        ({"cluster": {"certificate-authority": "a", "insecure-skip-tls-verify": True}}, "cannot be combined"),
        ({"cluster": {"certificate-authority-data": "b", "insecure-skip-tls-verify": True}}, "cannot be combined"),
        ({"user": {"username": "me", "token": "s3cret"}}, "cannot be combined"),
        ({"user": {"password": "s3cret", "tokenFile": "a"}}, "cannot be combined"),
        ({"user": {"client-certificate": "a", "client-certificate-data": "b"}}, "cannot be combined"),
        ({"user": {"client-certificate": "a"}}, "needs either client-key"),
        ({"user": {"client-certificate-data": "a", "client-key": "b", "client-key-data": "c"}}, "needs either"),
        *(
            ({"user": {key: "s3cret"}}, "needs its certificate")
            for key in ("client-key", "client-key-data", "password")
        ),
        ({"user": {"as-uid": "7"}}, "need `as`"),
        ({"user": {"as-groups": ["a"]}}, "need `as`"),
        ({"user": {"as-user-extra": {"a": ["b"]}}}, "need `as`"),
        ({"user": {"exec": {"command": "login", "apiVersion": EXEC_V1}}}, "interactiveMode is missing"),
    ],
)
def test_what_cannot_be_honoured_is_refused_without_quoting_secrets(tmp_path, changes, message):
    with pytest.raises(InputError, match=message) as caught:
        load_kubeconfig(write(tmp_path, **changes))
    assert "s3cret" not in str(caught.value)


@pytest.mark.parametrize(
    "changes",
    [
        {"cluster": {"certificate-authority": "a"}},
        {"cluster": {"certificate-authority-data": "a"}},
        {"cluster": {"insecure-skip-tls-verify": True}},
        {
            "cluster": {
                "server": "http://api.cluster.test",
                "certificate-authority": "a",
                "insecure-skip-tls-verify": True,
            }
        },
        {"user": {"client-certificate": "a", "client-key-data": "b"}},
        {"user": {"client-certificate-data": "a", "client-key": "b"}},
        {"user": {"username": "me", "password": "p"}},
        {"user": {"client-key": "a", "token": "t"}},
        {"user": {"client-key": "a", "tokenFile": "t"}},
        {"user": {"exec": {"command": "login", "apiVersion": EXEC_V1, "interactiveMode": "Never"}}},
        {"user": {"exec": {"command": "login", "apiVersion": f"{EXEC_V1}beta1"}}},
    ],
    ids=str,
)
def test_keys_that_do_not_contradict_each_other_are_accepted(tmp_path, changes):
    assert load_kubeconfig(write(tmp_path, **changes)).server.host == "api.cluster.test"


@pytest.mark.parametrize("missing", ["KUBERNETES_SERVICE_HOST", "KUBERNETES_SERVICE_PORT"])
def test_a_pod_needs_both_the_host_and_the_port(monkeypatch, missing):
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "api.cluster.test")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", "6443")
    monkeypatch.delenv(missing)
    with pytest.raises(InputError, match="not running inside a cluster"):
        load_kubeconfig(None)


def test_a_syntax_error_does_not_show_its_line(tmp_path):
    (tmp_path / "kubeconfig").write_text("users:\n- user:\n    token: s3cret: x\n")
    with pytest.raises(InputError, match=r"kubeconfig:3: not valid YAML or JSON$"):
        load_kubeconfig(tmp_path / "kubeconfig")


@pytest.mark.parametrize(
    ("server", "no_proxy", "is_direct"),
    [
        (SERVER, "", False),
        (SERVER, "*", True),
        (SERVER, "other.test, Cluster.test", True),
        (SERVER, "luster.test", False),
        (SERVER, "*.cluster.test", True),
        (SERVER, ".api.cluster.test", False),
        (SERVER, "cluster.test:6443", True),
        (SERVER, "cluster.test:443", False),
        ("https://192.0.2.1", "192.0.2.0/24", True),
        ("https://192.0.2.1", "192.0.2.128/25", False),
        ("https://[2001:db8::1]", "[2001:db8::1]:443", True),
        ("https://127.0.0.2", "", True),
        ("https://localhost", "", True),
        ("http://api.cluster.test", "", True),
    ],
)
def test_the_proxy_of_the_environment_is_chosen_as_in_go(tmp_path, monkeypatch, server, no_proxy, is_direct):
    monkeypatch.setenv("HTTPS_PROXY", "proxy.test:3128")
    monkeypatch.setenv("no_proxy", no_proxy)
    assert load_kubeconfig(write(tmp_path, {"server": server})).proxy == (
        None if is_direct else "http://proxy.test:3128"
    )
    named = {"server": server, "proxy-url": "http://named.test"}
    assert load_kubeconfig(write(tmp_path, named)).proxy == "http://named.test"


def test_a_pod_does_not_use_its_account_where_kubectl_would_not(monkeypatch):
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "2001:db8::1")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", "6443")
    assert str(load_kubeconfig(None).server) == "https://[2001:db8::1]:6443"
    monkeypatch.setenv("KUBECONFIG", "other.yaml")
    with pytest.raises(InputError, match="unset KUBECONFIG"):
        load_kubeconfig(None)
