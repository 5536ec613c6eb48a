"""Signs on through a real Keycloak in a browser. Arguments: the `shanraq` binary and Keycloak's directory.

The node is `localhost` and Keycloak is `127.0.0.1`, so the browser applies its rules for cross-site cookies.
"""

import hmac
import json
import os
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path
from urllib.request import Request, urlopen

from browser import Browser, open_browser
from support import TIMEOUT_S, free_port, passed, running, wait_until

REALM = Path(__file__).resolve().with_name("keycloak_realm.json")
PASSWORD = "test-password"
TOTP_SECRET = b"test-authenticator-1"
POLICY = """@id("second-factor")
forbid (principal in Role::"teller", action in Action::"post", resource)
when { context.second_factor_age > 3600 };
"""
TRANSFER = "transfer create --id 1 --debit 1 --credit 2 --amount 5 --ledger 1 --code 1"


@dataclass
class Keycloak:
    url: str

    def is_serving(self) -> bool:
        try:
            urlopen(f"{self.url}/realms/master", timeout=TIMEOUT_S).close()
        except OSError:
            return False
        return True

    def administer(self, method: str, path: str, body: str = "") -> None:
        form = f"grant_type=password&client_id=admin-cli&username=admin&password={PASSWORD}".encode()
        with urlopen(f"{self.url}/realms/master/protocol/openid-connect/token", form, TIMEOUT_S) as response:
            token = json.load(response)["access_token"]
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        request = Request(f"{self.url}/admin/realms{path}", body.encode(), headers, method=method)
        urlopen(request, timeout=TIMEOUT_S).close()


@dataclass
class Ledger:
    binary: str
    url: str

    def environment(self, user: str) -> dict[str, str]:
        return {"SHANRAQ_ADDRESS": self.url, "SHANRAQ_KEY_FILE": str(Path(f"{user}.key").resolve())}

    def run(self, arguments: str, user: str = "admin", refusal: str = "") -> None:
        """Runs a command, which must succeed, or fail with the text `refusal`."""
        command = [self.binary, *arguments.split()]
        result = subprocess.run(
            command,
            env=self.environment(user),
            check=False,
            capture_output=True,
            text=True,
            timeout=TIMEOUT_S,
        )
        assert bool(result.returncode) == bool(refusal) and refusal in result.stdout + result.stderr, result

    def set_issuer(self, keycloak: Keycloak, options: str = "") -> None:
        self.run(
            f"access issuer set bank --url {keycloak.url}/realms/bank --client ledger --secret-file secret "
            f"--redirect {self.url}/login/bank/back --scope profile --name-claim preferred_username "
            f"--create-users --roles-claim groups --role /tills=teller {options}"
        )

    def log_in_on_command_line(self, browser: Browser, with_code: bool) -> None:
        command, log = [self.binary, "login", "--issuer", "bank"], Path("login.log")
        with running(command, log, "challenge=", self.environment("anna")) as login:
            browser.visit(log.read_text().split()[-1])
            if with_code:
                browser.submit(otp=totp_code())
            assert browser.evaluate("location.search").startswith("?ticket="), browser.text()
            assert login.wait(TIMEOUT_S) == 0


def totp_code() -> str:
    digest = hmac.digest(TOTP_SECRET, (int(time.time()) // 30).to_bytes(8), "sha1")
    offset = digest[-1] & 0xF
    return f"{(int.from_bytes(digest[offset : offset + 4]) & 0x7FFFFFFF) % 10**6:06}"


def assert_in_console(browser: Browser, ledger: Ledger, roles: list[str]) -> None:
    assert browser.evaluate("location.origin") == ledger.url, browser.text()
    browser.visit(f"{ledger.url}/console")
    assert "anna" in browser.text(), browser.text()
    request = "fetch('/v1/access/me', {headers: {'Shanraq-Session': 'cookie'}}).then(it => it.text())"
    user = json.loads(browser.evaluate(request))
    assert user["name"] == "anna" and user["roles"] == roles, user


def check(browser: Browser, ledger: Ledger, keycloak: Keycloak) -> None:
    ledger.set_issuer(keycloak)
    browser.visit(f"{ledger.url}/login")
    browser.click("a[href^='/login/bank']")
    browser.submit(username="anna", password=PASSWORD)
    assert_in_console(browser, ledger, roles=["teller"])
    passed("the first sign-on creates the user, with the role of her group")

    ledger.log_in_on_command_line(browser, with_code=False)
    ledger.run("account balance 1", "anna")
    ledger.run(TRANSFER, "anna", refusal="permission denied")
    passed("after a password alone, she can read but not book")

    ledger.set_issuer(keycloak, "--second-factor-acr 2")
    ledger.log_in_on_command_line(browser, with_code=True)
    ledger.run(TRANSFER, "anna")
    passed("the ledger requests a second factor, after which she can book")

    keycloak.administer("DELETE", "/bank/users/anna-id/groups/tills")
    browser.visit(f"{ledger.url}/login/bank?page=true")
    browser.submit(otp=totp_code())
    assert_in_console(browser, ledger, roles=[])
    ledger.run("account balance 1", "anna", refusal="permission denied")
    passed("her next sign-on after leaving the group removes the role, also from her other session")


def check_with_new_node(binary: str, keycloak: Keycloak) -> None:
    port = free_port()
    ledger = Ledger(binary, f"http://localhost:{port}")
    serve = [binary, "serve", "--dir", "data", "--listen", f"127.0.0.1:{port}"]
    with running(serve, Path("node.log"), "/readyz", {}), open_browser() as browser:
        keycloak.administer("POST", "", REALM.read_text().replace("LEDGER_URL", ledger.url))
        Path("secret").write_text(PASSWORD)
        Path("policy.cedar").write_text(POLICY)
        ledger.run("access init --key-file data/keys")
        for account in (1, 2):
            ledger.run(f"account create --id {account} --ledger 1 --code 1")
        ledger.run("access policy apply policy.cedar")
        check(browser, ledger, keycloak)


def main(binary: Path, keycloak_home: Path) -> None:
    port = free_port()
    start = [str(keycloak_home / "bin/kc.sh"), "start-dev", "--db=dev-mem", "--http-host=127.0.0.1"]
    environment = os.environ | {
        "KC_HTTP_PORT": str(port),
        "KC_BOOTSTRAP_ADMIN_USERNAME": "admin",
        "KC_BOOTSTRAP_ADMIN_PASSWORD": PASSWORD,
        # The optimizing compiler costs a short run more than it saves.
        "JAVA_OPTS_APPEND": "-XX:TieredStopAtLevel=1",
    }
    with tempfile.TemporaryDirectory() as directory:
        os.chdir(directory)
        with running(start, Path("keycloak.log"), "Created temporary admin user", environment):
            keycloak = Keycloak(f"http://127.0.0.1:{port}")
            wait_until("Keycloak serves", keycloak.is_serving)
            check_with_new_node(str(binary), keycloak)


if __name__ == "__main__":
    main(*(Path(argument).resolve() for argument in sys.argv[1:]))
