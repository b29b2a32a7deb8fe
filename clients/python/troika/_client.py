"""The blocking client. `_async_client.py` has the same methods, and the modules below both have all the rules."""

from __future__ import annotations

import builtins
import os
import ssl
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from ._addresses import Address
from ._base import BaseClient, BaseEnded, BaseResult, BaseTask, BaseWaits, all_accepted
from ._channel import SLOW_ROUTE_S
from ._exchange import Http
from ._many import ManyWaits
from ._requests import Options, Request, Source, TaskLike, id_of
from ._runtime import BlockingRuntime, Runtime, run_blocking
from ._tasks import Filters, query_of

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack


@dataclass(frozen=True)
class Result(BaseResult):
    """A completed task. `task` has all its fields."""

    _client: Client = field(repr=False, compare=False)
    task: Mapping[str, Any]

    def save(self, path: str | os.PathLike[str]) -> None:
        """Saves a result that is a file, and checks its hash. Any other becomes JSON with the proof and its signals."""
        run_blocking(self._client._files.save(self._content(), path))

    def read(self) -> bytes:
        """Returns the bytes that `save` writes, and does not use the disk."""
        content = self._content()
        return content if isinstance(content, bytes) else self._client.read(content)

    def calldata(self) -> list[Any]:
        """Returns the arguments of the circuit's verifier contract, as web3.py takes them. It sends a request."""
        return run_blocking(self._client._tasks.calldata(self.id))


@dataclass(frozen=True)
class Task(BaseTask):
    """A task in the cluster. It goes on without this program, and `Client.task(id)` finds it again.

    `existed` is true if the submission that returned it has found a task with the same content.
    """

    _client: Client = field(repr=False, compare=False)
    id: str
    existed: bool = field(default=False, repr=False, compare=False)

    def get(self) -> dict[str, Any]:
        """Returns its current fields, such as `status`, `progress` and `waiting`."""
        return run_blocking(self._client._tasks.get(self.id))

    def wait(self, timeout: float | None = None) -> Result:
        """Waits for the result, also through outages. With a timeout of 0, it asks once.

        Raises:
            TaskFailed: The task has failed, was cancelled or has expired.
            TimeoutError: `timeout` seconds have passed, or two more if the cluster is silent. The task goes on.
        """
        return Result(self._client, run_blocking(self._client._tasks.wait(self.id, timeout)))

    def cancel(self) -> None:
        """Ends the task, and stops its prover."""
        run_blocking(self._client._tasks.cancel(self.id))

    def retry(self) -> None:
        """Queues a task again that has failed, was cancelled or has expired."""
        run_blocking(self._client._tasks.retry(self.id))

    def delete(self) -> None:
        """Deletes a task that has ended, with its input and result."""
        run_blocking(self._client._tasks.delete(self.id))


@dataclass(frozen=True)
class Ended(BaseEnded):
    """A task that `wait_many` has seen end. `task` has all its fields."""

    _client: Client = field(repr=False, compare=False)
    task: Mapping[str, Any]

    def result(self) -> Result:
        """Sends no request. Raises `TaskFailed` if the task has no result, and `Refused` if it does not exist."""
        return Result(self._client, self._completed())


class Waits(BaseWaits):
    """A wait for many tasks, for one loop at a time. After `break` or an error, a new loop continues with the rest."""

    def __init__(self, client: Client, waits: ManyWaits) -> None:
        self._client, self._waits = client, waits

    def __iter__(self) -> Iterator[Ended]:
        try:
            while task := run_blocking(self._waits.next()):
                yield Ended(self._client, task)
        finally:
            self._waits.suspend()


class Client(BaseClient):
    """A connection to a cluster. Threads and forked processes can share it. Warnings go to the logger `troika`.

    Args:
        url: One or more addresses, in a list or separated by commas.
        token: The token, or a function that is asked for each request.
        ca_file: Certificate authorities in PEM format, which are trusted beside those of the system.
        retry_for: For how many seconds a request is repeated after its first failure.
    """

    def _connect(self, addresses: Sequence[Address], tls: ssl.SSLContext) -> tuple[Runtime, Http]:
        from ._http import BlockingHttp, WithSystemTrust

        return BlockingRuntime(), WithSystemTrust(BlockingHttp, addresses, tls)

    def submit(self, circuit: str, input: Mapping[str, Any] | None = None, **options: Unpack[Options]) -> Task:
        """Uploads the task's files and submits it. If a task with the same content exists, that one is returned."""
        accepted = run_blocking(self._submitter.submit(circuit, input, options))
        return Task(self, accepted.id, accepted.existed)

    def batch(
        self, circuit: str, inputs: Iterable[Mapping[str, Any] | Request], **options: Unpack[Options]
    ) -> builtins.list[Task]:
        """Submits any number of tasks. The options are for all of them, unless a `Request` has its own.

        Raises:
            BatchError: Some items were not accepted. The others are tasks now.
        """
        results = run_blocking(self._submitter.batch(circuit, inputs, options))
        return all_accepted(results, lambda accepted: Task(self, accepted.id, accepted.existed))

    def task(self, task_id: TaskLike) -> Task:
        """Returns the task with this id, which is a string or a `uuid.UUID`, without a request."""
        return Task(self, id_of(task_id))

    def wait_many(
        self, tasks: Iterable[TaskLike] = (), *, timeout: float | None = None, forever: bool = False
    ) -> Waits:
        """Returns a wait whose loop yields each task once when it has ended, also through outages.

        Args:
            tasks: Any number of tasks or ids. The wait's `add` takes more.
            timeout: The seconds after which the loop asks once more, and then raises `TimeoutError`. The tasks go on.
            forever: Whether the loop waits for `add` when no task is left. The wait's `close` ends it.
        """
        return Waits(self, ManyWaits(self._channel, tasks, timeout, forever))

    def list(self, **filters: Unpack[Filters]) -> Iterator[dict[str, Any]]:
        """Yields the fields of all tasks that meet the `Filters`, newest first. It fetches pages as they are needed."""
        query = query_of(filters)
        cursor = None
        while True:
            tasks, cursor = run_blocking(self._tasks.page(query, cursor))
            yield from tasks
            if cursor is None:
                return

    def upload(self, source: Source) -> dict[str, Any]:
        """Sends the parts that the cluster lacks, and returns a reference. `submit` and `batch` do this by themselves.

        The source is a path or bytes. The cluster holds the file until something names it, for a day at most.
        """
        return run_blocking(self._files.upload(source))

    def download(self, file: Mapping[str, Any], path: str | os.PathLike[str]) -> None:
        """Saves the file `{"file_id", "sha256", "bytes"}`. Nothing reaches the path unless the hash is right."""
        run_blocking(self._files.save(file, path))

    def read(self, file: Mapping[str, Any]) -> bytes:
        """Returns the bytes of the file `{"file_id", "sha256", "bytes"}`, and checks its hash."""
        return run_blocking(self._files.read(file))

    def call(
        self, method: str, path: str, body: Any = None, *, wait: float = SLOW_ROUTE_S, retry_for: float | None = None
    ) -> Any:
        """Calls any route, such as `call("GET", "/api/v1/workers")`, with the same repeats as the other methods.

        Returns the answer's JSON, its bytes if it is not JSON, or None if it is empty. `wait` is the longest time in
        seconds that the route may take beyond an ordinary one.
        """
        return run_blocking(self._call(method, path, body, wait, retry_for))

    def close(self) -> None:
        """Closes the connections now, and not only when the client is garbage. A later request opens new ones."""
        run_blocking(self._channel.http.close())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()
