"""The table's only publisher. It exits on any error, so run it under a supervisor."""

from __future__ import annotations

import time
from typing import Any

import psycopg
from settings import DATABASE_URL, SNAPSHOT_SECONDS, TOPIC, publisher
from snapshots import publish_snapshot

POLL_SECONDS = 0.05

# A second copy of this program waits here until the first one's connection ends.
LOCK = "select pg_advisory_lock(hashtext('outbox'))"

# Returns each changed id with its current row, or with null if the row is gone.
TAKE_CHANGES = """
    with taken as (delete from outbox returning id)
    select id, to_jsonb(matches)
    from (select distinct id from taken) as changed left join matches using (id)
"""


def publish_changes(db: psycopg.Connection[Any]) -> None:
    with db.transaction():
        for match_id, row in db.execute(TAKE_CHANGES):
            publisher.publish(TOPIC, row, key=match_id, remove=row is None)
        publisher.flush()  # if this fails, the ids stay in the outbox


def main() -> None:
    with psycopg.connect(DATABASE_URL, autocommit=True) as db:
        db.execute(LOCK)
        while True:
            publish_snapshot(db)
            next_snapshot = time.monotonic() + SNAPSHOT_SECONDS
            while time.monotonic() < next_snapshot:
                publish_changes(db)
                time.sleep(POLL_SECONDS)


if __name__ == "__main__":
    main()
