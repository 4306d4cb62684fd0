"""sse-starlette, with a queue for each client. Its events have no ids unless the application adds them."""

import asyncio
import os
from collections.abc import AsyncIterator

import uvicorn
from sse_starlette import EventSourceResponse
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import FileResponse, Response
from starlette.routing import Route

queues: set[asyncio.Queue[str]] = set()


async def events() -> AsyncIterator[dict[str, str]]:
    queue: asyncio.Queue[str] = asyncio.Queue()
    queues.add(queue)
    try:
        while True:
            yield {"data": await queue.get()}
    finally:
        queues.remove(queue)


async def scores(request: Request) -> Response:
    if request.method == "GET":
        return EventSourceResponse(events())
    data = (await request.body()).decode()
    for queue in queues:
        queue.put_nowait(data)
    return Response()


async def current(_: Request) -> Response:
    return FileResponse(os.environ["DATABASE"])


app = Starlette(routes=[Route("/scores", scores, methods=["GET", "POST"]), Route("/current", current)])
uvicorn.run(app, host="127.0.0.1", port=int(os.environ["PORT"]), log_level="warning")
