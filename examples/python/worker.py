"""A worker with one slot: python3 worker.py CIRCUIT. Replace `factorize` with your prover."""

import errno
import json
import signal
import sys
import threading
import time
import traceback
import uuid
from contextlib import suppress
from typing import Any

from troika import Client, Refused, Unavailable

WAIT_S = 25
# The cluster may take this long to verify a proof.
SLOW_S = 900

client = Client.from_env()


def log(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


class InputError(Exception):
    """The input has no proof, so no worker should try again."""


class Attempt:
    """What the prover shares with the thread that sends heartbeats."""

    def __init__(self, lease: dict):
        self.lease = lease
        # From 0 to 1.
        self.progress: float | None = None
        # Set when the task was cancelled or has gone to another worker.
        self.stop = threading.Event()
        # Identifies the cluster that last confirmed the lease. A restored cluster has another id.
        self.founding_id = None
        self.result: Any = None
        self.duration_ms: int | None = None
        self.file: dict | None = None


def factorize(attempt: Attempt):
    """Returns bytes for an external circuit, {"proof": …, "public_inputs": […]} for others, and None after a stop."""
    n = attempt.lease["input"].get("n")
    if not isinstance(n, int) or n < 2 or "files" in attempt.lease:
        raise InputError("the task must have a whole number n from 2 on, and no files")
    factors, divisor = [], 2
    while divisor * divisor <= n:
        if attempt.stop.is_set():
            return None
        attempt.progress = (divisor * divisor / n) ** 0.5
        if n % divisor == 0:
            factors.append(divisor)
            n //= divisor
        else:
            divisor += 1
    return json.dumps({"factors": [*factors, n]}).encode() + b"\n"


def failure_of(error: Exception) -> dict:
    """Says whose fault it was. Only the task's own failures spend its attempts."""
    if isinstance(error, InputError):
        return {"error_code": "invalid-input", "message": str(error), "retryable": False}
    # Everyone who may read the task sees this, so keep secret inputs out of your exceptions.
    message = traceback.format_exc()
    if isinstance(error, MemoryError):
        return {"error_code": "out-of-memory", "message": message, "cause": "machine", "lacks": "memory"}
    if isinstance(error, OSError) and error.errno == errno.ENOSPC:
        return {"error_code": "disk-full", "message": message, "cause": "machine"}
    if isinstance(error, (ConnectionError, TimeoutError)):
        return {"error_code": "unreachable", "message": message, "cause": "transient"}
    return {"error_code": "prover-failed", "message": message}


def patiently(action, *args, **options):
    """The client gives up in an outage, but a worker must keep its result until Troika itself answers."""
    while True:
        try:
            return action(*args, **options)
        except Unavailable as error:
            log(f"no answer: {error}")
            time.sleep(2)


def call(method: str, path: str, body=None, *, wait=0.0, once=False) -> dict:
    if once:
        return client.call(method, path, body, wait=wait, retry_for=0) or {}
    return patiently(client.call, method, path, body, wait=wait) or {}


class Worker:
    def __init__(self, circuit: str, prove):
        self.circuit, self.prove = circuit, prove
        self.worker_id = f"python-{uuid.uuid4().hex[:8]}"
        self.boot_id = str(uuid.uuid4())
        self.path = f"/api/v1/workers/{self.worker_id}"
        # The attempts whose results wait for a restored cluster, by task.
        self.kept: dict[str, Attempt] = {}

    def register(self) -> None:
        # A prover with a key of its own should announce a fixed hash, so that it gets no tasks for another key.
        vk_hash = call("GET", f"/api/v1/circuits/{self.circuit}")["vk_hash"]
        registration = {
            "worker_id": self.worker_id,
            "boot_id": self.boot_id,
            "max_concurrent_tasks": 1,
            "circuits": [{"name": self.circuit, "vk_hash": vk_hash}],
            # External circuits need it, because their results are files.
            "capabilities": ["files"],
        }
        answer = call("POST", "/api/v1/workers", registration)
        if not answer["circuits"]:
            raise Refused("circuit-unknown", f"this worker cannot prove {self.circuit}")
        self.heartbeat_s = answer["heartbeat_interval_ms"] / 1000
        log(f"registered {self.worker_id}")

    def register_again(self) -> None:
        """A restored cluster knows the circuit only after the import of the backup."""
        while True:
            try:
                return self.register()
            except Refused as error:
                if error.code != "circuit-unknown":
                    raise
                log(f"waiting: {error}")
                time.sleep(self.heartbeat_s)

    def ask(self, what: str, body: dict, **options) -> dict:
        """Sends a pull or a heartbeat. The cluster forgets a worker after a long silence, and in a restore."""
        while True:
            try:
                return call("POST", f"{self.path}/{what}", {"boot_id": self.boot_id, **body}, **options)
            except Refused as error:
                if error.code != "worker-unknown":
                    raise
                self.register_again()

    def send_heartbeats(self, attempt: Attempt, done: threading.Event) -> None:
        while not done.is_set():
            lease = {"lease_id": attempt.lease["lease_id"], "progress": attempt.progress}
            try:
                answer = self.ask("heartbeat", {"leases": [lease]}, once=True)
            except (Unavailable, Refused):
                # The proof goes on. Its result counts unless another worker is faster.
                done.wait(min(self.heartbeat_s, 1))
                continue
            directive, founding_id = answer["leases"][0]["directive"], answer.get("founding_id")
            if directive == "continue":
                attempt.founding_id = founding_id
            # A restored cluster says `lost` of a lease that it has not imported, and its task may need the result.
            elif directive == "cancel" or founding_id == attempt.founding_id:
                attempt.stop.set()
                return
            done.wait(self.heartbeat_s)

    def deliver(self, attempt: Attempt) -> str:
        task_id, result = attempt.lease["task_id"], attempt.result
        self.kept.pop(task_id, None)
        try:
            if isinstance(result, bytes):
                attempt.file = attempt.file or patiently(client.upload, result)
                result = {"proof": attempt.file}
            completion = {"worker_id": self.worker_id, "duration_ms": attempt.duration_ms, **result}
            call("POST", f"/api/v1/leases/{attempt.lease['lease_id']}/complete", completion, wait=SLOW_S)
            return "completed"
        except Refused as error:
            if error.code == "file-not-found":
                # The upload went to the old cluster, or has expired.
                attempt.file = None
            elif error.code != "lease-unknown" or error.problem.get("founding_id") == attempt.founding_id:
                return f"refused ({error})"
        self.kept[task_id] = attempt
        return "kept"

    def prove_and_report(self, attempt: Attempt) -> str:
        earlier = self.kept.get(attempt.lease["task_id"])
        if earlier:
            attempt.result, attempt.duration_ms = earlier.result, earlier.duration_ms
            return self.deliver(attempt)
        began = time.monotonic()
        try:
            attempt.result = self.prove(attempt)
        except Exception as error:
            failure = {"worker_id": self.worker_id, **failure_of(error)}
            call("POST", f"/api/v1/leases/{attempt.lease['lease_id']}/fail", failure)
            return "failed"
        attempt.duration_ms = round(1000 * (time.monotonic() - began))
        return "stopped" if attempt.result is None else self.deliver(attempt)

    def work(self, lease: dict) -> None:
        attempt, done = Attempt(lease), threading.Event()
        threading.Thread(target=self.send_heartbeats, args=(attempt, done), daemon=True).start()
        try:
            log(f"{self.prove_and_report(attempt)} {lease['task_id']}")
        except Refused as error:
            log(f"refused {lease['task_id']}: {error}")
        finally:
            done.set()

    def run(self) -> None:
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
        try:
            self.register()
            while True:
                for lease in self.ask("pull", {"max": 1, "wait": WAIT_S}, wait=WAIT_S).get("leases", []):
                    self.work(lease)
                for task_id, attempt in list(self.kept.items()):
                    log(f"{self.deliver(attempt)} {task_id}")
        finally:
            # The task goes to another worker at once, and spends no attempt.
            with suppress(Refused, Unavailable):
                call("DELETE", self.path, once=True)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    try:
        Worker(sys.argv[1], factorize).run()
    except Refused as error:
        sys.exit(str(error))
    except KeyboardInterrupt:
        pass
