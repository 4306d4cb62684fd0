package feeds

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"freshet/cluster"
	"freshet/cluster/agree"
	"freshet/cmd/freshet/config"
	"freshet/ringbuf"
)

// verbatim is a feed whose messages are lists of outputs.
func verbatim(settings string) string {
	return `feeds: [{name: t, url: "http://o/", retry: 10ms, transform: ".[] # merge, cursor", ` + settings + `}]`
}

// Data sends each text as an event.
func (p *pulled) Data(texts ...string) *pulled {
	for _, text := range texts {
		p.Send("data: " + text + "\n\n")
	}
	return p
}

func whole(key, data string) string { return fmt.Sprintf(`{"key":%q,"data":%s}`, key, data) }
func patch(key, data string) string {
	return fmt.Sprintf(`{"key":%q,"data":%s,"merge":true}`, key, data)
}
func list(outputs ...string) string { return "[" + strings.Join(outputs, ",") + "]" }

const (
	anyGap   = "gap none none origin"
	snapshot = `{"snapshot":true}`
)

func TestPatchesAreWithheldAfterAGap(t *testing.T) {
	play(t, verbatim("topic: t"), func(s *stage) {
		l := s.Listen("t", "")
		s.origin.WantRequest("").Open().Data(list(whole("a", `{"x":1.0,"y":1}`), patch("a", `{"y":null,"b":2}`), patch("b", `{"n":1}`))).Cut()
		l.Want(`* {"x":1.0,"y":1}`, `* {"x":1.0,"b":2}`, `* {"n":1}`)
		p := s.origin.WantRequest("").Open().Data(list(patch("a", `{"x":2}`), patch("lost", `{"x":2}`), whole("b", `{"n":2}`), patch("b", `{"m":3}`)))
		l.Want(anyGap, `* {"n":2}`, `* {"n":2,"m":3}`)
		s.WantState("t", "partial", `{"x":1.0,"b":2}`, `{"n":2,"m":3}`)
		p.Data(list(`{"key":"a","remove":true}`, patch("lost", `{"x":3}`), patch("new", `{"x":4}`)))
		l.Want(`* remove {"x":1.0,"b":2}`, `* {"x":4}`, `* {"x":3}`, anyGap)
		s.WantState("t", "partial", `{"n":2,"m":3}`, `{"x":4}`, `{"x":3}`)
		s.WantCounted(map[string]float64{"dropped_events_total": 3})
		p.Data(list(patch("lost", `{"x":5}`), patch("newer", `{"x":6}`), whole("lost", `{"y":7}`)))
		l.Want(`* {"x":6}`, `* {"y":7}`)
		s.WantState("t", `{"n":2,"m":3}`, `{"x":4}`, `{"x":6}`, `{"y":7}`)
	})
}

func TestSuccessorKnowsWhichValueIsDoubtful(t *testing.T) {
	play(t, verbatim("topic: t"), func(s *stage) {
		p := s.origin.WantRequest("").Open().Data(list(whole("a", `{"x":1}`), `{"gap":true}`, patch("lost", `{"x":1}`)))
		p.Data(list(patch("lost", `{"y":1}`), whole("a", `{"x":2}`), `{"cursor":"1"}`))
		time.Sleep(time.Second)
		s.WantState("t", "partial", `{"x":2}`, `{"x":1,"y":1}`)
		s.TakeOver(s.node)
		s.origin.WantRequest("1").Open().Data(list(patch("lost", `{"x":3}`), patch("a", `{"y":3}`)))
		s.WantState("t", "partial", `{"x":1,"y":1}`, `{"x":2,"y":3}`)
	})
}

func TestSuccessorMergesIntoTheState(t *testing.T) {
	play(t, verbatim("topic: t, resume: at")+"\ntopics: {keys: 3}", func(s *stage) {
		l := s.Listen("t", "")
		s.origin.WantRequest("").Open().Data(
			list(whole("evicted", `{"e":0}`), whole("old", `{"o":0}`), `{"gap":true}`, whole("a", `{"x":0}`), whole("b", `{"y":0}`)),
			list(`{"cursor":"c 1"}`))
		l.Want(`* {"e":0}`, `* {"o":0}`, anyGap, `* {"x":0}`, `* {"y":0}`)
		s.TakeOver(s.node)
		p := s.origin.WantRequest("c 1").WantURL("http://o/?at=c+1").Open()
		p.Data(list(patch("evicted", `{"n":1}`), patch("old", `{"n":1}`), patch("a", `{"n":1}`)))
		l.Want(`* {"x":0,"n":1}`)
		s.WantState("t", "partial", `{"o":0}`, `{"y":0}`, `{"x":0,"n":1}`)

		p.Data(list(whole("b", `{"y":1}`), snapshot), list(patch("evicted", `{"n":2}`)))
		l.Want("gap c 1 none origin", `* {"y":1}`, `* remove {"x":0,"n":1}`, `* remove {"o":0}`, `* {"n":2}`)
		s.WantState("t", `{"y":1}`, `{"n":2}`)
	})
}

// The predecessor has committed an event that has not reached the successor's replica.
func TestSuccessorWaitsForItsReplica(t *testing.T) {
	for name, lag := range map[string]func(*cluster.TopicStatus){
		"committed": func(s *cluster.TopicStatus) {
			head, _ := ringbuf.ParsePosition(s.Head)
			head.Seq++
			s.Role, s.OwnerHead = "follower", head.String()
		},
		"inherited by a new owner": func(s *cluster.TopicStatus) { s.Tail = 1 },
		"no answer":                func(s *cluster.TopicStatus) { s.Role = "follower" },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, verbatim("topic: t"), func(s *stage) {
				l := s.Listen("t", "")
				s.origin.WantRequest("").Open().Data(list(whole("a", `{"x":0}`), `{"cursor":"1"}`))
				l.Want(`* {"x":0}`)
				var arrived atomic.Bool
				s.feeds.states.describe = func(ctx context.Context, log string) (cluster.TopicStatus, bool, error) {
					status, ok, err := s.node.TopicAnywhere(ctx, log)
					if !arrived.Load() {
						lag(&status)
					}
					return status, ok, err
				}
				s.TakeOver(s.node)
				message := list(patch("a", `{"y":2}`), `{"cursor":"2"}`)
				s.origin.WantRequest("1").Open().Data(message)
				s.origin.WantRequest("1").Open().Data(message) // it has given up
				time.Sleep(2 * time.Second)
				l.Want()
				if _, err := s.node.Feed(context.Background(), "t", agree.FeedMark{}, agree.Event, ringbuf.Entry{Body: []byte("key: a\ndata: {\"x\":1}\n")}); err != nil {
					t.Fatal(err)
				}
				arrived.Store(true)
				time.Sleep(time.Second)
				l.Want(`* {"x":1}`, `* {"x":1,"y":2}`)
			})
		})
	}
}

// A value whose commit has failed is outdated by the reconnect, although the topic has no event yet.
func TestUncommittedValueIsNoBase(t *testing.T) {
	play(t, verbatim("topic: t"), func(s *stage) {
		l := s.Listen("t", "")
		s.origin.WantRequest("").Open()
		s.TakeOver(&failingNode{s.node, "key: a", errors.New("queue full")})
		s.origin.WantRequest("").Open().Data(list(whole("a", `{"x":1}`)))
		s.origin.WantRequest("").Open().Data(list(patch("a", `{"y":2}`)))
		time.Sleep(time.Second)
		s.WantState("t", `{"y":2}`)
		l.Leave()
	})
}

// 70 MB of values do not fit the cache, so some are read from the state again.
func TestMergingOutgrowsItsCache(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long")
	}
	const topics = 280
	play(t, `feeds: [{url: "http://o/", prefix: p/, transform: '{topic: "p/\(.t)", key: 1, data: (if .n then .a = "x" * .n end), merge: (.n == null)}'}]`, func(s *stage) {
		s.origin.WantRequest("").Open().Data(`{"t":"old","n":1}`).Cut()
		p := s.origin.WantRequest("").Open()
		for i := range topics {
			p.Data(fmt.Sprintf(`{"t":%d,"n":250000}`, i))
		}
		for i := range topics {
			p.Data(fmt.Sprintf(`{"t":%d}`, i))
		}
		p.Data(`{"t":"old"}`)
		time.Sleep(time.Second)
		s.WantCounted(map[string]float64{"events_total": 1 + 2*topics, "dropped_events_total": 1})
		s.WantState("p/old", "partial", `{"a":"x","n":1,"t":"old"}`)
	})
}

func TestVariablesOfATransformAreRedacted(t *testing.T) {
	t.Setenv("PROVIDER_KEY", "made-up-key")
	play(t, `feeds: [{url: "http://o/", topic: t, transform: '{send: "made-up-key"}'}]`, func(s *stage) {
		s.origin.WantRequest("").Open().Data("1")
		s.WantLogged(`send is for WebSocket feeds only, in the output {\"send\":\"[redacted]`, true)
	})
}

func TestReplayedPatchesConverge(t *testing.T) {
	const first, second = "id: 2\ndata: {\"k\":1,\"v\":2}\n\n", "id: 3\ndata: {\"k\":1,\"v\":3,\"w\":3}\n\n"
	play(t, `feeds: [{url: "http://o/", topic: t, event_key: "{k}", updates: merge}]`, func(s *stage) {
		s.origin.WantRequest("").Open().Send("id: 1\ndata: {\"k\":1,\"u\":1}\n\n" + first + second).Cut()
		s.origin.WantRequest("3").Open().Send(first + second)
		s.WantState("t", `{"k":1,"u":1,"v":3,"w":3}`)
		s.TakeOver(s.node)
		s.origin.WantRequest("3").Open().Send(first + second)
		s.WantState("t", `{"k":1,"u":1,"v":3,"w":3}`)
	})
}

func TestUpdatesMerge(t *testing.T) {
	play(t, `feeds: [{url: "http://o/", topic: t, event_key: "{k}", updates: merge, snapshot: all, max_event: 64, max_message: 100}]`, func(s *stage) {
		l := s.Listen("t", "")
		s.origin.WantRequest("").Open().Data(`{"k":1,"a":null}`, `{"k":1,"b":1}`).Cut()
		p := s.origin.WantRequest("").Open().Data(`{"k":1,"c":1}`).Send("event: all\n").Data(`[{"k":1,"d":1},{"k":2}]`, `{"k":1,"e":1}`)
		l.Want(`* {"k":1,"a":null}`, `* {"k":1,"a":null,"b":1}`, anyGap, `* {"k":1,"c":1}`, `* all={"k":1,"d":1}`, `* all={"k":2}`, `* {"k":1,"d":1,"e":1}`)

		// No patch passes for a whole value after the relay has dropped something.
		p.Data(`{"k":1,"f":"`+strings.Repeat("x", 44)+`"}`, `{"k":1,"g":1}`, `{"k":2,"g":1}`)
		l.Want(anyGap, `* {"k":2,"g":1}`)
		p.Data(strings.Repeat("1", 101)).WantClosed(true)
		s.origin.WantRequest("").Open().Data(`{"k":1,"h":1}`)
		l.Want(anyGap, anyGap, `* {"k":1,"h":1}`) // the message, and what came during the reconnect
	})
}

func TestUpdatesKeepTheStateCompact(t *testing.T) {
	play(t, `feeds: [{url: "http://o/", topic: t, event_key: "{k}", updates: replace, snapshot: reset}]`+"\ntopics: {events: 16, keys: 16}", func(s *stage) {
		p := s.origin.WantRequest("").Open().Send(threeKeys + resetToTwo)
		for n := range 100 {
			p.Data(fmt.Sprintf(`{"k":4,"n":%d}`, n))
		}
		s.WantState("t", `{"k":3}`, `{"k":4,"n":99}`)
		l := s.Listen("t", "")
		p.Send("event: reset\ndata: []\n\n")
		l.Want(`* remove {"k":3}`, `* remove {"k":4,"n":99}`)
		s.WantState("t")
	})
}

func TestInterruptedKeyedSnapshot(t *testing.T) {
	const emptied = "id: 4\nevent: reset\ndata: []\n\nid: 5\ndata: {\"k\":5}\n\n"
	for _, at := range []string{"key: 3", "key: 4", "key: 1", "key: 2"} {
		for _, err := range []error{cluster.ErrStale, errors.New("queue full")} {
			play(t, strings.Replace(snapshotFeed, "topic: t", "topic: t, updates: replace", 1), func(s *stage) {
				l, p := s.FailDuringSnapshot(threeKeys, at, err)
				p.Send(resetToTwo + firstKeyBack)
				l.Want(`* reset={"k":3}`, `* reset={"k":4}`, `* remove {"k":1}`, `* remove {"k":2}`, `* {"k":1}`)
				s.TakeOver(s.node) // a replayed snapshot removes nothing that came after it
				p = s.origin.WantRequest("3").Open().Send(resetToTwo + firstKeyBack)
				l.Want()
				p.Send(emptied)
				s.TakeOver(s.node)
				s.origin.WantRequest("5").Open().Send(emptied)
				s.WantState("t", `{"k":5}`)
			})
		}
	}
}

func TestFailedRunIsOnlyAGap(t *testing.T) {
	play(t, `feeds: [{url: "http://o/", topic: t, prefix: p/, transform: '{data: $memory}, {remember: .}, {topic: "p/a", data: 1}, (.e // empty | error)'}]`, func(s *stage) {
		l, other := s.Listen("t", ""), s.Listen("p/a", "")
		s.origin.WantRequest("").Open().Data(`{"a":1}`, `{"b":1} {"e":"oops"}`, `{}`).Cut()
		s.origin.WantRequest("").Open().Data(`{}`)
		l.Want(`* {}`, anyGap, `* {"a":1}`, anyGap, `* {}`)
		other.Want(`* 1`, anyGap, `* 1`, anyGap, `* 1`)
		s.WantLogged("transform: error: oops", true)
		s.WantCounted(map[string]float64{"dropped_events_total": 1})
	})
}

func TestOversizeItemRejectsItsMessage(t *testing.T) {
	long := func(name string) string { return fmt.Sprintf(`{%q:%q}`, name, strings.Repeat("x", 30)) }
	const feed = `feeds: [{url: "http://o/", topic: t, prefix: p/, max_event: 64, transform: '.[] | if . == 0 then {data: $memory} end'%s}]`
	for name, items := range map[string]string{
		"data":          whole("b", list(long("x"), long("y"))),
		"key":           whole(strings.Repeat("k", 257), "1"),
		"merged":        patch("a", long("y")),
		"two patches":   patch("b", long("x")) + "," + patch("b", `{"z":1}`) + "," + patch("b", long("y")),
		"after a whole": whole("b", long("x")) + "," + patch("b", long("y")),
		"snapshot":      snapshot + "," + patch("a", long("y")),
	} {
		rejected := list(`{"topic":"p/a","data":1}`, `{"remember":{"m":1}}`, whole("c", "1"), items, `{"topic":"p/a","end":true}`)
		t.Run(name, func(t *testing.T) {
			play(t, fmt.Sprintf(feed, ", skip: [ping]"), func(s *stage) {
				l, named, other := s.Listen("t", ""), s.Listen("p/a", ""), s.Listen("p/b", "")
				p := s.origin.WantRequest("").Open().Data(list(whole("a", long("x")), `{"topic":"p/b","data":1}`))
				p.Data(list(patch("a", long("x")))) // the sum is too large, but the result is not
				p.Send("id: 1\n").Data(rejected).Send("event: ping\n").Data("[]", "[0]").Cut()
				s.origin.WantRequest("1")
				l.Want("* "+long("x"), "* "+long("x"), anyGap, "* {}")
				named.Want(anyGap)
				other.Want("* 1")
			})
			play(t, fmt.Sprintf(feed, ", poll: 5s"), func(s *stage) {
				l := s.Listen("t", "")
				s.Poll(list(whole("a", long("x"))))
				s.Poll(rejected)
				l.Want("* " + long("x"))
				s.WantLogged("message exceeds a limit", true)
				s.Poll("[0]")
				l.Want("* {}", "* remove "+long("x"))
			})
		})
	}
}

func TestCursorReconnectAndEnd(t *testing.T) {
	play(t, verbatim("topic: t, resume: at, format: json"), func(s *stage) {
		l := s.Listen("t", "")
		message := list(`{"reconnect":true}`, `{"data":1}`, `{"cursor":"1"}`)
		s.origin.WantRequest("").Open().Send(message).WantClosed(true)
		s.origin.WantRequest("1").Open().Send(list(`{"data":2}`, `{"cursor":""}`)).Cut()
		s.origin.WantRequest("").WantURL("http://o/").Open().Send(list(`{"data":3,"end":true}`))
		l.Want("* 1", "* 2", anyGap, "* 3", "end")
		s.origin.WantNone(time.Minute)
	})
}

func TestTopicEndsTwice(t *testing.T) {
	message := list(`{"topic":"p/a","key":1,"data":1,"end":true}`, `{"topic":"p/b","key":1,"data":"%d"}`)
	play(t, verbatim("prefix: p/"), func(s *stage) {
		a, b := s.Listen("p/a", ""), s.Listen("p/b", "")
		p := s.origin.WantRequest("").Open().Data(fmt.Sprintf(message, 1), fmt.Sprintf(message, 2))
		p.Send("topic: p/b\n").Data(list(`{"data":3}`)).WantClosed(false)
		b.Want("* 1", "* 2", "* 3")
		time.Sleep(time.Minute)
		a.Want("* 1", "end")
	})
	play(t, verbatim("prefix: p/, poll: 5s"), func(s *stage) {
		b := s.Listen("p/b", "")
		for n := range 5 {
			s.Poll(fmt.Sprintf(message, n))
			time.Sleep(time.Second) // for the log of p/a
			b.Want(fmt.Sprint("* ", n))
		}
		s.WantLogged("WARN", false)
	})
}

func TestTransformedPoll(t *testing.T) {
	play(t, verbatim("topic: t, poll: 5s, resume: at, headers: {X-Key: k}"), func(s *stage) {
		l := s.Listen("t", "")
		page := func(url string) *pulled {
			p := s.origin.WantRequest("").WantURL(url)
			if p.request.Header.Get("X-Key") != "k" || p.request.Header.Get("If-None-Match") != "" {
				t.Errorf("a page is requested with %v", p.request.Header)
			}
			return p
		}
		s.Poll(list(whole("a", `{"x":1}`), `{"next":"more/2"}`, `{"data":"news"}`), "ETag", `"1"`)
		page("http://o/more/2").Respond(200).Send(list(whole("b", "1"), `{"next":"3"}`)).w.Close()
		page("http://o/more/3").Respond(200).Send(list(whole("c", "1"))).w.Close()
		l.Want(`* {"x":1}`, "* news", "* 1", "* 1")

		for _, unchanged := range []string{`[]`, `[{"next":"http://other/"}]`, `[{"next":"/"}]`, list(whole("a", "9"), "7"), list(whole("a", "9"), `{"fail":"no"}`)} {
			s.Poll(unchanged)
		}
		s.Poll(list(whole("a", "9"), `{"cursor":"lost"}`, `{"next":"?p=2"}`))
		page("http://o/?p=2").Status(204)
		l.Want()

		s.Poll(list(patch("a", `{"y":2}`), `{"key":"b","remove":true,"data":"bye"}`, `{"cursor":"c"}`))
		l.Want(`* {"x":1,"y":2}`, `* remove bye`, `* remove 1`)
		page("http://o/?at=c").Respond(200).Send(list(`{"gap":true}`, whole("a", `"{\"x\":1,\"y\":2}"`))).w.Close()
		l.Want("gap c none origin", `* {"x":1,"y":2}`)
		s.Poll(list(snapshot))
		l.Want(`* remove {"x":1,"y":2}`)
	})
}

func TestPollOfChanges(t *testing.T) {
	play(t, `feeds: [{url: "http://o/", poll: 5s, topic: t, each: r, event_key: "{k}", event: "{$.is}", updates: merge, snapshot: all}]`, func(s *stage) {
		l := s.Listen("t", "")
		s.Poll(`{"is":"some","r":[{"k":1,"a":1},{"k":2}]}`)
		s.Poll(`{"is":"some","r":[]}`)
		s.Poll(`{"is":"some","r":[{"k":1,"b":1},{"k":1,"c":1}]}`)
		s.Poll(`{"is":"some","r":[{"k":1,"c":1}]}`)
		s.Poll(`{"is":"all","r":[{"k":1}]}`)
		l.Want(`* some={"k":1,"a":1}`, `* some={"k":2}`, `* some={"k":1,"a":1,"b":1,"c":1}`, `* all={"k":1}`, `* remove {"k":2}`)
	})
}

// Login answers the next request, which must be the login.
func (s *stage) Login(response string) {
	s.t.Helper()
	p := s.origin.WantRequest("").WantURL("http://auth/")
	body, _ := io.ReadAll(p.request.Body)
	if r := p.request; r.Method != "POST" || string(body) != "a=b" || !strings.Contains(r.Header.Get("Content-Type"), "form") || r.Header.Get("X-Token") != "" {
		s.t.Errorf("the login is %s with %v and %q", r.Method, r.Header, body)
	}
	p.Respond(201).Send(response).w.Close()
}

const loginFeed = `login: {url: "http://auth/", body: a=b}, headers: {X-Token: "{login.t.0}"}, `

func TestLoginPrecedesEachConnection(t *testing.T) {
	play(t, `feeds: [{`+loginFeed+`template: "http://o/{topic}?t={login.t.0}", transform: ".[]"}]`, func(s *stage) {
		asked := s.Ask("t", "")
		for _, status := range []int{204, 401, 404} { // none of them is the topic's answer
			s.origin.WantRequest("").WantURL("http://auth/").Respond(status, "Retry-After", "1").w.Close()
		}
		s.Login(`{"t":[]}`)
		s.WantLogged(`no value at \"t.0\"`, true)
		time.Sleep(time.Minute)
		(<-asked).Leave()
	})
	play(t, `feeds: [{`+loginFeed+`url: "http://o/?t={login.t.0}", topic: t, transform: ".[]"}]`, func(s *stage) {
		const token = "made up&a-long-token-that-an-error-cuts-short"
		s.origin.WantRequest("").Respond(429, "Retry-After", "600").Send("slow down").w.Close()
		s.origin.WantNone(599 * time.Second)
		s.WantLogged("login: origin answered 429 Too Many Requests: slow down", true)
		s.Login(`{"t":["` + token + `"]}`)
		p := s.origin.WantRequest("").WantURL("http://o/?t=made%20up%26" + token[8:])
		if got := p.request.Header.Get("X-Token"); got != token {
			t.Errorf("X-Token: %s", got)
		}
		p.Open().Data(`"` + token + `"`).Cut()
		s.Login(`{"t":[12345]}`)
		s.origin.WantRequest("").WantURL("http://o/?t=12345").Respond(403).Send("12345 is refused").w.Close()
		s.WantLogged("cannot iterate", true)
		s.WantLogged("made up", false)
		s.WantLogged("[redacted] is refused", true)
	})
}

func TestPlaceholderWithoutALogin(t *testing.T) {
	play(t, `feeds: [{url: "http://o/", topic: t, headers: {X-Token: "{login.t}"}}]`, func(s *stage) {
		s.WantLogged("feeds[0] has no login", true)
	})
}

func TestPollLogsInAfterA401(t *testing.T) {
	play(t, `feeds: [{`+loginFeed+`url: "http://o/?t={login.t.0}", topic: t, poll: 5s}]`, func(s *stage) {
		l := s.Listen("t", "")
		s.Login(`{"t":["one"]}`)
		s.Poll("1")
		s.origin.WantRequest("").WantURL("http://o/?t=one").Status(500)
		s.origin.WantRequest("").WantURL("http://o/?t=one").Status(401)
		refused := time.Now()
		s.Login(`{"t":["two"]}`)
		s.origin.WantRequest("").WantURL("http://o/?t=two").Status(401)
		if time.Since(refused) > time.Second {
			t.Error("the poll was not repeated at once")
		}
		s.origin.WantNone(4 * time.Second)
		s.Login(`{"t":["three"]}`)
		s.Poll("2")
		l.Want("* 1", "* 2")
	})
}

func TestTransformSettingsAreChecked(t *testing.T) {
	for settings, want := range map[string]string{
		`url: "ws://o", topic: t, transform: ".a |\n ]"`:                             "transform: line 2, column 2: unexpected token",
		`url: "ws://o", topic: t, transform: ., each: a`:                             "cannot be combined with each",
		`url: "ws://o", topic: "t/{a}", transform: .`:                                "must be one name",
		`url: "ws://o", topic: t, transform: ., snapshot: a`:                         "output {snapshot: true}",
		`url: "ws://o", topic: t, updates: patch`:                                    "neither merge nor replace",
		`url: "ws://o", topic: t, updates: merge`:                                    "needs event_key",
		`url: "ws://o", topic: t, send: [{pause: 1s, text: a}]`:                      "{pause: 250ms}",
		`url: "ws://o", topic: t, login: {url: "http://o"}`:                          "has no use",
		`url: "ws://o/{login.a}", topic: t, login: {body: a}`:                        "login.url",
		`url: "ws://{login.a}/", topic: t, login: {url: "http://o"}`:                 "only in its path or query",
		`url: "redis://o?channel=a", topic: t, login: {url: "http://o"}`:             "HTTP or WebSocket only",
		`url: "ws://o/{login.a}", topic: t, login: {url: "http://o", method: "a b"}`: "not an HTTP method",
	} {
		c, err := config.Load(config.Layers{File: writeConfig(t, "feeds: [{"+settings+"}]")})
		if err == nil {
			_, err = Open(c, slog.New(slog.DiscardHandler), nil)
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", settings, err, want)
		}
	}
}
