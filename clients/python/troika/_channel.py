"""Sends a request, and repeats it at each address in turn until there is a definite answer."""

from __future__ import annotations

import ipaddress
import json
import logging
import os
import random
import re
import ssl
import threading
import time
import urllib.request
import uuid
from collections.abc import Callable, Sequence
from concurrent import futures
from contextlib import suppress
from email.message import Message
from http.client import HTTPException, IncompleteRead
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from ._errors import Error, Refused, Unavailable, error_from

log = logging.getLogger("troika")

# The router answers within five seconds, plus the time of a long poll.
ANSWER_S = 10
SLOWEST_BYTES_PER_S = 10_000
PROBE_EVERY_S = 2
PROBE_S = 3
RETRY_AFTER_S_MAX = 3_600
TOKEN = re.compile(r"[!-~]+")


class Answer(NamedTuple):
    status: int
    headers: Message
    body: bytes


def encode(value: Any) -> bytes:
    return json.dumps(value, allow_nan=False, separators=(",", ":"), default=_plain).encode()


def _plain(value: Any) -> Any:
    """Converts the arrays and numbers of libraries such as NumPy."""
    if not hasattr(value, "tolist"):
        raise TypeError(f"Object of type {type(value).__name__} is not JSON serializable")
    return value.tolist()


def token_file(path: Path) -> Callable[[], str]:
    """Reads the file for each request. While it is missing or empty, as during a replacement, the last token counts."""

    def read() -> str:
        # Editors on Windows add a byte order mark, and PowerShell writes UTF-16.
        token = path.read_bytes().translate(None, b"\x00\xef\xbb\xbf\xfe\xff").strip().decode("latin-1")
        if not TOKEN.fullmatch(token):
            raise ValueError("it must contain one token and nothing else")
        return token

    try:
        last = read()
    except (OSError, ValueError) as error:
        # The path is not shown, because it may be the token itself.
        raise ValueError(f"TROIKA_TOKEN_FILE cannot be used: {getattr(error, 'strerror', error)}") from None

    def current() -> str:
        nonlocal last
        with suppress(OSError, ValueError):
            # A second read of a pipe would block.
            if path.is_file():
                last = read()
        return last

    return current


class Backoff:
    """Pauses between repeats. Its time counts from the first failure, because an upload can fail after any time."""

    def __init__(self, retry_for: float, until: float | None = None) -> None:
        self._retry_for, self._until, self._pause = retry_for, until, 0.1

    def pause(self, error: Error, asked: float = 0) -> bool:
        """Returns False if the request is not to be repeated."""
        if self._until is None:
            self._until = time.monotonic() + self._retry_for
        left = self._until - time.monotonic()
        if not error.retryable or left <= asked:
            return False
        if self._pause == 0.1:
            log.warning("troika: %s; trying again", error)
        time.sleep(min(left, max(asked, self._pause) * random.uniform(1, 1.25)))
        self._pause = min(2 * self._pause, 2)
        return True


class Channel:
    def __init__(
        self, urls: Sequence[str], token: Callable[[], str | None], ca_file: str | os.PathLike[str] | None
    ) -> None:
        self._urls = [url.strip().rstrip("/") for url in urls if url.strip()]
        if not self._urls or any(not re.fullmatch(r"(?i)https?://[!-~]+", url) for url in self._urls):
            raise ValueError(f"each address must begin with http:// or https://: {','.join(urls)!r}")
        self._token, self._preferred = token, 0
        for url in self._urls:
            if token() and _is_exposed(url):
                log.warning("troika: the token is sent to %s without encryption; use an https address", url)
        context = ssl.create_default_context()
        if ca_file:
            try:
                context.load_verify_locations(ca_file)
            except OSError as error:
                raise ValueError(f"{ca_file} must be a file with certificates in PEM format: {error}") from error
        # This opener follows no redirect, which would take the token to another host.
        self._opener = urllib.request.OpenerDirector()
        for handler in (
            urllib.request.ProxyHandler(),
            urllib.request.HTTPHandler(),
            urllib.request.HTTPSHandler(context=context),
        ):
            self._opener.add_handler(handler)

    def send(
        self,
        method: str,
        path: str | Callable[[], str],
        backoff: Backoff,
        body: bytes | None = None,
        *,
        wait: float = 0,
        span: range | None = None,
    ) -> Any:
        """Returns the answer's JSON, or its bytes if it has another type. `span` asks for these bytes of a file."""
        path_now = path if callable(path) else lambda: path
        headers = {"Content-Type": "application/octet-stream" if "/parts/" in path_now() else "application/json"}
        if method == "POST":
            headers["Idempotency-Key"] = str(uuid.uuid4())
        if span:
            headers["Range"] = f"bytes={span.start}-{span.stop - 1}"
        timeout = ANSWER_S + wait + len(body or span or b"") / SLOWEST_BYTES_PER_S
        while True:
            failures: list[tuple[Error, float]] = []
            first = self._preferred
            for index in (*range(first, len(self._urls)), *range(first)):
                answer = None
                try:
                    answer = self._attempt(
                        self._urls[index], method, path_now(), self._authorized(headers), body, timeout, span
                    )
                    value = _value_of(self._urls[index], answer, span)
                except Refused:
                    self._preferred = index
                    raise
                except Unavailable as error:
                    failures.append((error, _asked_pause(error, answer)))
                    # All addresses have the same rate limit.
                    if error.code == "rate-limited":
                        break
                else:
                    self._preferred = index
                    return value
            failure, asked = max(failures, key=lambda each: (each[0].retryable, each[1], each[0].code != "unreachable"))
            if not backoff.pause(failure, asked):
                raise failure

    def _authorized(self, headers: dict[str, str]) -> dict[str, str]:
        token = self._token()
        if token and not TOKEN.fullmatch(token):
            raise ValueError("the token has a character that HTTP does not allow")
        return {**headers, "Authorization": f"Bearer {token}"} if token else headers

    def _attempt(
        self,
        url: str,
        method: str,
        path: str,
        headers: dict[str, str],
        body: bytes | None,
        timeout: float,
        span: range | None,
    ) -> Answer:
        def exchange() -> Answer:
            return self._exchange(urllib.request.Request(url + path, body, headers, method=method), timeout, span)

        try:
            return exchange() if len(self._urls) == 1 else self._watched(url, exchange)
        except (OSError, HTTPException) as error:
            reason = getattr(error, "reason", error)
            if isinstance(reason, ssl.SSLCertVerificationError):
                advice = "set NODE_EXTRA_CA_CERTS to the file of its authority"
                raise Unavailable("unreachable", f"{url} is not trusted ({reason.verify_message}): {advice}") from error
            raise Unavailable("unreachable", f"{url} does not answer: {reason}", retryable=True) from error

    def _watched(self, url: str, exchange: Callable[[], Answer]) -> Answer:
        """A slow answer looks like a silent host, so the host is asked meanwhile whether it lives."""
        answer: futures.Future[Answer] = futures.Future()

        def run() -> None:
            try:
                answer.set_result(exchange())
            except Exception as error:
                answer.set_exception(error)

        threading.Thread(target=run, daemon=True).start()
        while not futures.wait([answer], PROBE_EVERY_S).done:
            # If no host answers, the own link is the likelier cause.
            others = (other for other in self._urls if other != url)
            if not self._lives(url) and any(map(self._lives, others)) and not answer.done():
                raise TimeoutError("it is silent")
        return answer.result()

    def _lives(self, url: str) -> bool:
        try:
            self._exchange(urllib.request.Request(f"{url}/livez"), PROBE_S)
        except (OSError, HTTPException):
            return False
        return True

    def _exchange(self, request: urllib.request.Request, timeout: float, span: range | None = None) -> Answer:
        # Cloudflare refuses the default agent of urllib.
        request.add_header("User-Agent", "troika-python")
        with self._opener.open(request, timeout=timeout) as response:
            if not span or response.status >= 300:
                return Answer(response.status, response.headers, response.read())
            # A proxy that ignores the range must not fill the memory.
            body = response.read(len(span) + 1)
            if len(body) < len(span):
                raise IncompleteRead(body, len(span) - len(body))
            return Answer(response.status, response.headers, body)


def _value_of(url: str, answer: Answer, span: range | None) -> Any:
    status, headers, body = answer
    kind = headers.get_content_type()
    # A login page of a proxy can have the status 200.
    if 200 <= status < 300 and not kind.endswith("/json") and kind != "text/html":
        if span and len(body) != len(span):
            raise Unavailable("unexpected-answer", f"{url} does not pass the header Range on", status)
        return body or None
    with suppress(ValueError, KeyError, TypeError, AttributeError):
        value = json.loads(body)
        if status >= 300:
            raise error_from(value)
        for warning in value.get("warnings", ()) if isinstance(value, dict) else ():
            log.warning("troika: %s", warning)
        return value
    # Some proxies answer 404 while they have no host.
    passes = status in (404, 408, 429, 499) or status >= 500
    raise Unavailable(
        "unexpected-answer", f"{url} answered {status}: {body[:200].decode(errors='replace')!r}", status, passes
    )


def _asked_pause(error: Error, answer: Answer | None) -> float:
    """Other errors ask for a second too, but an election takes less."""
    seconds = answer.headers.get("Retry-After", "") if answer else ""
    counts = error.code in ("overloaded", "rate-limited", "unexpected-answer") and seconds.isdecimal()
    return min(int(seconds), RETRY_AFTER_S_MAX) if counts else 0


def _is_exposed(url: str) -> bool:
    parts = urlsplit(url)
    try:
        return parts.scheme == "http" and not ipaddress.ip_address(parts.hostname or "").is_loopback
    except ValueError:
        return parts.hostname != "localhost"
