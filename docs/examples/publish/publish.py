# Publishes one event, and retries under one idempotency key. For a relay without -dev, add the header
# "Authorization: Bearer TOKEN".
import json, random, time, urllib.error, urllib.parse, urllib.request, uuid

def publish(topic: str, type: str, data: str) -> str:
    url = f"http://127.0.0.1:8080/events/{urllib.parse.quote(topic)}?" + urllib.parse.urlencode({"event": type})
    headers = {"Idempotency-Key": str(uuid.uuid4()), "Content-Type": "application/octet-stream"}
    for attempt in range(10):
        try:
            with urllib.request.urlopen(urllib.request.Request(url, data.encode(), headers), timeout=10) as response:
                return json.load(response)["id"]
        except urllib.error.HTTPError as e:
            if e.code < 500 and e.code not in (408, 429):
                raise ValueError(e.read().decode()) from None
        except OSError:
            pass
        time.sleep(random.uniform(0, min(5, 0.1 * 2 ** attempt)))
    raise TimeoutError(url)

print(publish("scores/match-42", "goal", json.dumps({"score": "1:0"})))
