"""One request and its answer, as the rest of the package sees the HTTP library."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Protocol

from ._addresses import Address


@dataclass(frozen=True)
class Exchange:
    """`patience` is the time in seconds without progress after which it fails. `span` is the range that it asks for."""

    address: Address
    method: str
    path: str
    patience: float
    headers: Mapping[str, str] = field(default_factory=dict, repr=False)
    body: bytes | None = field(default=None, repr=False)
    span: range | None = None


@dataclass(frozen=True)
class Answer:
    """The names of the headers are in lower case."""

    status: int
    headers: Mapping[str, str]
    body: bytes = field(repr=False)


class NoAnswer(Exception):
    """The connection has failed."""


class Stalled(NoAnswer):
    """The connection was made, and then made no progress."""


class NotConnected(NoAnswer):
    """No connection was made, so the request has had no effect."""


class Untrusted(NotConnected):
    """The host's certificate is refused."""


class Http(Protocol):
    async def exchange(self, exchange: Exchange) -> Answer:
        """Follows no redirect, which would take the token to another host. Raises `NoAnswer`."""

    async def close(self) -> None:
        """Closes the open connections. A later exchange opens new ones."""
