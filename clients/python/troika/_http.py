"""The only module that imports the HTTP library. It is loaded with the first client, so provers do not need it.

It uses the library's transports and not its clients, which would add cookies, logging and other rules for proxies.
"""

from __future__ import annotations

import asyncio
import os
import ssl
import weakref
from collections.abc import AsyncGenerator, AsyncIterator, Iterator, Sequence
from contextlib import aclosing, closing, contextmanager, suppress
from typing import Any

from ._addresses import Address
from ._exchange import Answer, Exchange, Http, NoAnswer, NotConnected, Stalled, Untrusted

try:
    import httpx2
except ModuleNotFoundError as error:
    raise ModuleNotFoundError(
        "Troika's client requires the httpx2 package, which isn't installed. Run: pip install \"httpx2>=2.14,<3\"",
        name=error.name,
    ) from error

CONNECT_S = 10
# The library's timeout applies to each piece of a body, so a slow upload continues as long as pieces are taken.
PIECE_BYTES = 64 * 2**10
ERROR_BYTES_MAX = 2**20
# Servers close idle connections after five seconds or more. A request must not meet a connection that is closing.
LIMITS = httpx2.Limits(max_connections=None, max_keepalive_connections=16, keepalive_expiry=3)


class BlockingHttp:
    def __init__(self, addresses: Sequence[Address], tls: ssl.SSLContext) -> None:
        self._addresses, self._tls = addresses, tls
        # A forked process must use neither its parent's connections nor their locks.
        self._by_process: dict[int, dict[Address, httpx2.HTTPTransport]] = {}
        weakref.finalize(self, _close_own, self._by_process)

    async def exchange(self, exchange: Exchange) -> Answer:
        transports = self._by_process.get(os.getpid()) or self._by_process.setdefault(
            os.getpid(), {each: httpx2.HTTPTransport(**_settings(each, self._tls)) for each in self._addresses}
        )
        request = _request_of(exchange, _pieces(exchange.body or b""))
        with _translated_errors(), closing(transports[exchange.address].handle_request(request)) as response:
            received = _Received(exchange, response)
            with received.keeping_a_partial_range():
                for piece in response.iter_bytes():
                    if not received.add(piece):
                        break
            return received.answer()

    async def close(self) -> None:
        _close_own(self._by_process)


def _close_own(by_process: dict[int, dict[Address, httpx2.HTTPTransport]]) -> None:
    for transport in by_process.pop(os.getpid(), {}).values():
        transport.close()


AsyncTransports = dict[Address, httpx2.AsyncHTTPTransport]


class AsyncioHttp:
    def __init__(self, addresses: Sequence[Address], tls: ssl.SSLContext) -> None:
        self._addresses, self._tls = addresses, tls
        # A connection belongs to the event loop that has opened it.
        self._by_loop: dict[asyncio.AbstractEventLoop, tuple[AsyncTransports, AsyncGenerator[None, None]]] = {}

    async def exchange(self, exchange: Exchange) -> Answer:
        transport = (await self._transports())[exchange.address]
        request = _request_of(exchange, _async_pieces(exchange.body or b""))
        with _translated_errors():
            async with aclosing(await _response_to(request, transport)) as response:
                received = _Received(exchange, response)
                with received.keeping_a_partial_range():
                    async for piece in response.aiter_bytes():
                        if not received.add(piece):
                            break
                return received.answer()

    async def close(self) -> None:
        if entry := self._by_loop.pop(asyncio.get_running_loop(), None):
            _, closer = entry
            await closer.aclose()

    async def _transports(self) -> AsyncTransports:
        loop = asyncio.get_running_loop()
        if loop not in self._by_loop:
            for ended in [each for each in list(self._by_loop) if each.is_closed()]:
                self._by_loop.pop(ended, None)
            transports = {each: httpx2.AsyncHTTPTransport(**_settings(each, self._tls)) for each in self._addresses}
            closer = _closer_of(transports)
            self._by_loop[loop] = transports, closer
            await anext(closer)
        transports, _ = self._by_loop[loop]
        return transports


class WithSystemTrust:
    """If OpenSSL does not trust a host, this asks the system's own store, such as macOS's keychain, through truststore.

    OpenSSL comes first, because macOS has further rules for private certificates and truststore runs one handshake at a
    time. For that second reason, each address has a context of its own: a silent host must not hold up the others.
    """

    def __init__(
        self, kind: type[BlockingHttp | AsyncioHttp], addresses: Sequence[Address], tls: ssl.SSLContext
    ) -> None:
        self._kind, self._openssl = kind, kind(addresses, tls)
        self._system: dict[Address, Http] = {}
        self._needs_system: set[Address] = set()

    async def exchange(self, exchange: Exchange) -> Answer:
        address = exchange.address
        if address in self._needs_system:
            with suppress(Untrusted):
                return await self._system[address].exchange(exchange)
            self._needs_system.discard(address)
        try:
            return await self._openssl.exchange(exchange)
        except Untrusted as refusal:
            # These variables replace the system's authorities.
            if os.environ.get("SSL_CERT_FILE") or os.environ.get("SSL_CERT_DIR"):
                raise
            if address not in self._system:
                self._system[address] = self._kind([address], httpx2.create_ssl_context())
            try:
                answer = await self._system[address].exchange(exchange)
            except Untrusted:
                # Only OpenSSL knows the user's own authorities, so its reason is the better one.
                raise refusal from None
            self._needs_system.add(address)
            return answer

    async def close(self) -> None:
        await self._openssl.close()
        for http in list(self._system.values()):
            await http.close()


async def _response_to(request: httpx2.Request, transport: httpx2.AsyncHTTPTransport) -> httpx2.Response:
    """httpx2 2.14 leaves a socket open if the request is cancelled during the TLS handshake."""
    opened: list[Any] = []

    async def trace(event: str, details: dict[str, Any]) -> None:
        if event == "connection.connect_tcp.complete":
            opened.append(details["return_value"])

    request.extensions["trace"] = trace
    try:
        return await transport.handle_async_request(request)
    except asyncio.CancelledError:
        for stream in opened:
            await stream.aclose()
        raise


async def _closer_of(transports: AsyncTransports) -> AsyncGenerator[None, None]:
    """asyncio closes a started generator when it is garbage or its loop ends, so users need not close a client."""
    try:
        yield
    finally:
        for transport in transports.values():
            await transport.aclose()


class _Received:
    """Collects a body. A proxy that ignores a range, or has an endless error page, must not fill the memory."""

    def __init__(self, exchange: Exchange, response: httpx2.Response) -> None:
        self._response, self._body = response, bytearray()
        self._is_range = exchange.span is not None and response.status_code == 206
        self._bytes_max = ERROR_BYTES_MAX if response.status_code >= 300 else None
        if exchange.span is not None:
            self._bytes_max = max(len(exchange.span), ERROR_BYTES_MAX)

    def add(self, piece: bytes) -> bool:
        """Returns whether more is wanted."""
        self._body += piece
        return self._bytes_max is None or len(self._body) <= self._bytes_max

    @contextmanager
    def keeping_a_partial_range(self) -> Iterator[None]:
        """A download that breaks off continues after the bytes that have arrived."""
        try:
            yield
        except (httpx2.TransportError, OSError):
            if not (self._is_range and self._body):
                raise

    def answer(self) -> Answer:
        return Answer(self._response.status_code, dict(self._response.headers), bytes(self._body))


def _settings(address: Address, tls: ssl.SSLContext) -> dict[str, Any]:
    proxy = None
    if address.proxy is not None:
        proxy = httpx2.Proxy(address.proxy, ssl_context=tls if address.proxy.lower().startswith("https:") else None)
    return {"verify": tls, "proxy": proxy, "limits": LIMITS}


def _request_of(exchange: Exchange, pieces: Iterator[bytes] | AsyncIterator[bytes]) -> httpx2.Request:
    headers = {"User-Agent": "troika-python", "Accept-Encoding": "identity", **exchange.headers}
    if exchange.body:
        headers["Content-Length"] = str(len(exchange.body))
    if exchange.span is not None:
        headers["Range"] = f"bytes={exchange.span.start}-{exchange.span.stop - 1}"
    timeout = httpx2.Timeout(exchange.patience, connect=min(CONNECT_S, exchange.patience))
    return httpx2.Request(
        exchange.method,
        exchange.address.url + exchange.path,
        headers=headers,
        content=pieces if exchange.body else None,
        extensions={"timeout": timeout.as_dict()},
    )


def _pieces(body: bytes) -> Iterator[bytes]:
    for start in range(0, len(body), PIECE_BYTES):
        yield body[start : start + PIECE_BYTES]


async def _async_pieces(body: bytes) -> AsyncIterator[bytes]:
    for piece in _pieces(body):
        yield piece


@contextmanager
def _translated_errors() -> Iterator[None]:
    try:
        yield
    except (httpx2.ReadTimeout, httpx2.WriteTimeout) as error:
        raise Stalled("the connection stalled") from error
    except (httpx2.RequestError, OSError) as error:
        cause: BaseException | None = error
        while cause is not None:
            if isinstance(cause, ssl.SSLCertVerificationError):
                raise Untrusted(getattr(cause, "verify_message", str(cause))) from error
            cause = cause.__cause__ or cause.__context__
        kind = NotConnected if isinstance(error, httpx2.ConnectError | httpx2.ConnectTimeout) else NoAnswer
        raise kind(_reason_of(error)) from error


def _reason_of(error: BaseException) -> str:
    """With asyncio, the library has one message for a refused connection, a lack of file descriptors and the like."""
    while str(error) == "All connection attempts failed" and (cause := error.__cause__ or error.__context__):
        # A host with several IP addresses gives a group of exceptions.
        error = getattr(cause, "exceptions", [cause])[-1]
        if isinstance(error, OSError) and error.errno:
            return os.strerror(error.errno)
    return str(error) or type(error).__name__
