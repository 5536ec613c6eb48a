import os
import socket
from collections.abc import Iterator

import pytest


@pytest.fixture(autouse=True)
def clean_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in list(os.environ):
        if name.startswith("SHANRAQ_"):
            monkeypatch.delenv(name)


@pytest.fixture
def refusing_address() -> Iterator[str]:
    """A port that the test owns but does not listen on."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{reserved.getsockname()[1]}"
