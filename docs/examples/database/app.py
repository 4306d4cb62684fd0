"""A WSGI application without authentication: PUT /matches/ID sets a score, and DELETE deletes the match."""

from __future__ import annotations

import re
from typing import Any, Callable

import matches

ROUTE = re.compile(r"/matches/([\w-]{1,64})", re.ASCII)
SCORE = re.compile(rb"\d{1,9}:\d{1,9}")


def application(environ: dict[str, Any], start_response: Callable[..., object]) -> list[bytes]:
    body = environ["wsgi.input"].read(100)
    status = handle(environ["REQUEST_METHOD"], environ["PATH_INFO"], body)
    start_response(status, [("Allow", "PUT, DELETE")])
    return []


def handle(method: str, path: str, body: bytes) -> str:
    """Returns the response's status."""
    route = ROUTE.fullmatch(path)
    if not route:
        return "404 Not Found"
    if method == "DELETE":
        matches.delete(route[1])
        return "204 No Content"
    if method != "PUT":
        return "405 Method Not Allowed"
    if not SCORE.fullmatch(body):
        return "400 Bad Request"
    matches.set_score(route[1], body.decode())
    return "204 No Content"
