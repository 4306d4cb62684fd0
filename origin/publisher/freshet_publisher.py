"""Publishes to freshet relays in batches. Standard library only: copy it into your project.

A Publisher has one _Sender in each process. That owns the queue and a thread, which posts batches
through a _Transport. A second thread, the _OutageLog's, warns while the first is held up.
"""

from __future__ import annotations

import atexit
import collections
import contextlib
import encodings.idna  # noqa: F401 (a fork while the sender imports it would deadlock the child)
import http.client
import json
import logging
import math
import os
import random
import re
import sys
import threading
import time
import unicodedata
import urllib.error
import urllib.request
import uuid
from typing import Any, Iterable, Mapping, Sequence

BATCH_BYTES = 512 << 10  # counted once for each topic of an item
INTERVAL = 0.01  # seconds for which a batch collects items
_BATCH_ITEMS = 5000

# In seconds.
_WARN_AFTER = 12.0  # leaves time to fail over after an attempt's default timeout
_WARN_EVERY = 60.0
_NOT_FOUND_RETRY = 90.0  # some proxies respond 404 while a relay restarts
_EXIT_FLUSH = 3.0  # for all publishers together
_LOG_WAIT = 1.0

_WRONG_SUFFIX = "the URL ends in /events, which the publisher adds itself"
_NOT_A_RELAY = "the response with status {} is not a freshet relay's; check the URL"


class PublishError(Exception):
    """Items were refused, or no relay confirmed them in time."""


class Publisher:
    """Sends one batch at a time from a thread, so each topic keeps its order.

    publish() blocks while `buffer` items wait. A batch is retried at the next relay for
    `retry_for` seconds; relays deduplicate for two minutes. A forked process starts with an empty
    queue. A normal exit waits up to three seconds for queued items, and logs how many are left.
    """

    def __init__(self, relays: str | Sequence[str], token: str = "", buffer: int = 10_000,
                 timeout: float = 10, retry_for: float = 90) -> None:
        urls = [relays] if isinstance(relays, str) else list(relays)
        self._transport = _Transport(urls, str(token or "").strip(), timeout, retry_for)
        self._buffer = buffer
        self._sender()  # now, because no thread can start while Python exits

    def publish(self, topic: str | Sequence[str], data: Any, **fields: Any) -> None:
        """Queues an event. The fields are id, event, key, remove and end."""
        line = _encode({"topic": topic, "data": data, **fields})
        self._sender().put(_Item(line, (topic,) if isinstance(topic, str) else tuple(topic)))

    def snapshot(self, items: Iterable[Mapping[str, Any]]) -> None:
        """Publishes items, which all need a key, as the whole state of the topics that they name.

        The relay publishes those that have changed, and removes other keys. The snapshot is one
        request, in order with other items. The call waits, and raises PublishError if that fails.
        """
        snapshot = _Snapshot(b"\n".join(map(_encode, items)), ())
        if not snapshot.line:
            raise PublishError("a snapshot needs an item that names its topic")
        sender = self._sender()
        sender.wait(sender.put(snapshot))
        if snapshot.failure:
            raise PublishError(snapshot.failure)

    def flush(self) -> None:
        """Waits for the items queued so far, and raises the first failure since the last flush."""
        sender = self._sender()
        sender.wait(sender.accepted())
        if failure := sender.take_failure():
            raise PublishError(failure)

    def _sender(self) -> _Sender:
        key = (os.getpid(), self._transport)
        if sender := _senders.get(key):
            return sender
        # Without a lock, which a fork could copy while it is held.
        created = _Sender(self._transport, self._buffer)
        if _senders.setdefault(key, created) is created:
            try:
                created.start()
            except RuntimeError:  # the next call tries again, instead of queuing for nobody
                del _senders[key]
                raise
        return self._sender()


class _Item:
    __slots__ = ("line", "topics")

    def __init__(self, line: bytes, topics: tuple[str, ...]) -> None:
        self.line = line
        self.topics = topics


class _Snapshot(_Item):
    """Its line has all items, and is a batch of its own."""

    failure = ""


class _Sender:
    """The queue of one publisher in one process. Items are numbered from 1."""

    def __init__(self, transport: _Transport, buffer: int) -> None:
        self.pid = os.getpid()
        self.is_abandoned = False  # the exit has waited for it in vain
        self._transport = transport
        self._buffer = buffer if buffer > 0 else math.inf
        self._outage = _OutageLog()

        # Guards all below. It is reentrant, so a signal handler may flush.
        self._lock = threading.RLock()
        self._changed = threading.Condition(self._lock)
        self._queue: collections.deque[_Item] = collections.deque()
        self._taken = 0  # items that have left the queue
        self._settled = 0  # those of them that are committed or have failed
        self._failure = ""

    def start(self) -> None:
        threading.Thread(target=self._run, name="freshet", daemon=True).start()

    def put(self, item: _Item) -> int:
        """Returns the item's number."""
        with self._lock:
            while len(self._queue) >= self._buffer:
                self._changed.wait()
            self._queue.append(item)
            if len(self._queue) == 1:
                self._changed.notify_all()
            number = self._taken + len(self._queue)
        if number == 1:
            _flush_at_worker_exit()
        return number

    def accepted(self) -> int:
        with self._lock:
            return self._taken + len(self._queue)

    def wait(self, number: int, timeout: float | None = None) -> int:
        """Waits until the items up to a number are settled, and returns how many are not."""
        with self._lock:
            self._changed.notify_all()  # a signal may have interrupted put()
            self._changed.wait_for(lambda: self._settled >= number, timeout)
            return max(number - self._settled, 0)

    def take_failure(self) -> str:
        with self._lock:
            failure, self._failure = self._failure, ""
            return failure

    def flush_until(self, deadline: float) -> None:
        if left := self.wait(self.accepted(), deadline - time.monotonic()):
            self.is_abandoned = True
            _log(logging.ERROR, f"publish failed: {left} items unconfirmed at exit: {self._outage.cause}")

    def _run(self) -> None:
        while True:
            with self._lock:
                self._changed.wait_for(lambda: self._queue)
                collects = not isinstance(self._queue[0], _Snapshot)
            if collects:
                time.sleep(INTERVAL)
            if self.pid != os.getpid():  # gevent's threads survive a fork
                return
            batch = self._take_batch()
            if isinstance(batch[0], _Snapshot):
                problem = self._post(batch, str(uuid.uuid4()), "?snapshot=true")
                batch[0].failure = problem["detail"] if problem else ""
            else:
                self._deliver([item for item in batch if self._check_topics(item)])
            with self._lock:
                self._settled = self._taken
                self._changed.notify_all()

    def _take_batch(self) -> list[_Item]:
        batch: list[_Item] = []
        size = 0
        with self._lock:
            while self._queue and size < BATCH_BYTES and len(batch) < _BATCH_ITEMS:
                if isinstance(self._queue[0], _Snapshot):
                    batch = batch or [self._queue.popleft()]
                    break
                item = self._queue.popleft()
                batch.append(item)
                size += len(item.line) * len(item.topics)
            self._taken += len(batch)
            self._changed.notify_all()
        return batch

    def _check_topics(self, item: _Item) -> bool:
        """Fails an item with an invalid topic, for which the relay would refuse the whole batch."""
        for topic in item.topics or ("",):
            if fault := _topic_fault(topic):
                self._fail(f"{item.line[:200]!r}: topic {fault}")
                return False
        return True

    def _deliver(self, batch: list[_Item]) -> None:
        key = str(uuid.uuid4())
        while batch and (problem := self._post(batch, key)):
            if "failed" in problem:
                return self._fail(problem["detail"])
            if problem.get("item") not in range(1, len(batch) + 1):
                return self._fail(f"{len(batch)} items: {problem['detail']}")
            # Go on without the item that the relay names, and without others for a forbidden topic.
            forbidden = problem.get("topic") if problem.get("status") == 403 else None
            rest = []
            for number, item in enumerate(batch, 1):
                if number == problem["item"] or forbidden in item.topics:
                    self._fail(f"{item.line[:200]!r}: {problem['detail']}")
                else:
                    rest.append(item)
            batch = rest

    def _post(self, batch: list[_Item], key: str, query: str = "") -> dict[str, Any] | None:
        self._outage.begin()
        try:
            problem = self._transport.post(b"\n".join([item.line for item in batch]), key, query, self._outage)
        except Exception as error:  # the thread must live on, or flush() would hang
            problem = {"detail": self._transport.sanitize(str(error) or repr(error))}
        self._outage.end(is_committed=problem is None or bool(problem.get("count")))
        return problem

    def _fail(self, reason: str) -> None:
        logging.getLogger("freshet").error("publish failed: %s", reason)
        with self._lock:
            self._failure = self._failure or reason


class _Unavailable(Exception):
    """An attempt has failed, and another may succeed."""


class _ProxyNotFound(_Unavailable):
    """A 404 that is not the relay's own, after requests have succeeded."""


class _Transport:
    """Posts with retries and failover. Only the sender's thread uses it."""

    def __init__(self, relays: list[str], token: str, timeout: float, retry_for: float) -> None:
        self._relays = relays
        self._token = token
        self._timeout = timeout
        self._retry_for = retry_for
        self._has_worked = False
        self._has_warned_of_url = False

    def post(self, body: bytes, key: str, query: str, outage: _OutageLog) -> dict[str, Any] | None:
        """Returns None if all is committed, else the relay's final problem. Raises if it gives up."""
        deadline = not_found_deadline = time.monotonic() + self._retry_for
        backoff = 0.1
        while True:
            url = self._relays[0].rstrip("/") + "/events"
            try:
                return self._judge(url, *self._request(url + query, body, key))
            except (OSError, http.client.HTTPException, _Unavailable) as error:
                outage.cause = self.sanitize(f"{url}: {error}")
                now = time.monotonic()
                left = deadline - now
                if isinstance(error, _ProxyNotFound):
                    not_found_deadline = min(not_found_deadline, now + _NOT_FOUND_RETRY)
                    left = not_found_deadline - now
            self._relays = self._relays[1:] + self._relays[:1]
            if left <= 0:
                raise PublishError(outage.cause)
            time.sleep(min(random.uniform(0, backoff), left))
            backoff = min(2 * backoff, 5)

    def _request(self, url: str, body: bytes, key: str) -> tuple[int, str, dict[str, Any]]:
        """Returns the response's status, media type and JSON object."""
        if "\n" in self._token or "\r" in self._token:  # http.client would quote it
            raise PublishError("the token has a line break, which is invalid in a header")
        request = urllib.request.Request(url, body)
        request.add_unredirected_header("Content-Type", "application/x-ndjson")
        request.add_unredirected_header("Idempotency-Key", key)
        if self._token:
            request.add_unredirected_header("Authorization", f"Bearer {self._token}")
        try:
            response = urllib.request.urlopen(request, timeout=self._timeout)
        except urllib.error.HTTPError as refusal:
            response = refusal
        with response:
            status, text = response.status, response.read()
        media = response.headers.get_content_type()
        try:
            answer = json.loads(text) if "json" in media else {}
        except ValueError:
            raise _Unavailable(_NOT_A_RELAY.format(status)) from None
        return status, media, answer if isinstance(answer, dict) else {}

    def _judge(self, url: str, status: int, media: str, answer: dict[str, Any]) -> dict[str, Any] | None:
        """Returns like post(), or raises _Unavailable."""
        if status < 300:
            self._check_receipt(url, status, answer)
            self._has_worked = True
            return None
        detail = self.sanitize(str(answer.get("detail") or f"status {status}"))
        is_about_request = "item" not in answer
        refuses_format = is_about_request and answer.get("field") in ("topic", "snapshot")
        may_be_the_path = refuses_format or (is_about_request and status in (403, 404))
        if may_be_the_path and url.endswith("/events/events") and not self._has_worked:
            detail += f"; {_WRONG_SUFFIX}"
        if status >= 500 or status in (408, 425, 429) or refuses_format:  # the next relay may be newer
            raise _Unavailable(detail)
        # Gateways use RFC 9457 too, but unlike the relay they give a type or an instance.
        is_problem = media == "application/problem+json" and "detail" in answer
        is_relays = is_problem and "type" not in answer and "instance" not in answer
        if status == 404 and self._has_worked and not is_relays:
            raise _ProxyNotFound(detail)
        if answer.get("count"):
            self._has_worked = True
        return {**answer, "detail": detail}

    def _check_receipt(self, url: str, status: int, answer: dict[str, Any]) -> None:
        fault = _WRONG_SUFFIX if answer.get("topic") == "events" else _NOT_A_RELAY.format(status)
        if "results" not in answer:
            raise PublishError(f"{url}: {fault}")
        results = answer["results"]
        first = results[0] if results and isinstance(results, list) else None
        is_receipt = isinstance(first, dict) and "topic" in first
        if not is_receipt and not self._has_warned_of_url:  # no error, since mocks of the relay respond so
            self._has_warned_of_url = True
            _log_from_sender(logging.WARNING, self.sanitize(f"{url}: {fault}"))

    def sanitize(self, text: str) -> str:
        """Removes the token, and escapes control characters. A short token could be part of any word."""
        if len(self._token) >= 8:
            text = text.replace(self._token, "[token]")
        elif self._token:
            text = text.replace(f"Bearer {self._token}", "Bearer [token]")
        return "".join(c if c.isprintable() else ascii(c)[1:-1] for c in text)


class _OutageLog:
    """Warns while a batch does not get through, and says when one does again."""

    def __init__(self) -> None:
        self.cause = "no answer in time"
        self._lock = threading.Lock()  # guards all below
        self._began: float | None = None  # of the batch in flight
        self._warned_at = -math.inf
        self._is_watching = False

    def begin(self) -> None:
        self.cause = "no answer in time"
        with self._lock:
            self._began = time.monotonic()
            if self._is_watching:
                return
            with contextlib.suppress(RuntimeError):  # no thread can start while Python exits
                threading.Thread(target=self._watch, name="freshet-outage", daemon=True).start()
                self._is_watching = True

    def end(self, is_committed: bool) -> None:
        with self._lock:
            self._began = None
            if not is_committed or self._warned_at == -math.inf:
                return
            self._warned_at = -math.inf
        _log_from_sender(logging.WARNING, "events are getting through again")  # INFO is hidden by default

    def _watch(self) -> None:
        """Runs until it finds no batch in flight."""
        while True:
            time.sleep(1)
            now = time.monotonic()
            with self._lock:
                if self._began is None:
                    self._is_watching = False
                    return
                waited = now - self._began
                if waited < _WARN_AFTER or now - self._warned_at < _WARN_EVERY:
                    continue
                self._warned_at = now
            _log(logging.WARNING, f"events are not getting through for {waited:.0f} s: {self.cause}")


def _log(level: int, message: str) -> None:
    # Not at import: logging.config disables the loggers that exist by then.
    logging.getLogger("freshet").log(level, "%s", message)


def _log_from_sender(level: int, message: str) -> None:
    """A program may publish its own log, whose handler then waits for the sender to make room."""
    thread = threading.Thread(target=_log, args=(level, message), name="freshet-log", daemon=True)
    try:
        thread.start()
    except RuntimeError:  # no thread can start while Python exits
        _log(level, message)
    else:
        thread.join(_LOG_WAIT)


_ENCODER = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False, allow_nan=False)


def _encode(item: Mapping[str, Any]) -> bytes:
    return _ENCODER.encode(item).encode()


_PLAIN_TOPIC = re.compile(r"(?!freshet/)[\w:-]+(?:/[\w:-]+)*", re.ASCII)
_UNUSUAL_IN_TOPICS = re.compile(r"[^A-Za-z0-9._~:@=!^&+$|/-]")
_INVALID_SEGMENTS = frozenset(("", ".", ".."))


def _topic_fault(topic: object) -> str:
    """Says why every relay refuses a topic; "" = no reason is known."""
    if not isinstance(topic, str):
        return "must be a string"
    if len(topic) <= 256 and _PLAIN_TOPIC.fullmatch(topic):
        return ""
    if not topic:
        return "is missing"
    if len(topic.encode()) > 256:
        return f"is {len(topic.encode())} bytes long, the limit is 256"
    if topic.startswith("freshet/"):
        return 'is reserved: names that begin with "freshet/" are the relay\'s own'
    if not _INVALID_SEGMENTS.isdisjoint(topic.split("/")):
        return 'has a segment that is empty, "." or ".."'
    for c in _UNUSUAL_IN_TOPICS.findall(topic):
        # Unassigned characters (Cn) are left to the relay, whose Unicode may be newer.
        if not unicodedata.category(c).startswith(("L", "M", "Nd", "Cn")):
            return f"has the character {c!r}; allowed are letters, digits and ._~-:@=!^&+$| in segments joined by /"
    return ""


# By process id, because servers written in C fork without Python's hooks.
_senders: dict[tuple[int, _Transport], _Sender] = {}


def _flush_at_exit() -> None:
    deadline = time.monotonic() + _EXIT_FLUSH
    for sender in list(_senders.values()):
        if sender.pid == os.getpid() and not sender.is_abandoned:
            sender.flush_until(deadline)


def _flush_at_worker_exit() -> None:
    """The workers of multiprocessing skip atexit, and drop finalizers from before their start."""
    if "multiprocessing.util" not in sys.modules:
        return
    import multiprocessing.util

    if multiprocessing.parent_process():
        multiprocessing.util.Finalize(None, _flush_at_exit, exitpriority=0)
    else:  # this may be a worker that still imports its main module
        multiprocessing.util.register_after_fork(_flush_at_worker_exit, lambda register: register())


atexit.register(_flush_at_exit)
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_senders.clear)  # process ids are reused
