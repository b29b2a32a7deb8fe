"""Submits tasks, waits for them, and saves their results."""

from __future__ import annotations

import math
import os
import re
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timezone
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypedDict
from urllib.parse import quote

from ._channel import Backoff, Channel, encode, token_file
from ._errors import BatchError, Error, Refused, TaskFailed, Unavailable, error_from
from ._files import Files, Source, content_of, replacing

if TYPE_CHECKING:
    from typing_extensions import Unpack

WAIT_S_MAX = 25
# The slowest routes, such as the removal of a member, take this long.
SLOW_S = 50
BATCH_ITEMS_MAX = 500
BATCH_BYTES_MAX = 5_000_000
EXTENSION = re.compile(r"\.[A-Za-z0-9_-]{1,16}")


class Options(TypedDict, total=False):
    """The options of a task. The cluster refuses one that it does not know.

    Attributes:
        files: By name, a path or bytes to upload, or a reference: `{"file_id": …}` or `{"url": …, "sha256": …, "bytes":
            …}`.
        after: The parents, whose results the prover gets as files. Those of a list are named `part-000`, `part-001` and
            so on.
        expect: Values that the proof must state.
        sealed: `{"recipient": …, "envelope": …}`, with an envelope that you have encrypted with age.
        requires: Labels that the worker must have.
        deadline: When the task expires.
    """

    files: Mapping[str, Source | Mapping[str, Any]]
    after: Mapping[str, Task | Result | str] | Sequence[Task | Result | str]
    expect: Mapping[str, Any]
    sealed: Mapping[str, str]
    name: str
    priority: int
    max_attempts: int
    max_runtime_ms: int
    tags: Sequence[str]
    requires: Mapping[str, str]
    delay_ms: int
    deadline: datetime


class Request:
    """An item of a batch that has options of its own."""

    def __init__(self, input: Mapping[str, Any] | None = None, **options: Unpack[Options]) -> None:
        self.input, self.options = input, options


@dataclass(frozen=True)
class Result:
    """A completed task. `task` has all its fields."""

    _client: Client = field(repr=False, compare=False)
    task: Mapping[str, Any]

    @property
    def proof(self) -> Any:
        """The proof, or `{"file_id", "sha256", "bytes"}` if the result is a file."""
        return self.task.get("proof")

    @property
    def public_inputs(self) -> list[str]:
        """The public signals, as decimal numbers."""
        return list(self.task.get("public_inputs", ()))

    @property
    def public_values(self) -> str | None:
        """The output of a zkVM's program, in hexadecimal."""
        return self.task.get("public_values")

    def save(self, path: str | os.PathLike[str]) -> None:
        """Saves a result that is a file, and checks its hash. Any other becomes JSON with the proof and its signals."""
        if "file_id" in (self.proof or {}):
            return self._client.download(self.proof, path)
        if "verified" in self.task:
            raise Refused("not-owner", "only the task's owner and operators may read its result")
        names = ("task_id", "circuit", "proof", "public_inputs", "public_values")
        with replacing(path) as file:
            file.write(encode({name: self.task[name] for name in names if name in self.task}))


@dataclass(frozen=True)
class Task:
    """A task in the cluster. It goes on without this program, and `Client.task(id)` finds it again."""

    _client: Client = field(repr=False, compare=False)
    id: str

    @property
    def _path(self) -> str:
        return f"/api/v1/tasks/{quote(self.id, safe='')}"

    def get(self) -> dict[str, Any]:
        """Returns its current fields, such as `status`, `progress` and `waiting`."""
        return dict(self._client.call("GET", self._path, wait=0))

    def wait(self, timeout: float | None = None) -> Result:
        """Waits for the result, also through outages.

        Raises:
            TaskFailed: The task has failed, was cancelled or has expired.
            TimeoutError: `timeout` seconds have passed. The task goes on.
        """
        deadline = time.monotonic() + (math.inf if timeout is None else timeout)

        def left() -> float:
            return min(WAIT_S_MAX, max(0, deadline - time.monotonic()))

        while True:
            try:
                backoff = Backoff(0, until=deadline)
                task = self._client._channel.send(
                    "GET", lambda: f"{self._path}?wait={left():.1f}", backoff, wait=left()
                )
            except Unavailable as error:
                if not error.retryable:
                    raise
                raise TimeoutError(f"task {self.id} could not be read in time: {error}") from error
            if task["status"] == "completed":
                return Result(self._client, task)
            if task["status"] in ("failed", "cancelled", "expired"):
                raise TaskFailed(task)
            if time.monotonic() >= deadline:
                raise TimeoutError(
                    f"task {self.id} is still {task['status']}: {task.get('waiting', {}).get('reason', '')}"
                )

    def cancel(self) -> None:
        """Ends the task, and stops its prover."""
        self._client.call("POST", f"{self._path}/cancel", wait=0)

    def retry(self) -> None:
        """Queues a task again that has failed, was cancelled or has expired."""
        self._client.call("POST", f"{self._path}/retry", wait=0)


@dataclass
class _Prepared:
    body: bytes
    held: list[str]


class Client:
    """A connection to a cluster. Threads can share it. Warnings go to the logger `troika`.

    Args:
        url: One or more addresses, in a list or separated by commas.
        token: The token, or a function that is asked for each request.
        ca_file: Certificate authorities in PEM format, which are trusted beside those of the system.
        retry_for: For how many seconds a request is repeated after its first failure.
    """

    def __init__(
        self,
        url: str | Sequence[str],
        token: str | Callable[[], str] | None = None,
        *,
        ca_file: str | os.PathLike[str] | None = None,
        retry_for: float = 60,
    ) -> None:
        urls = url.split(",") if isinstance(url, str) else url
        self._channel = Channel(urls, token if callable(token) else lambda: token and token.strip(), ca_file)
        self._files = Files(self._channel, retry_for)
        self._retry_for = retry_for

    @classmethod
    def from_env(cls, *, retry_for: float = 60) -> Client:
        """Reads `TROIKA_URL`, `TROIKA_TOKEN_FILE` or else `TROIKA_TOKEN`, and `NODE_EXTRA_CA_CERTS`."""
        path = os.environ.get("TROIKA_TOKEN_FILE")
        token = token_file(Path(path)) if path else os.environ.get("TROIKA_TOKEN")
        url = os.environ.get("TROIKA_URL") or "http://localhost:8080"
        return cls(url, token, ca_file=os.environ.get("NODE_EXTRA_CA_CERTS"), retry_for=retry_for)

    def submit(self, circuit: str, input: Mapping[str, Any] | None = None, **options: Unpack[Options]) -> Task:
        """Uploads the task's files and submits it. If a task with the same content exists, that one is returned."""
        (prepared,) = self._prepare([_fields_of(input, options)])
        try:
            path = f"/api/v1/tasks/{quote(circuit, safe='')}/strict"
            return self.task(self._channel.send("POST", path, Backoff(self._retry_for), prepared.body)["task_id"])
        except Error as error:
            self._files.release(prepared.held, error)
            raise

    def batch(
        self, circuit: str, inputs: Iterable[Mapping[str, Any] | Request], **options: Unpack[Options]
    ) -> list[Task]:
        """Submits any number of tasks. The options are for all of them, unless a `Request` has its own.

        Raises:
            BatchError: Some items were not accepted. The others are tasks now.
        """
        requests = [item if isinstance(item, Request) else Request(item) for item in inputs]
        items = self._prepare(
            [{"circuit": circuit, **_fields_of(each.input, {**options, **each.options})} for each in requests]
        )
        results = self._submit_items(items)
        for kind in Refused, Unavailable:
            failed = [(item, error) for item, error in zip(items, results, strict=True) if isinstance(error, kind)]
            if failed:
                self._files.release([file_id for item, _ in failed for file_id in item.held], failed[0][1])
        tasks = [task for task in results if isinstance(task, Task)]
        if len(tasks) < len(results):
            raise BatchError(results)
        return tasks

    def task(self, task_id: str) -> Task:
        """Returns the task with this id, without a request."""
        return Task(self, task_id)

    def upload(self, source: Source) -> dict[str, Any]:
        """Sends the parts that the cluster lacks, and returns a reference. `submit` and `batch` do this by themselves.

        The cluster holds the file until something names it, for a day at most.
        """
        return self._files.upload(source, content_of(source))

    def download(self, file: Mapping[str, Any], path: str | os.PathLike[str]) -> None:
        """Saves the file `{"file_id", "sha256", "bytes"}`. The path appears only once the hash is right."""
        self._files.download(file, path)

    def call(
        self, method: str, path: str, body: Any = None, *, wait: float = SLOW_S, retry_for: float | None = None
    ) -> Any:
        """Calls any route, such as `call("GET", "/api/v1/workers")`, with the same repeats as the other methods.

        Returns the answer's JSON, its bytes if it is not JSON, or None if it is empty. `wait` is the longest time in
        seconds that the route may take beyond an ordinary one.
        """
        if not re.fullmatch(r"/[!-~]*", path):
            raise ValueError("the path must begin with a slash, and be percent-encoded")
        backoff = Backoff(self._retry_for if retry_for is None else retry_for)
        return self._channel.send(method.upper(), path, backoff, None if body is None else encode(body), wait=wait)

    def _submit_items(self, items: list[_Prepared]) -> list[Task | Error]:
        results: dict[int, Task | Error] = {}
        left, backoff = list(range(len(items))), Backoff(self._retry_for)
        while left:
            chunk = list(_first_chunk(left, items))
            try:
                answers = self._submit_chunk([items[index].body for index in chunk])
            except Error as error:
                # After an outage, each further chunk would wait as long again.
                chunk = left if error.retryable else chunk
                results.update(dict.fromkeys(chunk, error))
                left = left[len(chunk) :]
                continue
            results.update(zip(chunk, answers, strict=True))
            again = {
                index: answer for index, answer in zip(chunk, answers, strict=True) if isinstance(answer, Unavailable)
            }
            if len(again) < len(chunk):
                backoff = Backoff(self._retry_for)
            left = [*again, *left[len(chunk) :]]
            if again and not backoff.pause(failure := next(iter(again.values()))):
                results.update(dict.fromkeys(left, failure))
                break
        return [results[index] for index in range(len(items))]

    def _submit_chunk(self, bodies: list[bytes]) -> list[Task | Error]:
        body = b'{"items":[%b]}' % b",".join(bodies)
        answer = self._channel.send("POST", "/api/v1/tasks/batch/strict", Backoff(self._retry_for), body, wait=SLOW_S)
        return [
            error_from(item["problem"]) if "problem" in item else self.task(item["task_id"]) for item in answer["items"]
        ]

    def _prepare(self, requests: Sequence[dict[str, Any]]) -> list[_Prepared]:
        """Uploads the files. Each task needs a hold of its own on each of them."""
        prepared: list[_Prepared] = []
        contents: dict[Source, dict[str, Any]] = {}
        try:
            for fields in requests:
                prepared.append(item := _Prepared(b"", []))
                uploaded: dict[str, dict[str, Any]] = {}
                for name, source in list(fields.get("files", {}).items()):
                    if isinstance(source, Mapping):
                        continue
                    content = contents[source] = contents.get(source) or content_of(source)
                    if content["sha256"] not in uploaded:
                        uploaded[content["sha256"]] = self._files.upload(source, content)
                        item.held.append(uploaded[content["sha256"]]["file_id"])
                    # Some provers choose a format by the extension. That of a sealed file is in the envelope.
                    extension = "" if isinstance(source, bytes) or "sealed" in fields else Path(source).suffix
                    named = {"extension": extension} if EXTENSION.fullmatch(extension) else {}
                    fields["files"] = {**fields["files"], name: {**uploaded[content["sha256"]], **named}}
                item.body = encode(fields)
        except Exception as error:
            self._files.release([file_id for item in prepared for file_id in item.held], error)
            raise
        return prepared


def _fields_of(input: Mapping[str, Any] | None, options: Mapping[str, Any]) -> dict[str, Any]:
    fields: dict[str, Any] = {name: value for name, value in options.items() if value is not None}
    fields["input"] = {} if input is None else input
    if isinstance(deadline := fields.get("deadline"), datetime):
        fields["deadline"] = deadline.astimezone(timezone.utc).isoformat(timespec="milliseconds")
    if isinstance(after := fields.get("after"), (Task, Result, str)):
        raise TypeError("after must be a list of tasks, or a dict of them by name")
    if after is not None:
        named = after if isinstance(after, Mapping) else {f"part-{index:03}": task for index, task in enumerate(after)}
        fields["after"] = {name: _id_of(task) for name, task in named.items()}
    for name, source in fields.get("files", {}).items():
        if not isinstance(source, (str, os.PathLike, bytes, Mapping)):
            raise TypeError(f"the file {name} must be a path, bytes or a reference, not {type(source).__name__}")
    return fields


def _id_of(task: Task | Result | str) -> str:
    if isinstance(task, Result):
        return str(task.task["task_id"])
    return task.id if isinstance(task, Task) else task


def _first_chunk(indexes: list[int], items: list[_Prepared]) -> Iterator[int]:
    """As many items as one request can have, and at least one."""
    size = 0
    for count, index in enumerate(indexes[:BATCH_ITEMS_MAX]):
        size += len(items[index].body)
        if count > 0 and size > BATCH_BYTES_MAX:
            return
        yield index
