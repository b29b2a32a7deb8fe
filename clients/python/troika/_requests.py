"""The types for submitting tasks, and their JSON encoding."""

import json
import os
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Any, Protocol, TypedDict, Unpack, runtime_checkable
from urllib.parse import quote
from uuid import UUID

type Source = str | os.PathLike[str] | bytes


@runtime_checkable
class HasId(Protocol):
    """Anything with a task ID, such as a task or result from either client."""

    @property
    def id(self) -> str: ...


# `isinstance` doesn't accept an alias from a `type` statement.
TaskLike = HasId | UUID | str


class Options(TypedDict, total=False):
    """The options for a task. The cluster rejects unknown options.

    Attributes:
        files: The input files, by name. Each is a path or bytes to upload, or a reference in the form `{"file_id": …}`
            or `{"url": …, "sha256": …, "bytes": …}`.
        after: Tasks that must complete first. The prover receives their results as files. If you pass a list, the files
            are named `part-000`, `part-001` and so on.
        expect: The public signals or program output that the proof must have.
        sealed: `{"recipient": …, "envelope": …}`, where the envelope is the input that you encrypted with age.
            Paths and bytes in `files` must then be binary age files.
            Add `"fingerprint"` so that the cluster recognizes a task that you have sealed again.
        requires: The labels that a worker must have to receive the task.
        deadline: When the task expires.
    """

    files: Mapping[str, Source | Mapping[str, Any]]
    after: Mapping[str, TaskLike] | Sequence[TaskLike]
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
    """A batch item with its own options."""

    def __init__(self, input: Mapping[str, Any] | None = None, **options: Unpack[Options]) -> None:
        self.input, self.options = input, options


def id_of(task: TaskLike) -> str:
    if isinstance(task, str | UUID):
        return str(task)
    if isinstance(task, HasId):
        return task.id
    raise TypeError(f"expected a task or a task ID, not {type(task).__name__}")


def segment_of(name: str) -> str:
    """Encodes an ID or name as a path segment, rejecting values that would resolve to a different route."""
    if name in ("", ".", ".."):
        raise ValueError(f"{name!r} is not a valid ID or name")
    return quote(name, safe="")


def instant_of(time: datetime) -> str:
    return time.astimezone(UTC).isoformat(timespec="milliseconds")


def fields_of(input: Mapping[str, Any] | None, options: Mapping[str, Any]) -> dict[str, Any]:
    """Builds the body of a submission. Its files still need to be uploaded."""
    fields: dict[str, Any] = {name: value for name, value in options.items() if value is not None}
    fields["input"] = {} if input is None else input
    if isinstance(deadline := fields.get("deadline"), datetime):
        fields["deadline"] = instant_of(deadline)
    if isinstance(after := fields.get("after"), TaskLike):
        raise TypeError("after must be a list of tasks, or a dict of them by name")
    if after is not None:
        named = after if isinstance(after, Mapping) else {f"part-{index:03}": task for index, task in enumerate(after)}
        fields["after"] = {name: id_of(task) for name, task in named.items()}
    if not isinstance(files := fields.get("files", {}), Mapping):
        raise TypeError('files must be a dict that names each file, like {"trace": "trace.bin"}')
    for name, source in files.items():
        if not isinstance(source, str | os.PathLike | bytes | Mapping):
            raise TypeError(f"the file {name} must be a path, bytes or a reference, not {type(source).__name__}")
    return fields


def encode(value: Any) -> bytes:
    try:
        return _dumps(value).encode()
    except (TypeError, ValueError) as error:
        path, part = _unencodable_part(value)
        if not path or isinstance(part, dict | list | tuple):
            raise
        if isinstance(part, float):
            raise ValueError(f"{path} is NaN or infinite, which is not JSON compliant") from None
        if isinstance(error, TypeError):
            raise TypeError(f"{path} has the type {type(part).__name__}, which is not JSON serializable") from error
        raise


def _dumps(value: Any) -> str:
    return json.dumps(value, allow_nan=False, separators=(",", ":"), default=_plain)


def _unencodable_part(value: Any, path: str = "", levels: int = 32) -> tuple[str, Any]:
    """Finds the innermost value that can't be encoded, and its path. `levels` stops at a circular reference."""
    parts: list[tuple[str, Any]] = []
    if isinstance(value, dict):
        parts = [(f"{path}.{key}" if path else str(key), part) for key, part in value.items()]
    elif isinstance(value, list | tuple):
        parts = [(f"{path}[{index}]", part) for index, part in enumerate(value)]
    for inner, part in parts if levels > 0 else []:
        try:
            _dumps(part)
        except TypeError, ValueError:
            return _unencodable_part(part, inner, levels - 1)
    return path, value


def _plain(value: Any) -> Any:
    """Makes UUIDs JSON-serializable, along with arrays and numbers from libraries such as NumPy."""
    if isinstance(value, UUID):
        return str(value)
    if not hasattr(value, "tolist"):
        raise TypeError(f"Object of type {type(value).__name__} is not JSON serializable")
    return value.tolist()
