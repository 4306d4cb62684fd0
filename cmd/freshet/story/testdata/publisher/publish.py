"""The Python part of TestBatchingPublishers. The arguments are relays."""

import sys

from freshet_publisher import Publisher, PublishError

publisher = Publisher(sys.argv[1:], buffer=200)
publisher.publish("python/over", "last", end=True)
publisher.flush()
publisher.publish("python/all", "x", key="k" * 300)
publisher.publish("python/over", "late")
for i in range(1000):
    publisher.publish([f"python/t:{i % 10}", "python/all"], i)
try:
    publisher.flush()
    sys.exit("the refusal was not reported")
except PublishError as error:
    assert "key is 300 bytes" in str(error), error
