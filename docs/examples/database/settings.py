"""The database, the relays and the topic that all programs of this example use."""

import os

from freshet_publisher import Publisher

DATABASE_URL = os.environ["DATABASE_URL"]
RELAYS = os.getenv("RELAYS", "http://127.0.0.1:8080").split()
SNAPSHOT_SECONDS = float(os.getenv("SNAPSHOT_SECONDS", "10"))
TOPIC = "scores"

# An event can wait for the previous batch and then for its own, each for retry_for plus timeout.
# That must stay below version_for, and below the two minutes for which relays deduplicate.
publisher = Publisher(RELAYS, os.getenv("FRESHET_TOKEN", ""), timeout=3, retry_for=30)
