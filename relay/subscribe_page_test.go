package relay

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"freshet/cluster"
	"freshet/origin"
	"freshet/origin/sse"
	"freshet/relay/access"
	"freshet/relay/internal/replication"
	"freshet/relay/topic"
)

// A server fetches a snapshot page by page, and a filtered stream continues from its id.
func TestPagesThenAStream(t *testing.T) {
	var c Config
	c.Topics.Bytes = 8 << 20
	r := serveRelay(t, c)
	for _, p := range r.protocols(t) {
		get := func(query, tag, coding string) (*http.Response, []byte) {
			req, _ := http.NewRequest("GET", p.url+"/events/"+p.name+"?format=json&from=state&"+query, nil)
			req.Header = http.Header{"If-None-Match": {tag}, "Accept-Encoding": {coding}}
			response, err := p.client.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			body, err := io.ReadAll(response.Body)
			if err != nil {
				t.Fatal(p.name, err)
			}
			return response, body
		}
		for i := range 30 {
			mustPublish(t, r.Relay, p.name, sse.Event{Key: fmt.Sprint(i), Data: []byte(strings.Repeat("x", 50_000))})
		}
		var page struct {
			Events []struct{ Key string }
			ID     string
			More   bool
		}
		for _, step := range []struct{ limit, want string }{{"3", "3 from 0, true"}, {"", "20 from 3, true"}, {"7", "7 from 23, false"}} {
			_, body := get("limit="+step.limit+"&last_event_id="+page.ID, "", "identity")
			if err := json.Unmarshal(body, &page); err != nil || len(body) > topic.PageBytes {
				t.Fatal(p.name, len(body), err)
			}
			if got := fmt.Sprintf("%d from %s, %v", len(page.Events), page.Events[0].Key, page.More); got != step.want {
				t.Errorf("%s: %s, want %s", p.name, got, step.want)
			}
		}
		first, plain := get("keys=7", "", "identity")
		tag := first.Header.Get("ETag")
		if _, zipped := get("keys=7", "", "gzip"); string(plainText(t, zipped, "gzip")) != string(plain) {
			t.Errorf("%s: the compressed page differs", p.name)
		}
		if again, _ := get("keys=7", tag, "gzip"); again.StatusCode != 304 {
			t.Errorf("%s: an unchanged page: %s", p.name, again.Status)
		}
		for _, pace := range []string{"", "100ms"} {
			s := p.subscribe(t, "/events/"+p.name+"?keys=7&keys=2*&every="+pace, "Last-Event-ID", page.ID)
			for _, key := range []string{"1", "7", "", "25"} {
				page.ID = mustPublish(t, r.Relay, p.name, sse.Event{Key: key, Data: []byte(key)})
			}
			s.WantData("7", "25")
			s.Cut()
		}
		if changed, _ := get("keys=7", tag, "gzip"); changed.StatusCode != 200 {
			t.Errorf("%s: a changed page: %s", p.name, changed.Status)
		}
	}
	eventually(t, "all is given back", func() bool { return r.Subscribers()+r.admission.pages.Taken()+r.admission.filters.Taken() == 0 })
}

func TestOnlyPublicPagesAreShared(t *testing.T) {
	secret := strings.Repeat("s", 32)
	r := newTestRelay(t, Config{Access: access.Config{Secret: secret, Public: []string{"open"}}})
	token, err := origin.Token{Read: []string{"*"}, Expires: time.Now().Add(time.Hour)}.Sign(secret)
	if err != nil {
		t.Fatal(err)
	}
	for topics, want := range map[string]string{"open": "public, max-age=0, s-maxage=1", "mine": "private, no-cache", "open&topic=mine": "private, no-cache"} {
		if got := ask(r, "GET", "/events?format=json&topic="+topics, "", "Authorization", "Bearer "+token).Header().Get("Cache-Control"); got != want {
			t.Errorf("%s: %q, want %q", topics, got, want)
		}
	}
	if w := ask(r, "GET", "/events/mine?format=json&last_event_id=1", "", "Accept", "text/event-stream"); w.Code != 401 {
		t.Errorf("without a login: %d", w.Code)
	}
}

func TestPagesAndReportsAreRefusedWhenTheirMemoryIsFull(t *testing.T) {
	r := newTestRelay(t, Config{Limits: Limits{AddressShare: 1}})
	pages := r.admission.pages
	holder, err := pages.TakeMany(netip.MustParseAddr("198.51.100.1"), pages.Most())
	if err != nil {
		t.Fatal(err)
	}
	requests := []struct{ method, target, body string }{
		{"GET", "/events/t?format=json", ""},
		{"POST", "/events/" + replication.ControlTopic + "?format=" + replication.Format, "{}"},
	}
	for _, q := range requests {
		w := ask(r, q.method, q.target, q.body)
		if w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), `"limit":"limits.memory"`) {
			t.Errorf("%s: %d %s", q.target, w.Code, w.Body)
		}
	}
	if hits := r.metrics.hits.counts()[limitMemory]; hits != uint64(len(requests)) {
		t.Errorf("limits.memory has %d hits, want %d", hits, len(requests))
	}
	pages.GiveMany(holder, pages.Most())
	if w := ask(r, "GET", "/events/t?format=json", ""); w.Code != http.StatusOK {
		t.Errorf("with room again: %d %s", w.Code, w.Body)
	}
}

func TestOptionsOnAnEndedTopic(t *testing.T) {
	node := newTestNode(Config{}, func(n *cluster.Node) { n.Limits.Keys, n.Limits.Events = 2, 2 })
	r := newTestRelay(t, Config{Logs: node})
	runNode(t, node, r)
	for _, key := range []string{"a", "b&id=b", "c&end=true"} {
		ask(r, "POST", "/events/t?key="+key, key[:1])
	}
	r.topics.SourceDown("feed", "t", time.Now())
	for query, want := range map[string]string{
		"from=state":                          `data: {"topic":"t","partial":true}`,
		"from=state&control=off":              "Freshet-Partial:[true]",
		"from=state&format=json":              `"more":false,"partial":true,"ended":true,"source":{"topic":"t","status":"down"`,
		"from=start&format=json":              `"gap":{"topic":"t","last_event_id":"","oldest_id":"b","reason":"evicted"}`,
		"from=start&format=json&control=off":  "status 410",
		"format=json":                         `{"events":[],"id":"","more":false,"ended":true}`,
		"format=json&limit=0":                 `"field":"limit"`,
		"from=oldest&control=bare":            "\nretry: N\nkey: b\ndata: b\nid: b\n\n",
		"keys=b&control=off&last_event_id=b":  "status 204",
		"from=oldest&key=b":                   "data: c",
		"from=oldest":                         "[text/event-stream]",
		"from=oldest&charset=UTF-8":           "[text/event-stream; charset=utf-8]",
		"keys=a%5Cb":                          `"field":"keys"`,
		"keys=a%5C":                           `"field":"keys"`,
		"keys=" + strings.Repeat("k,", 1000):  "status 204",
		"keys=k" + strings.Repeat(",k", 1000): `"field":"keys","max":1000`,
	} {
		w := ask(r, "GET", "/events/t?"+query, "")
		got := fmt.Sprintf("status %d %v\n%s", w.Code, w.Header(), retryLine.ReplaceAllString(w.Body.String(), "${1}N"))
		if !strings.Contains(got, want) {
			t.Errorf("%.50s: want %s in\n%s", query, want, got)
		}
	}
	if got := ask(r, "GET", "/events/t?from=oldest", "", "User-Agent", "python-requests/2.32.0").Header().Get("Content-Type"); !strings.HasSuffix(got, "utf-8") {
		t.Errorf("Python requests gets %s", got)
	}
}
