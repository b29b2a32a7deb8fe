"""Uploads and downloads, with a few parts in memory at a time."""

from __future__ import annotations

import hashlib
import io
import os
import tempfile
from collections.abc import Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO, Any

from ._channel import Backoff, Channel, encode
from ._errors import Error, Refused, Unavailable

Source = str | os.PathLike[str] | bytes

PARTS_AT_ONCE = 4
RANGE_BYTES = 8 * 2**20
# One step of the check reads from the store for about a minute.
CHECK_S = 120
CORRECTION_MS = 600_000
RESUMPTION_MS = 86_400_000


def _opened(source: Source) -> IO[bytes]:
    if isinstance(source, bytes):
        return io.BytesIO(source)
    if os.path.exists(source) and not os.path.isfile(source):
        raise OSError(f"{os.fspath(source)} is not a regular file")
    return open(source, "rb")


def content_of(source: Source) -> dict[str, Any]:
    digest = hashlib.sha256()
    with _opened(source) as file:
        while chunk := file.read(2**20):
            digest.update(chunk)
        return {"sha256": digest.hexdigest(), "bytes": file.tell()}


@contextmanager
def replacing(path: str | os.PathLike[str]) -> Iterator[IO[bytes]]:
    """The path appears only when the block has succeeded, and only its owner may read it."""
    target = Path(path)
    descriptor, partial = tempfile.mkstemp(".part", f"{target.name}.", target.parent)
    try:
        with open(descriptor, "wb") as file:
            yield file
            file.flush()
            os.fsync(descriptor)
        os.replace(partial, target)
    finally:
        Path(partial).unlink(missing_ok=True)


class Files:
    def __init__(self, channel: Channel, retry_for: float) -> None:
        self._channel, self._retry_for = channel, retry_for

    def upload(self, source: Source, content: Mapping[str, Any]) -> dict[str, Any]:
        opened = self._channel.send("POST", "/api/v1/files", Backoff(self._retry_for), encode(content))
        path = f"/api/v1/files/{opened['file_id']}"
        try:
            self._send_parts(source, path, opened["part_bytes"], opened["missing"])
            complete = opened["complete"]
            while not complete:
                complete = self._channel.send("POST", f"{path}/complete", Backoff(self._retry_for), wait=CHECK_S)[
                    "complete"
                ]
        except Exception as error:
            self.release([opened["file_id"]], error)
            raise
        return {"file_id": opened["file_id"], **content}

    def _send_parts(self, source: Source, path: str, part_bytes: int, missing: list[int]) -> None:
        def send(part: int, retry_for: float) -> None:
            with _opened(source) as file:
                file.seek(part * part_bytes)
                body = file.read(part_bytes)
            self._channel.send("PUT", f"{path}/parts/{part}", Backoff(retry_for), body)

        try:
            with ThreadPoolExecutor(PARTS_AT_ONCE) as threads:
                for start in range(0, len(missing), PARTS_AT_ONCE):
                    sent = {part: threads.submit(send, part, 0) for part in missing[start : start + PARTS_AT_ONCE]}
                    # A part is repeated alone, because a slow link may be the reason.
                    for part in [part for part, outcome in sent.items() if outcome.exception()]:
                        send(part, self._retry_for)
        except Refused as error:
            # Another upload of the same bytes was faster.
            if error.code != "file-complete":
                raise

    def release(self, file_ids: Iterable[str], cause: Exception) -> None:
        """Ends holds that no task will take over, so that they keep no secret. The bytes stay for the next try."""
        is_outage = isinstance(cause, Unavailable)
        body = encode({"keep_ms": RESUMPTION_MS if is_outage else CORRECTION_MS})
        # A hold also ends by itself.
        with suppress(Unavailable):
            for file_id in file_ids:
                with suppress(Refused):
                    backoff = Backoff(0 if is_outage else self._retry_for)
                    self._channel.send("POST", f"/api/v1/files/{file_id}/release", backoff, body)

    def download(self, file: Mapping[str, Any], path: str | os.PathLike[str]) -> None:
        digest = hashlib.sha256()
        with replacing(path) as target:
            for start in range(0, file["bytes"], RANGE_BYTES):
                span = range(start, min(start + RANGE_BYTES, file["bytes"]))
                chunk = self._channel.send(
                    "GET", f"/api/v1/files/{file['file_id']}", Backoff(self._retry_for), span=span
                )
                digest.update(chunk)
                target.write(chunk)
            if digest.hexdigest() != file["sha256"]:
                raise Error("hash-mismatch", f"the downloaded bytes of file {file['file_id']} do not have its SHA-256")
