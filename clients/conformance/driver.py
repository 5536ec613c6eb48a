"""Runs a library's conformance driver, and exchanges JSON lines with it."""

import json
import os
import signal
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

from nodes import HANG_GUARD_S, CheckError, Json, clean_environment


class Driver:
    def __init__(self, program: Path, environment: dict[str, str], hang_guard_s: int = HANG_GUARD_S) -> None:
        self._hang_guard_s = hang_guard_s
        self._errors = tempfile.TemporaryFile()  # noqa: SIM115 - `close` closes it.
        self._exchanges = ThreadPoolExecutor(1)
        # The program may be a script, so it gets a process group that `close` can end as a whole.
        self._process = subprocess.Popen(
            [program],
            env=clean_environment() | environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self._errors,
            process_group=0,
        )

    def call(self, request: Json) -> Json:
        try:
            response: Json = json.loads(
                self._exchanges.submit(self._exchange, request).result(self._hang_guard_s)
            )
        except (OSError, ValueError) as error:
            reason = "in time" if isinstance(error, TimeoutError) else "with a line of JSON"
            raise CheckError(
                f"the driver did not answer {request['op']} {reason}{self._error_output()}"
            ) from error
        return response

    def finish(self) -> None:
        """Ends the driver's input, and checks that it exits by itself."""
        assert self._process.stdin
        self._process.stdin.close()
        with suppress(subprocess.TimeoutExpired):
            self._process.wait(HANG_GUARD_S)
        if self._process.returncode != 0:
            raise CheckError(f"the driver did not exit with 0 at the end of its input{self._error_output()}")

    def close(self) -> None:
        if self._process.poll() is None:
            os.killpg(self._process.pid, signal.SIGKILL)
        self._exchanges.shutdown()
        with suppress(BrokenPipeError), self._process:
            self._errors.close()

    def _exchange(self, request: Json) -> bytes:
        assert self._process.stdin and self._process.stdout
        self._process.stdin.write(json.dumps(request).encode() + b"\n")
        self._process.stdin.flush()
        return self._process.stdout.readline()

    def _error_output(self) -> str:
        self._errors.seek(0)
        text = self._errors.read().decode(errors="replace").strip()
        return f"; its standard error ends with:\n{text[-2000:]}" if text else ""
