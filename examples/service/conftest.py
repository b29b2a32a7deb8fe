"""Fixtures that run a real cluster and the service, each as a process that a test can stop and start."""

import os
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from pathlib import Path
from random import randrange

import httpx2
import pytest


def eventually(condition: Callable[[], bool], what: str) -> None:
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline, f"timed out before {what}"
        time.sleep(0.1)


def free_ports(count: int) -> int:
    """Finds `count` consecutive free ports below the ephemeral range, and returns the first."""
    while True:
        first = randrange(10_000, 20_000)
        with suppress(OSError), ExitStack() as sockets:
            for port in range(first, first + count):
                sockets.enter_context(socket.create_server(("127.0.0.1", port)))
            return first


class Server:
    def __init__(self, command: list[str], port: int, ready_path: str, variables: dict[str, str]) -> None:
        self.url = f"http://127.0.0.1:{port}"
        self._command, self._ready_path = [*command, "--port", str(port)], ready_path
        # Drop any TROIKA_ variables, so that tests can't accidentally use a real cluster.
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("TROIKA_")}
        self.variables = inherited | variables

    def start(self) -> None:
        self._process = subprocess.Popen(self._command, env=self.variables, cwd=Path(__file__).parent)
        eventually(self._is_ready, f"{self.url} was ready")

    def _is_ready(self) -> bool:
        assert self._process.poll() is None, f"{self._command} has ended"
        try:
            return httpx2.get(self.url + self._ready_path, trust_env=False).is_success
        except httpx2.TransportError:
            return False

    def stop(self) -> None:
        self._process.terminate()
        self._process.wait()

    def kill(self) -> None:
        self._process.kill()
        self._process.wait()


def running(server: Server) -> Iterator[Server]:
    try:
        server.start()
        yield server
    finally:
        server.stop()


@pytest.fixture(scope="session")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    """A cluster with a pool that proves the circuit `preimage`. It needs `troika` on the PATH."""
    state = tmp_path_factory.mktemp("cluster")
    command = ["troika", "start", "--replicas", "1", "--threads", "1", "--state", str(state)]
    # The pool's metrics and the replica use ports above the router's.
    yield from running(Server(command, free_ports(11), "/readyz", {"CIRCUITS": "preimage"}))


@pytest.fixture
def service(cluster: Server, tmp_path: Path) -> Iterator[Server]:
    variables = {"TROIKA_URL": cluster.url, "DATABASE": str(tmp_path / "proofs.db")}
    variables |= {"DEVELOPMENT": "1", "ORDER_SECRET": "a secret that only these tests use"}
    command = [sys.executable, "-m", "uvicorn", "service:app"]
    yield from running(Server(command, free_ports(1), "/openapi.json", variables))
