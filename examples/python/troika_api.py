"""Requests to Troika, repeated through outages. Needs only the standard library."""

import http.client
import json
import math
import os
import random
import sys
import time
import urllib.error
import urllib.request

URLS = [url.strip().rstrip("/") for url in os.environ.get("TROIKA_URL", "http://localhost:8080").split(",")]
TOKEN = os.environ.get("TROIKA_TOKEN")
# The cluster answers within five seconds, plus the time of a long poll.
ANSWER_S = 10


class Refused(Exception):
    """Troika has said no, and would say so again. `code` says why."""

    def __init__(self, problem: dict):
        super().__init__(f"{problem['code']}: {problem['detail']}")
        self.code = problem["code"]
        self.founding_id = problem.get("founding_id")


class Unavailable(Exception):
    """There was no definite answer. The request may have had its effect."""


def log(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def send_once(url: str, method: str, data, headers: dict, timeout_s: float) -> bytes:
    request = urllib.request.Request(url, data, headers, method=method)
    try:
        try:
            with urllib.request.urlopen(request, timeout=timeout_s) as response:
                return response.read()
        except urllib.error.HTTPError as error:
            # A proxy's error says nothing about the request.
            if error.headers.get_content_type() != "application/problem+json":
                raise
            problem = json.load(error)
    except (OSError, http.client.HTTPException) as error:
        raise Unavailable(f"{url}: {error}") from error
    if problem["retryable"]:
        raise Unavailable(problem["detail"])
    raise Refused(problem)


def send(method: str, path: str, body=None, *, key=None, wait_s=0, retry_for_s=math.inf) -> bytes:
    """Tries each address in turn. `body` is bytes or a value for JSON. With an idempotency `key`, a repeat creates nothing twice."""
    data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
    # Cloudflare refuses the default agent of urllib.
    headers = {"User-Agent": "troika-python-example"}
    headers["Content-Type"] = "application/octet-stream" if isinstance(body, bytes) else "application/json"
    if TOKEN:
        headers["Authorization"] = f"Bearer {TOKEN}"
    if key:
        headers["Idempotency-Key"] = key
    give_up_at, pause_s = None, 0.1
    while True:
        for url in list(URLS):
            try:
                return send_once(url + path, method, data, headers, ANSWER_S + wait_s)
            except Unavailable as error:
                failure = error
                # The next request begins with another address.
                URLS[:] = sorted(URLS, key=lambda other: other == url)
        # The time counts from the first failure, because a long poll can be cut after any time.
        if give_up_at is None:
            give_up_at = time.monotonic() + retry_for_s
            log(f"no answer: {failure}")
        if time.monotonic() >= give_up_at:
            raise failure
        time.sleep(pause_s * random.uniform(0.5, 1.5))
        pause_s = min(2 * pause_s, 2)


def call(method: str, path: str, body=None, **options) -> dict:
    """The same for an answer in JSON. It is empty after status 204."""
    answer = json.loads(send(method, path, body, **options) or "{}")
    for warning in answer.get("warnings", []):
        log(f"warning: {warning}")
    return answer
