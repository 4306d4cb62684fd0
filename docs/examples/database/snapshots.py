"""Publishes the whole table regularly. It exits on any error, so run it under a supervisor."""

from __future__ import annotations

import time
from typing import Any

import psycopg
from settings import DATABASE_URL, SNAPSHOT_SECONDS, TOPIC, publisher

# A snapshot needs an item that names its topic, even if the table is empty.
EMPTY_STATE = [{"topic": TOPIC, "key": "any", "remove": True}]


def publish_snapshot(db: psycopg.Connection[Any]) -> None:
    rows = db.execute("select id, to_jsonb(matches) from matches")
    items = [{"topic": TOPIC, "key": match_id, "data": row} for match_id, row in rows]
    publisher.snapshot(items or EMPTY_STATE)

    # A snapshot without changes has no events, so event_timeout would expire on an idle table.
    publisher.publish(TOPIC, "", event="liveness")
    publisher.flush()


def main() -> None:
    with psycopg.connect(DATABASE_URL, autocommit=True) as db:
        while True:
            publish_snapshot(db)
            time.sleep(SNAPSHOT_SECONDS)


if __name__ == "__main__":
    main()
