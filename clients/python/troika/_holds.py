"""Releases the holds on uploaded files that no task will use, so that private data doesn't linger.

Each upload places a hold on its file, which a submission consumes. Holds are released by name, which is
safe even if a submission has already consumed them.
"""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from ._answers import read_no_content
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
        opened: The response to `opening`, once it has succeeded.
    """

    opening: Call
    opened: dict[str, Any] | None = None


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
    # Ignore failures, because holds eventually expire anyway.
    with suppress(Unavailable):
        for hold in holds:
            with suppress(Refused):
                opened = hold.opened
                if opened is None and hold.opening.may_have_had_effect:
                    # Replay the request to learn the file's ID. Its idempotency key prevents a second hold.
                    opened = await channel.send(hold.opening, Backoff(retry_for))
                # Releasing without a name could end another call's hold.
                if opened is None or "hold" not in opened:
                    continue
                body = encode({"keep_ms": keep_ms, "hold": opened["hold"]})
                call = Call("POST", f"/api/v1/files/{opened['file_id']}/release", read_no_content, body)
                await channel.send(call, Backoff(retry_for))
