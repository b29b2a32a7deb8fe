"""The client for asyncio. `_client.py` has the same methods, and the modules below both have all the rules."""

from __future__ import annotations

import asyncio
import builtins
import os
import ssl
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from ._addresses import Address
from ._base import BaseClient, BaseEnded, BaseResult, BaseTask, BaseWaits, all_accepted
from ._channel import SLOW_ROUTE_S
from ._errors import Error
from ._exchange import Http
from ._many import ManyWaits
from ._requests import Options, Request, Source, TaskLike, id_of
from ._runtime import AsyncioRuntime, Runtime
from ._tasks import Filters, query_of

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack


@dataclass(frozen=True)
class AsyncResult(BaseResult):
    """A completed task. `task` has all its fields."""

    _client: AsyncClient = field(repr=False, compare=False)
    task: Mapping[str, Any]

    async def save(self, path: str | os.PathLike[str]) -> None:
        """Saves a result that is a file, and checks its hash. Any other becomes JSON with the proof and its signals."""
        await self._client._files.save(self._content(), path)

    async def read(self) -> bytes:
        """Returns the bytes that `save` writes, and does not use the disk."""
        content = self._content()
        return content if isinstance(content, bytes) else await self._client.read(content)

    async def calldata(self) -> list[Any]:
        """Returns the arguments of the circuit's verifier contract, as web3.py takes them. It sends a request."""
        return await self._client._tasks.calldata(self.id)


@dataclass(frozen=True)
class AsyncTask(BaseTask):
    """A task in the cluster. It goes on without this program, and `AsyncClient.task(id)` finds it again.

    `existed` is true if the submission that returned it has found a task with the same content.
    """

    _client: AsyncClient = field(repr=False, compare=False)
    id: str
    existed: bool = field(default=False, repr=False, compare=False)

    async def get(self) -> dict[str, Any]:
        """Returns its current fields, such as `status`, `progress` and `waiting`."""
        return await self._client._tasks.get(self.id)

    async def wait(self, timeout: float | None = None) -> AsyncResult:
        """Waits for the result, also through outages. With a timeout of 0, it asks once.

        Raises:
            TaskFailed: The task has failed, was cancelled or has expired.
            TimeoutError: `timeout` seconds have passed, or two more if the cluster is silent. The task goes on.
        """
        return AsyncResult(self._client, await self._client._tasks.wait(self.id, timeout))

    async def cancel(self) -> None:
        """Ends the task, and stops its prover."""
        await self._client._tasks.cancel(self.id)

    async def retry(self) -> None:
        """Queues a task again that has failed, was cancelled or has expired."""
        await self._client._tasks.retry(self.id)

    async def delete(self) -> None:
        """Deletes a task that has ended, with its input and result."""
        await self._client._tasks.delete(self.id)


@dataclass(frozen=True)
class AsyncEnded(BaseEnded):
    """A task that `wait_many` has seen end. `task` has all its fields."""

    _client: AsyncClient = field(repr=False, compare=False)
    task: Mapping[str, Any]

    def result(self) -> AsyncResult:
        """Sends no request. Raises `TaskFailed` if the task has no result, and `Refused` if it does not exist."""
        return AsyncResult(self._client, self._completed())


class _ResumingIterator(AsyncIterator[AsyncEnded]):
    """An exception finishes a generator, which would report the end of the wait after a timeout of `wait_for`."""

    def __init__(self, start: Callable[[], AsyncGenerator[AsyncEnded, None]]) -> None:
        self._start, self._generator = start, start()

    async def __anext__(self) -> AsyncEnded:
        try:
            return await anext(self._generator)
        except (asyncio.CancelledError, TimeoutError, Error):
            self._generator = self._start()
            raise

    async def aclose(self) -> None:
        await self._generator.aclose()


class AsyncWaits(BaseWaits):
    """A wait for many tasks, for one loop at a time. After `break` or an error, a new loop continues with the rest."""

    def __init__(self, client: AsyncClient, waits: ManyWaits) -> None:
        self._client, self._waits = client, waits

    def __aiter__(self) -> AsyncIterator[AsyncEnded]:
        return _ResumingIterator(self._loop)

    async def _loop(self) -> AsyncGenerator[AsyncEnded, None]:
        try:
            while task := await self._waits.next():
                yield AsyncEnded(self._client, task)
        finally:
            self._waits.suspend()


class AsyncClient(BaseClient):
    """`Client` for asyncio. Cancelling a call ends its requests, and leaves the task in the cluster as it is.

    Args:
        url: One or more addresses, in a list or separated by commas.
        token: The token, or a function that is asked for each request.
        ca_file: Certificate authorities in PEM format, which are trusted beside those of the system.
        retry_for: For how many seconds a request is repeated after its first failure.
    """

    def _connect(self, addresses: Sequence[Address], tls: ssl.SSLContext) -> tuple[Runtime, Http]:
        from ._http import AsyncioHttp, WithSystemTrust

        return AsyncioRuntime(), WithSystemTrust(AsyncioHttp, addresses, tls)

    async def submit(
        self, circuit: str, input: Mapping[str, Any] | None = None, **options: Unpack[Options]
    ) -> AsyncTask:
        """Uploads the task's files and submits it. If a task with the same content exists, that one is returned."""
        accepted = await self._submitter.submit(circuit, input, options)
        return AsyncTask(self, accepted.id, accepted.existed)

    async def batch(
        self, circuit: str, inputs: Iterable[Mapping[str, Any] | Request], **options: Unpack[Options]
    ) -> builtins.list[AsyncTask]:
        """Submits any number of tasks. The options are for all of them, unless a `Request` has its own.

        Raises:
            BatchError: Some items were not accepted. The others are tasks now.
        """
        results = await self._submitter.batch(circuit, inputs, options)
        return all_accepted(results, lambda accepted: AsyncTask(self, accepted.id, accepted.existed))

    def task(self, task_id: TaskLike) -> AsyncTask:
        """Returns the task with this id, which is a string or a `uuid.UUID`, without a request."""
        return AsyncTask(self, id_of(task_id))

    def wait_many(
        self, tasks: Iterable[TaskLike] = (), *, timeout: float | None = None, forever: bool = False
    ) -> AsyncWaits:
        """Returns a wait whose loop yields each task once when it has ended, also through outages.

        Args:
            tasks: Any number of tasks or ids. The wait's `add` takes more.
            timeout: The seconds after which the loop asks once more, and then raises `TimeoutError`. The tasks go on.
            forever: Whether the loop waits for `add` when no task is left. The wait's `close` ends it.
        """
        return AsyncWaits(self, ManyWaits(self._channel, tasks, timeout, forever))

    async def list(self, **filters: Unpack[Filters]) -> AsyncIterator[dict[str, Any]]:
        """Yields the fields of all tasks that meet the `Filters`, newest first. It fetches pages as they are needed."""
        query = query_of(filters)
        cursor = None
        while True:
            tasks, cursor = await self._tasks.page(query, cursor)
            for task in tasks:
                yield task
            if cursor is None:
                return

    async def upload(self, source: Source) -> dict[str, Any]:
        """Sends the parts that the cluster lacks, and returns a reference. `submit` and `batch` do this by themselves.

        The source is a path or bytes. The cluster holds the file until something names it, for a day at most.
        """
        return await self._files.upload(source)

    async def download(self, file: Mapping[str, Any], path: str | os.PathLike[str]) -> None:
        """Saves the file `{"file_id", "sha256", "bytes"}`. Nothing reaches the path unless the hash is right."""
        await self._files.save(file, path)

    async def read(self, file: Mapping[str, Any]) -> bytes:
        """Returns the bytes of the file `{"file_id", "sha256", "bytes"}`, and checks its hash."""
        return await self._files.read(file)

    async def call(
        self, method: str, path: str, body: Any = None, *, wait: float = SLOW_ROUTE_S, retry_for: float | None = None
    ) -> Any:
        """Calls any route, such as `call("GET", "/api/v1/workers")`, with the same repeats as the other methods.

        Returns the answer's JSON, its bytes if it is not JSON, or None if it is empty. `wait` is the longest time in
        seconds that the route may take beyond an ordinary one.
        """
        return await self._call(method, path, body, wait, retry_for)

    async def close(self) -> None:
        """Closes the connections now, and not only when the event loop ends. A later request opens new ones."""
        await self._channel.http.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()
