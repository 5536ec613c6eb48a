#!/usr/bin/env python3
"""Measures the time from a transfer's ledger timestamp to its arrival at a webhook endpoint on loopback."""

import argparse
import asyncio
import json
import tempfile
import time
from pathlib import Path

DRAIN_TIMEOUT_S = 120


class Endpoint:
    """Accepts every request, and records each event's latency in milliseconds."""

    def __init__(self) -> None:
        self.latencies_ms: dict[str, float] = {}
        self.has_news = asyncio.Event()

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while True:
                head = (await reader.readuntil(b"\r\n\r\n")).lower()
                length = int(head.split(b"content-length: ")[1].split(b"\r")[0])
                body = json.loads(await reader.readexactly(length))
                writer.write(b"HTTP/1.1 204 No Content\r\n\r\n")
                for event in body["data"].get("events", [body]):
                    latency_ns = time.time_ns() - int(event["data"]["transfer"]["timestamp"])
                    self.latencies_ms.setdefault(event["id"], latency_ns / 1e6)
                self.has_news.set()
        except asyncio.IncompleteReadError, ConnectionError:
            writer.close()

    async def wait_for(self, count: int) -> None:
        while len(self.latencies_ms) < count:
            self.has_news.clear()
            await self.has_news.wait()


async def output_of(*command: str) -> bytes:
    process = await asyncio.create_subprocess_exec(*command, stdout=asyncio.subprocess.PIPE)
    output, _ = await process.communicate()
    if process.returncode != 0:
        raise SystemExit(f"`{' '.join(command)}` failed")
    return output


async def measure(binary: str, rate: str, batch_max: str, directory: Path) -> None:
    endpoint = Endpoint()
    server = await asyncio.start_server(endpoint.serve, "127.0.0.1", 0)
    origin = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
    config = directory / "node.toml"
    config.write_text(f'[webhooks]\nallow = ["{origin}"]\n', encoding="utf-8")
    serve = [
        "serve",
        "--json",
        "--listen",
        "127.0.0.1:0",
        "--config",
        str(config),
        "--dir",
        str(directory / "data"),
    ]
    node = await asyncio.create_subprocess_exec(binary, *serve, stdout=asyncio.subprocess.PIPE)
    try:
        assert node.stdout is not None
        remote = ["--json", "--address", json.loads(await node.stdout.readline())["address"]]
        await output_of(binary, "webhook", "add", origin, "--batch-max", batch_max, *remote)
        load = ["--workload", "open-100k", "--seconds", "15", "--rate", rate]
        count = json.loads(await output_of(binary, "bench", *load, *remote))["transfers"]
        await asyncio.wait_for(endpoint.wait_for(count), DRAIN_TIMEOUT_S)
    finally:
        node.terminate()
        await node.wait()
    ordered = sorted(endpoint.latencies_ms.values())
    p50, p99 = (ordered[len(ordered) * percent // 100] for percent in (50, 99))
    print(f"{len(ordered)} events: P50 {p50:.0f} ms, P99 {p99:.0f} ms, maximum {ordered[-1]:.0f} ms")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True, help="a release build of shanraq")
    parser.add_argument("--rate", default="1000", help="transfers per second")
    parser.add_argument("--batch-max", default="1", help="the most events in one request")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(dir="/var/tmp") as folder:
        asyncio.run(measure(arguments.binary, arguments.rate, arguments.batch_max, Path(folder)))
