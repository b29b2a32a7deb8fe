"""The client's token, and the certificate authorities that it trusts."""

from __future__ import annotations

import os
import re
import ssl
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

TOKEN = re.compile(r"[!-~]+")


def token_file(path: Path) -> Callable[[], str]:
    """Reads the file for each request. While it is missing or empty, as during a replacement, the last token counts."""

    def read() -> str:
        # Editors on Windows add a byte order mark, and PowerShell writes UTF-16.
        token = path.read_bytes().translate(None, b"\x00\xef\xbb\xbf\xfe\xff").strip().decode("latin-1")
        if not TOKEN.fullmatch(token):
            raise ValueError("the file must contain only the token")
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


def authorization(token: str | None) -> dict[str, str]:
    if not token:
        return {}
    if not TOKEN.fullmatch(token):
        raise ValueError("the token contains an invalid character, such as a line break")
    return {"Authorization": f"Bearer {token}"}


def tls_context(ca_file: str | os.PathLike[str] | None) -> ssl.SSLContext:
    """Trusts `ca_file`, and the system's authorities or those of SSL_CERT_FILE."""
    context = ssl.create_default_context()
    if ca_file:
        try:
            context.load_verify_locations(ca_file)
        except OSError as error:
            raise ValueError(f"{ca_file} must be a readable PEM file of CA certificates") from error
    return context
