"""The parts of TestPythonPublisherLifecycle. Each publishes 0 to 19 to the topic of its name."""

import contextlib
import logging
import multiprocessing
import os
import sys
import threading
import urllib.request
from typing import Any
from unittest import mock

import freshet_publisher

relay, topic = sys.argv[1:]
publisher = freshet_publisher.Publisher(relay)
if topic != "abandon":
    freshet_publisher._EXIT_FLUSH = 60  # for slow machines
if topic == "workers":
    publisher.publish("imports", 1)  # a worker may do that before it has started


def publish(first: int = 0, limit: int = 20) -> None:
    for n in range(first, limit):
        publisher.publish(topic, n)


def fork() -> None:
    """The parent's items are still queued when it forks, and only the parent sends them."""
    freshet_publisher.INTERVAL = 0.5
    publish(0, 10)
    reader, writer = os.pipe()
    if os.fork():
        publisher.flush()
        os.write(writer, b"go")
        assert os.wait()[1] == 0
    else:
        os.read(reader, 1)
        publish(10, 20)


def workers() -> None:
    for method, numbers in ("fork", (0, 5)), ("forkserver", (5, 10)), ("spawn", (10, 20)):
        multiprocessing.set_start_method(method, force=True)
        worker = multiprocessing.Process(target=publish, args=numbers)
        worker.start()
        worker.join()


def busy() -> None:
    """Another item comes during each request, so the queue is never empty."""
    urlopen = urllib.request.urlopen

    def publish_and_open(*args: Any, **options: Any) -> Any:
        publisher.publish("ticks", 1)
        return urlopen(*args, **options)

    urllib.request.urlopen = publish_and_open
    publish(0, 19)
    publisher.snapshot([{"topic": topic, "key": "k", "data": 19}])
    publisher.flush()


def no_thread() -> None:
    """A child cannot start a thread for its first item, but can for the next."""
    if os.fork():
        assert os.wait()[1] == 0
        return
    with mock.patch("threading.Thread.start", side_effect=RuntimeError), contextlib.suppress(RuntimeError):
        publish()
    publish()
    assert threading.active_count() > 1


def log_handler() -> None:
    """The program publishes its log, and an outage fills the buffer."""
    freshet_publisher._WARN_AFTER = 0
    small = freshet_publisher.Publisher(relay, buffer=1)
    has_warned = threading.Event()
    urlopen = urllib.request.urlopen

    class Publishing(logging.Handler):
        def emit(self, record: logging.LogRecord) -> None:
            has_warned.set()
            small.publish("log", record.getMessage())

    def open_after_warning(*args: Any, **options: Any) -> Any:
        has_warned.wait()
        return urlopen(*args, **options)

    logging.getLogger().addHandler(Publishing())
    urllib.request.urlopen = open_after_warning
    for n in range(20):
        small.publish(topic, n)
    small.flush()


def abandon() -> None:
    """The relay stops responding before the last three items."""
    publish()
    publisher.flush()
    urllib.request.urlopen = lambda *_, **__: threading.Event().wait()
    publish(20, 23)


if __name__ == "__main__":
    globals()[topic]()
