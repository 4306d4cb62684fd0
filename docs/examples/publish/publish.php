<?php
// Publishes one event, and retries under one idempotency key. For a relay without -dev, add the header
// "Authorization: Bearer TOKEN".
function publish(string $topic, string $type, string $data): string {
    $path = implode("/", array_map("rawurlencode", explode("/", $topic)));
    $url = "http://127.0.0.1:8080/events/$path?" . http_build_query(["event" => $type]);
    $header = ["Content-Type: application/octet-stream", "Idempotency-Key: " . bin2hex(random_bytes(16))];
    for ($attempt = 0; $attempt < 10; $attempt++) {
        $context = stream_context_create(["http" => ["method" => "POST", "header" => $header, "content" => $data, "timeout" => 10, "ignore_errors" => true]]);
        $body = @file_get_contents($url, false, $context);
        $status = $body === false ? 0 : (int) explode(" ", $http_response_header[0])[1];
        if ($status >= 200 && $status < 300) return json_decode($body)->id;
        if ($status >= 400 && $status < 500 && !in_array($status, [408, 429])) throw new Exception($body);
        usleep(random_int(0, min(5_000_000, 100_000 << $attempt)));
    }
    throw new Exception("no response from $url");
}

echo publish("scores/match-42", "goal", json_encode(["score" => "1:0"])), "\n";
