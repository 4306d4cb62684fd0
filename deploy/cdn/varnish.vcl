# Varnish as the cache for segments: /etc/varnish/default.vcl. The relays need:
#
#   listen: {proxies: [Varnish's address], health: true}
#   cdn: {vary: true}
#
# Each viewer takes a thread, and all return at once. For 5,000 viewers in two pools, start varnishd with
#   -p thread_pool_min=2600 -p thread_pool_max=5000 -p thread_queue_limit=5000 -p listen_depth=4096
#
# Responses that last under ten seconds or are not stored take Transient storage, which has no limit
# unless you add one: -s Transient=malloc,1g
#
# Streams that are not segments are piped. With -p pipe_timeout=20 they leave a relay that hangs after 20 s
# instead of 60.
#
# An edge that is cut off from its hubs stays ready, so Varnish stays with it. Stop that edge.
vcl 4.1;

import directors;
import std;

probe default {
  .url = "/readyz";
  .interval = 1s;
  .timeout = 1s;
  .window = 3;
  .threshold = 2;
  .initial = 2;
}

# between_bytes_timeout must exceed the relays' heartbeat (15s).
backend relay1 { .host = "10.0.0.1:8080"; .connect_timeout = 1s; .between_bytes_timeout = 20s; }
backend relay2 { .host = "10.0.0.2:8080"; .connect_timeout = 1s; .between_bytes_timeout = 20s; }
backend relay3 { .host = "10.0.0.3:8080"; .connect_timeout = 1s; .between_bytes_timeout = 20s; }

sub vcl_init {
  new relays = directors.fallback(sticky = true); # one relay at a time: the sides of a partition differ
  relays.add_backend(relay1);
  relays.add_backend(relay2);
  relays.add_backend(relay3);
}

sub vcl_recv {
  set req.backend_hint = relays.backend();
  if (req.http.Upgrade ~ "(?i)^websocket$") {
    return (pipe);
  }
  if (req.url ~ "^/events") {
    if (req.method == "GET" && req.url ~ "[?&](segment=(1|2|5|10|30|60)s|format=json)(&|$)") {
      return (hash); # also with a cookie: the relay says which responses are private
    }
    # With pass, Varnish buffers without limit for a viewer who stops reading. HTTP/2 has no pipe: if you
    # enable it, use Varnish 7.3 or later with -p transit_buffer=1m.
    if (req.method == "GET" && std.healthy(req.backend_hint)) {
      return (pipe);
    }
    set sess.send_timeout = 1d;
    return (pass);
  }
}

# Varnish would fetch gzip for all, and then hold it back while it decompresses it for some. So each
# encoding is an object of its own.
sub vcl_hash {
  set req.http.Viewer-Accepts-Gzip = (req.http.Accept-Encoding ~ "gzip");
  hash_data(req.http.Viewer-Accepts-Gzip);
  hash_data(req.backend_hint.resolve()); # after a failover, nobody waits for a fetch from the old relay
}

sub vcl_backend_fetch {
  if (bereq.http.Viewer-Accepts-Gzip != "true") {
    unset bereq.http.Accept-Encoding;
  }
  unset bereq.http.Viewer-Accepts-Gzip;
  if (bereq.method == "GET") {
    set bereq.first_byte_timeout = 12s; # a relay may take ten seconds to authorize
  }
}

sub vcl_pipe {
  if (req.http.Upgrade ~ "(?i)^websocket$") {
    set bereq.http.Upgrade = req.http.Upgrade;
    set bereq.http.Connection = "Upgrade, close";
  }
}

sub vcl_backend_response {
  if (bereq.url ~ "^/events") {
    set beresp.grace = 0s; # or an expired page would be served for ten more seconds
  }
  if (!bereq.uncacheable && beresp.http.Cache-Control ~ "^no-store") {
    # A refusal concerns one viewer. Unless it is forgotten at once, all who wait go to the relay together.
    set beresp.ttl = 0s;
    set beresp.grace = 0s;
    set beresp.uncacheable = true;
    return (deliver);
  }
}

# Any status but 200 would stop an EventSource for good. This is decided for each viewer, because all who
# wait for a fetch get its error, whoever asked first.
sub vcl_deliver {
  if (resp.status >= 500 && req.method == "GET" && req.http.Accept ~ "text/event-stream") {
    return (synth(200, "No Relay"));
  }
}

sub vcl_synth {
  if (resp.reason == "No Relay") {
    set resp.http.Content-Type = "text/event-stream";
    set resp.http.Cache-Control = "no-store, private";
    set resp.http.Access-Control-Allow-Origin = req.http.Origin;
    set resp.http.Access-Control-Allow-Credentials = "true";
    set resp.body = {"retry: 3000
"};
    return (deliver);
  }
}
