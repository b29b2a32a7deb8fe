"""The blocking client. Like `_async_client.py`, it is a thin wrapper around logic that both clients share."""

import builtins
import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Self, Unpack

from ._addresses import Address
from ._base import BaseClient, BaseEnded, BaseResult, BaseTask, BaseWaits, all_accepted
from ._channel import SLOW_ROUTE_S
from ._credentials import TlsSource
from ._exchange import Http
from ._many import ManyWaits
from ._requests import Options, Request, Source, TaskLike, id_of
from ._runtime import BlockingRuntime, Runtime, run_blocking
from ._tasks import Filters, query_of


@dataclass(frozen=True)
class Result(BaseResult):
    """The result of a completed task. `task` contains all the task's fields."""

    _client: Client = field(repr=False, compare=False)
    task: Mapping[str, Any]

    def save(self, path: str | os.PathLike[str]) -> None:
        """Saves the result to `path`.

        If the result is a file, it is downloaded and its hash is verified. Otherwise, the proof and its public signals
        are written as JSON.
        """
        run_blocking(self._client._files.save(self._content(), path))

    def read(self) -> bytes:
        """Returns the bytes that `save` would write, without writing anything to disk."""
        content = self._content()
        return content if isinstance(content, bytes) else self._client.read(content)

    def calldata(self) -> list[Any]:
        """Fetches the arguments for the circuit's verifier contract, ready to pass to web3.py."""
        return run_blocking(self._client._tasks.calldata(self.id))


@dataclass(frozen=True)
class Task(BaseTask):
    """A handle to a submitted task.

    The task keeps running if your program exits, and you can get a new handle with `Client.task(id)`. `existed` is true
    if the submission matched an identical, existing task.
    """

    _client: Client = field(repr=False, compare=False)
    id: str
    existed: bool = field(default=False, repr=False, compare=False)

    def get(self) -> dict[str, Any]:
        """Fetches the task's current fields, such as `status`, `progress` and `waiting`."""
        return run_blocking(self._client._tasks.get(self.id))

    def wait(self, timeout: float | None = None) -> Result:
        """Waits for the task's result, retrying through outages. A timeout of 0 checks once without waiting.

        Raises:
            TaskFailed: The task failed, was canceled or expired.
            TimeoutError: The task didn't finish within `timeout` seconds. This doesn't cancel the task, and may take
                two extra seconds if the cluster is unresponsive.
        """
        return Result(self._client, run_blocking(self._client._tasks.wait(self.id, timeout)))

    def cancel(self) -> None:
        """Cancels the task and stops its prover."""
        run_blocking(self._client._tasks.cancel(self.id))

    def retry(self) -> None:
        """Requeues a failed, canceled or expired task."""
        run_blocking(self._client._tasks.retry(self.id))

    def delete(self) -> None:
        """Deletes a finished task, including its input and result."""
        run_blocking(self._client._tasks.delete(self.id))


@dataclass(frozen=True)
class Ended(BaseEnded):
    """A finished task, as yielded by `wait_many`. `task` contains all its fields."""

    _client: Client = field(repr=False, compare=False)
    task: Mapping[str, Any]

    def result(self) -> Result:
        """Returns the task's result, without contacting the cluster.

        Raises:
            TaskFailed: The task failed, was canceled or expired.
            Refused: The task doesn't exist.
        """
        return Result(self._client, self._completed())


class Waits(BaseWaits):
    """An iterable that yields tasks as they finish.

    Use it in only one loop at a time. After a `break` or an error, iterate again to get the remaining tasks.
    """

    def __init__(self, client: Client, waits: ManyWaits) -> None:
        self._client, self._waits = client, waits

    def __iter__(self) -> Iterator[Ended]:
        try:
            while task := run_blocking(self._waits.next()):
                yield Ended(self._client, task)
        finally:
            self._waits.suspend()


class Client(BaseClient):
    """A blocking client for a Troika cluster.

    It is safe to share between threads and forked processes, and logs warnings to the `troika` logger.

    Args:
        url: One or more cluster addresses, as a list or a comma-separated string.
        token: The API token, or a function that returns it and is called for each request.
        ca_file: A PEM file with CA certificates to trust, in addition to the system's.
        retry_for: How many seconds to keep retrying a request after its first failure.
    """

    def _connect(self, addresses: Sequence[Address], tls: TlsSource) -> tuple[Runtime, Http]:
        from ._http import BlockingHttp, WithSystemTrust

        return BlockingRuntime(), WithSystemTrust(BlockingHttp, addresses, tls)

    def submit(self, circuit: str, input: Mapping[str, Any] | None = None, **options: Unpack[Options]) -> Task:
        """Uploads a task's files and submits it. If an identical task already exists, returns that one instead."""
        accepted = run_blocking(self._submitter.submit(circuit, input, options))
        return Task(self, accepted.id, accepted.existed)

    def batch(
        self, circuit: str, inputs: Iterable[Mapping[str, Any] | Request], **options: Unpack[Options]
    ) -> builtins.list[Task]:
        """Submits any number of tasks. The options apply to all of them, and a `Request` can add its own.

        Raises:
            BatchError: Some items weren't accepted. The rest were submitted successfully.
        """
        results = run_blocking(self._submitter.batch(circuit, inputs, options))
        return all_accepted(results, lambda accepted: Task(self, accepted.id, accepted.existed))

    def task(self, task_id: TaskLike) -> Task:
        """Returns a handle for a task ID (a string or `uuid.UUID`), without contacting the cluster."""
        return Task(self, id_of(task_id))

    def wait_many(
        self, tasks: Iterable[TaskLike] = (), *, timeout: float | None = None, forever: bool = False
    ) -> Waits:
        """Returns an iterable that yields each task as it finishes, retrying through outages.

        Args:
            tasks: Any number of tasks or IDs. To add more later, call `add` on the returned object.
            timeout: After this many seconds, the loop checks one last time and then raises `TimeoutError`. This doesn't
                cancel the tasks.
            forever: If true, the loop keeps waiting for new tasks from `add` until you call `close`.
        """
        return Waits(self, ManyWaits(self._channel, tasks, timeout, forever))

    def list(self, **filters: Unpack[Filters]) -> Iterator[dict[str, Any]]:
        """Yields each task that matches the `Filters` as a dict, newest first. Pages are fetched on demand."""
        query = query_of(filters)
        cursor = None
        while True:
            tasks, cursor = run_blocking(self._tasks.page(query, cursor))
            yield from tasks
            if cursor is None:
                return

    def upload(self, source: Source) -> dict[str, Any]:
        """Uploads a file from a path or bytes, and returns a reference to it.

        Parts that the cluster already has are skipped. The cluster holds the file for up to a day, until a task or
        circuit uses it. `submit` and `batch` upload their files automatically.
        """
        return run_blocking(self._files.upload(source))

    def download(self, file: Mapping[str, Any], path: str | os.PathLike[str]) -> None:
        """Downloads a file, given as `{"file_id", "sha256", "bytes"}`. Writes to `path` only if the hash matches."""
        run_blocking(self._files.save(file, path))

    def read(self, file: Mapping[str, Any]) -> bytes:
        """Downloads a file, given as `{"file_id", "sha256", "bytes"}`, into memory and verifies its hash."""
        return run_blocking(self._files.read(file))

    def call(
        self, method: str, path: str, body: Any = None, *, wait: float = SLOW_ROUTE_S, retry_for: float | None = None
    ) -> Any:
        """Calls any API route, as in `call("GET", "/api/v1/workers")`, with the usual retries and failover.

        Returns the parsed JSON, the raw bytes if the response isn't JSON, or None if it is empty. `wait` extends the
        normal timeout by that many seconds, for long polls and slow routes.
        """
        return run_blocking(self._call(method, path, body, wait, retry_for))

    def close(self) -> None:
        """Closes the connections without waiting for garbage collection. Later requests reconnect."""
        run_blocking(self._channel.http.close())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()
