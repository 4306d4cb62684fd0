"""Changes a match, and publishes the change with its version. Any number of workers may do so."""

import psycopg
from settings import DATABASE_URL, TOPIC, publisher

# Unlike a row lock, this also covers an id that has no row. It lasts until the transaction ends.
LOCK = "select pg_advisory_xact_lock(hashtext('matches'), hashtext(%s))"

UPSERT = """
    insert into matches (id, score, v) values (%s, %s, nextval('versions'))
    on conflict (id) do update set score = excluded.score, v = excluded.v
    returning to_jsonb(matches)
"""

DELETE = "delete from matches where id = %s returning nextval('versions')"


def set_score(match_id: str, score: str) -> None:
    with psycopg.connect(DATABASE_URL) as db:  # commits at the end of the block
        db.execute(LOCK, [match_id])
        written = db.execute(UPSERT, [match_id, score]).fetchall()
    for (row,) in written:
        publisher.publish(TOPIC, row, key=match_id)


def delete(match_id: str) -> None:
    with psycopg.connect(DATABASE_URL) as db:
        db.execute(LOCK, [match_id])
        deleted = db.execute(DELETE, [match_id]).fetchall()
    for (version,) in deleted:
        publisher.publish(TOPIC, {"v": version}, key=match_id, remove=True)
