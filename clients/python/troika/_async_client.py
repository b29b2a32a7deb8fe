"""The asyncio client. Like `_client.py`, it is a thin wrapper around logic that both clients share."""

import asyncio
import builtins
import os
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Self, Unpack

from ._addresses import Address
from ._base import BaseClient, BaseEnded, BaseResult, BaseTask, BaseWaits, all_accepted
from ._channel import SLOW_ROUTE_S
from ._credentials import TlsSource
from ._errors import Error
from ._exchange import Http
from ._many import ManyWaits
from ._requests import Options, Request, Source, TaskLike, id_of
from ._runtime import AsyncioRuntime, Runtime
from ._tasks import Filters, query_of


@dataclass(frozen=True)
class AsyncResult(BaseResult):
    """The result of a completed task. `task` contains all the task's fields."""

    _client: AsyncClient = field(repr=False, compare=False)
    task: Mapping[str, Any]

    async def save(self, path: str | os.PathLike[str]) -> None:
        """Saves the result to `path`.

        If the result is a file, it is downloaded and its hash is verified. Otherwise, the proof and its public signals
        are written as JSON.
        """
        await self._client._files.save(self._content(), path)

    async def read(self) -> bytes:
        """Returns the bytes that `save` would write, without writing anything to disk."""
        content = self._content()
        return content if isinstance(content, bytes) else await self._client.read(content)

    async def calldata(self) -> list[Any]:
        """Fetches the arguments for the circuit's verifier contract, ready to pass to web3.py."""
        return await self._client._tasks.calldata(self.id)


@dataclass(frozen=True)
class AsyncTask(BaseTask):
    """A handle to a submitted task.

    The task keeps running if your program exits, and you can get a new handle with `AsyncClient.task(id)`. `existed` is
    true if the submission matched an identical, existing task.
    """

    _client: AsyncClient = field(repr=False, compare=False)
    id: str
    existed: bool = field(default=False, repr=False, compare=False)

    async def get(self) -> dict[str, Any]:
        """Fetches the task's current fields, such as `status`, `progress` and `waiting`."""
        return await self._client._tasks.get(self.id)

    async def wait(self, timeout: float | None = None) -> AsyncResult:
        """Waits for the task's result, retrying through outages. A timeout of 0 checks once without waiting.

        Raises:
            TaskFailed: The task failed, was canceled or expired.
            TimeoutError: The task didn't finish within `timeout` seconds. This doesn't cancel the task, and may take
                two extra seconds if the cluster is unresponsive.
        """
        return AsyncResult(self._client, await self._client._tasks.wait(self.id, timeout))

    async def cancel(self) -> None:
        """Cancels the task and stops its prover."""
        await self._client._tasks.cancel(self.id)

    async def retry(self) -> None:
        """Requeues a failed, canceled or expired task."""
        await self._client._tasks.retry(self.id)

    async def delete(self) -> None:
        """Deletes a finished task, including its input and result."""
        await self._client._tasks.delete(self.id)


@dataclass(frozen=True)
class AsyncEnded(BaseEnded):
    """A finished task, as yielded by `wait_many`. `task` contains all its fields."""

    _client: AsyncClient = field(repr=False, compare=False)
    task: Mapping[str, Any]

    def result(self) -> AsyncResult:
        """Returns the task's result, without contacting the cluster.

        Raises:
            TaskFailed: The task failed, was canceled or expired.
            Refused: The task doesn't exist.
        """
        return AsyncResult(self._client, self._completed())


class _ResumingIterator(AsyncIterator[AsyncEnded]):
    """Restarts its generator after a cancellation or error.

    An exception exhausts a generator, so after an `asyncio.wait_for` timeout, it would look as if no tasks were left.
    """

    def __init__(self, start: Callable[[], AsyncGenerator[AsyncEnded]]) -> None:
        self._start, self._generator = start, start()

    async def __anext__(self) -> AsyncEnded:
        try:
            return await anext(self._generator)
        except asyncio.CancelledError, TimeoutError, Error:
            self._generator = self._start()
            raise

    async def aclose(self) -> None:
        await self._generator.aclose()


class AsyncWaits(BaseWaits):
    """An iterable that yields tasks as they finish.

    Use it in only one loop at a time. After a `break` or an error, iterate again to get the remaining tasks.
    """

    def __init__(self, client: AsyncClient, waits: ManyWaits) -> None:
        self._client, self._waits = client, waits

    def __aiter__(self) -> AsyncIterator[AsyncEnded]:
        return _ResumingIterator(self._loop)

    async def _loop(self) -> AsyncGenerator[AsyncEnded]:
        try:
            while task := await self._waits.next():
                yield AsyncEnded(self._client, task)
        finally:
            self._waits.suspend()


class AsyncClient(BaseClient):
    """The asyncio version of `Client`. Canceling a call aborts its requests, but doesn't cancel the cluster's task.

    Args:
        url: One or more cluster addresses, as a list or a comma-separated string.
        token: The API token, or a function that returns it and is called for each request.
        ca_file: A PEM file with CA certificates to trust, in addition to the system's.
        retry_for: How many seconds to keep retrying a request after its first failure.
    """

    def _connect(self, addresses: Sequence[Address], tls: TlsSource) -> tuple[Runtime, Http]:
        from ._http import AsyncioHttp, WithSystemTrust

        return AsyncioRuntime(), WithSystemTrust(AsyncioHttp, addresses, tls)

    async def submit(
        self, circuit: str, input: Mapping[str, Any] | None = None, **options: Unpack[Options]
    ) -> AsyncTask:
        """Uploads a task's files and submits it. If an identical task already exists, returns that one instead."""
        accepted = await self._submitter.submit(circuit, input, options)
        return AsyncTask(self, accepted.id, accepted.existed)

    async def batch(
        self, circuit: str, inputs: Iterable[Mapping[str, Any] | Request], **options: Unpack[Options]
    ) -> builtins.list[AsyncTask]:
        """Submits any number of tasks. The options apply to all of them, and a `Request` can add its own.

        Raises:
            BatchError: Some items weren't accepted. The rest were submitted successfully.
        """
        results = await self._submitter.batch(circuit, inputs, options)
        return all_accepted(results, lambda accepted: AsyncTask(self, accepted.id, accepted.existed))

    def task(self, task_id: TaskLike) -> AsyncTask:
        """Returns a handle for a task ID (a string or `uuid.UUID`), without contacting the cluster."""
        return AsyncTask(self, id_of(task_id))

    def wait_many(
        self, tasks: Iterable[TaskLike] = (), *, timeout: float | None = None, forever: bool = False
    ) -> AsyncWaits:
        """Returns an iterable that yields each task as it finishes, retrying through outages.

        Args:
            tasks: Any number of tasks or IDs. To add more later, call `add` on the returned object.
            timeout: After this many seconds, the loop checks one last time and then raises `TimeoutError`. This doesn't
                cancel the tasks.
            forever: If true, the loop keeps waiting for new tasks from `add` until you call `close`.
        """
        return AsyncWaits(self, ManyWaits(self._channel, tasks, timeout, forever))

    async def list(self, **filters: Unpack[Filters]) -> AsyncIterator[dict[str, Any]]:
        """Yields each task that matches the `Filters` as a dict, newest first. Pages are fetched on demand."""
        query = query_of(filters)
        cursor = None
        while True:
            tasks, cursor = await self._tasks.page(query, cursor)
            for task in tasks:
                yield task
            if cursor is None:
                return

    async def upload(self, source: Source) -> dict[str, Any]:
        """Uploads a file from a path or bytes, and returns a reference to it.

        Parts that the cluster already has are skipped. The cluster holds the file for up to a day, until a task or
        circuit uses it. `submit` and `batch` upload their files automatically.
        """
        return await self._files.upload(source)

    async def download(self, file: Mapping[str, Any], path: str | os.PathLike[str]) -> None:
        """Downloads a file, given as `{"file_id", "sha256", "bytes"}`. Writes to `path` only if the hash matches."""
        await self._files.save(file, path)

    async def read(self, file: Mapping[str, Any]) -> bytes:
        """Downloads a file, given as `{"file_id", "sha256", "bytes"}`, into memory and verifies its hash."""
        return await self._files.read(file)

    async def call(
        self, method: str, path: str, body: Any = None, *, wait: float = SLOW_ROUTE_S, retry_for: float | None = None
    ) -> Any:
        """Calls any API route, as in `call("GET", "/api/v1/workers")`, with the usual retries and failover.

        Returns the parsed JSON, the raw bytes if the response isn't JSON, or None if it is empty. `wait` extends the
        normal timeout by that many seconds, for long polls and slow routes.
        """
        return await self._call(method, path, body, wait, retry_for)

    async def close(self) -> None:
        """Closes the connections without waiting for the event loop to shut down. Later requests reconnect."""
        await self._channel.http.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()
