"""Releases the holds on uploaded files that no task will use, so that private data doesn't linger.

Each upload places a hold on its file, and each accepted submission consumes one. The cluster only counts them, so
releasing one too many could delete a file that another call is about to submit.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from ._answers import object_with, read_no_content
from ._channel import ANSWER_S, Backoff, Call, Channel
from ._errors import Refused, Unavailable
from ._requests import encode
from ._runtime import Activity

CORRECTION_MS = 600_000
RESUMPTION_MS = 86_400_000
# How long a canceled call waits for its holds to be released.
CANCELED_WAIT_S = 1

# The releases in progress. We keep references, because asyncio only holds tasks weakly.
_running: set[Activity[None]] = set()


@dataclass
class Hold:
    """One upload's hold.

    Attributes:
        opening: The request that places the hold.
        file_id: Empty until `opening` has succeeded.
        is_in_doubt: Whether a submission with an unknown outcome may have consumed the hold.
    """

    opening: Call
    file_id: str = ""
    is_in_doubt: bool = False


async def release(channel: Channel, holds: Sequence[Hold], cause: BaseException) -> None:
    """Releases the holds of a call that failed or was canceled. The cluster keeps the contents for a retry.

    The requests are sent in the background, so that they continue if the caller is canceled.
    """
    # A coroutine that is being closed can't wait for anything.
    if not holds or isinstance(cause, GeneratorExit):
        return
    is_canceled, is_outage = not isinstance(cause, Exception), isinstance(cause, Unavailable)
    keep_ms = RESUMPTION_MS if is_canceled or is_outage else CORRECTION_MS
    ended = channel.runtime.signal()
    running = channel.runtime.start(_release_all(channel, holds, keep_ms, 0 if is_outage else channel.retry_for), ended)
    _running.difference_update([each for each in _running.copy() if each.done()])
    _running.add(running)
    if is_canceled:
        await ended.wait(CANCELED_WAIT_S)
    else:
        while not running.done():
            await ended.wait(ANSWER_S)


async def _release_all(channel: Channel, holds: Sequence[Hold], keep_ms: int, retry_for: float) -> None:
    own, body = Counter(hold.file_id for hold in holds), encode({"keep_ms": keep_ms})
    # Ignore failures, because holds eventually expire anyway.
    with suppress(Unavailable):
        for hold in holds:
            with suppress(Refused):
                file_id = hold.file_id
                if not file_id and hold.opening.may_have_had_effect:
                    # Replay the request to learn the file's ID. Its idempotency key prevents a second hold.
                    file_id = (await channel.send(hold.opening, Backoff(retry_for)))["file_id"]
                if not file_id or (hold.is_in_doubt and not await _is_unshared(channel, file_id, own, retry_for)):
                    continue
                call = Call("POST", f"/api/v1/files/{file_id}/release", read_no_content, body)
                await channel.send(call, Backoff(retry_for))
                own[file_id] -= 1


async def _is_unshared(channel: Channel, file_id: str, own: Counter[str], retry_for: float) -> bool:
    """Whether no task uses the file, and it has no more holds than our `own`, so none can belong to another call."""
    # Files are listed in order of ID, so start just before this one.
    path = f"/api/v1/files?limit=1&cursor={file_id[:-12]}{'0' * 12}"
    page = await channel.send(Call("GET", path, object_with(items=list)), Backoff(retry_for))
    return any(
        file["file_id"] == file_id and file["task_count"] == 0 and file["holds"] <= own[file_id]
        for file in page["items"]
    )
