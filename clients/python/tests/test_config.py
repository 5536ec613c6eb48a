import ssl
import traceback
from pathlib import Path

import pytest
import trustme

from fake_node import FakeNode, create_all, payment, problem
from shanraq import Client, NotDone
from shanraq._config import Address, resolve_addresses

SECRET = "hunter2"


def test_addresses_are_hosts_or_urls() -> None:
    assert resolve_addresses(None) == [Address("127.0.0.1", 7400, False, "")]
    assert resolve_addresses("[::1]:1, https://localhost/ledger/") == [
        Address("::1", 1, False, ""),
        Address("localhost", 443, True, "/ledger"),
    ]


@pytest.mark.parametrize("address", ["", "ftp://localhost", "local host:1", f"http://me:{SECRET}@localhost"])
def test_an_invalid_address_is_refused(address: str) -> None:
    with pytest.raises(ValueError, match="address") as caught:
        Client(address)
    assert SECRET not in str(caught.value)


def test_the_key_file_is_read_again_and_proxies_are_ignored(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, refusing_address: str
) -> None:
    key_file = tmp_path / "key"
    key_file.write_bytes(b"\xef\xbb\xbf old\r\n")
    with FakeNode(create_all) as node:
        monkeypatch.setenv("http_proxy", f"http://{refusing_address}")
        monkeypatch.setenv("SHANRAQ_ADDRESS", node.address)
        monkeypatch.setenv("SHANRAQ_KEY_FILE", str(key_file))
        client = Client()
        client.transfer(payment())
        key_file.write_text("new")
        client.transfer(payment())
        Client(key="option").transfer(payment())
    assert [it.headers["Authorization"] for it in node.requests] == [
        "Bearer old",
        "Bearer new",
        "Bearer option",
    ]


def test_each_attempt_asks_for_a_token() -> None:
    with FakeNode(problem(503), create_all) as node:
        Client(node.address, token=iter("ab").__next__).transfer(payment())
    assert [request.headers["Authorization"] for request in node.requests] == ["Bearer a", "Bearer b"]


@pytest.mark.parametrize("raises", [False, True])
def test_an_error_never_contains_the_token(refusing_address: str, raises: bool) -> None:
    def token() -> str:
        if raises:
            raise RuntimeError(SECRET)
        return f"{SECRET}\nmore"

    with pytest.raises(NotDone, match="token") as caught:
        Client(refusing_address, token=token, deadline=0.05).balance(1)
    assert SECRET not in "".join(traceback.format_exception(caught.value))


def test_tls_authenticates_both_sides(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    ca, context = trustme.CA(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    ca.issue_cert("127.0.0.1").configure_cert(context)
    ca.configure_trust(context)
    context.verify_mode = ssl.CERT_REQUIRED
    identity = ca.issue_cert("localhost")
    files = {
        "CA_FILE": ca.cert_pem,
        "CERTIFICATE": identity.cert_chain_pems[0],
        "CERTIFICATE_KEY": identity.private_key_pem,
    }
    with FakeNode(create_all, tls=context) as node:
        # Even the stream, which has no deadline, gives up on a node that it cannot trust.
        with pytest.raises(NotDone):
            next(Client(node.address).events())
        for name, pem in files.items():
            pem.write_to_path(str(tmp_path / name))
            monkeypatch.setenv(f"SHANRAQ_{name}", str(tmp_path / name))
        Client(node.address).transfer(payment(1))
    assert [request.ids for request in node.requests] == [[1]]
