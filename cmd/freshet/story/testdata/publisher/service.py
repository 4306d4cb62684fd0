"""Publishes the items on standard input, for TestPublishersAgree. The arguments are relays."""

import json
import math
import os
import sys
import time

from freshet_publisher import Publisher

speed = float(os.environ.get("CLOCK_SPEED", "1"))
monotonic, sleep = time.monotonic, time.sleep
vars(time).update(monotonic=lambda: speed * monotonic(), sleep=lambda seconds: sleep(seconds / speed))

publisher = Publisher(sys.argv[1:], os.environ["FRESHET_TOKEN"], retry_for=math.inf)
for line in sys.stdin:
    publisher.publish(**json.loads(line))
publisher.flush()
