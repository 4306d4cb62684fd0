package trace

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"
	"unsafe"

	"freshet/origin"
	"freshet/origin/sse"
)

const secret = "the-secret-of-the-feed"

var redactor = Redactor{
	Message: strings.NewReplacer(secret, "[redacted]").Replace,
	Error:   strings.NewReplacer(secret, "[redacted]").Replace,
}

func itemOf(topic, key string) origin.Output {
	return origin.Output{Event: sse.Event{Topic: topic, Key: key}}
}

func dropOf(key, reason, why string) origin.Output {
	return origin.Output{Kind: origin.OutputIgnored, Event: sse.Event{Key: key}, Text: reason, Err: errors.New(why)}
}

func record(r *Recorder, topic, data string, outputs ...origin.Output) {
	r.Record(topic, &sse.Event{Data: []byte(data)}, outputs)
}

func summaryOf(found Recording) (lines []string) {
	for _, m := range found.Misses {
		lines = append(lines, fmt.Sprintf("%s|%s|%s|%v", m.Text, m.Reason, m.Error, m.IsSuperseded))
	}
	return lines
}

func TestSearchFindsMisses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRecorder()
		step := func(topic, data string, outputs ...origin.Output) {
			record(r, topic, data, outputs...)
			time.Sleep(time.Second)
		}
		step("q", `early BTC`)
		step("q", `{"s":"BTC"}`, itemOf("", "BTC"))
		step("q", `{"s":"BTC-USD"}`)
		step("other", `{"s":"BTC"}`)
		step("q", `["ETH","BTC"]`, itemOf("", "ETH"))
		step("q", `{"s":"ETH","note":"like BTC"}`, itemOf("", "ETH"))
		step("q", `{"id":7}`, dropOf("BTC", ReasonWithheld, "withheld"))
		step("q", `trades.btc `+secret, dropOf("", ReasonTransform, "bad "+secret))
		step("q", `ping`)
		found := r.Search(Query{Topic: "q", Key: "BTC"}, redactor)
		want := []string{
			`trades.btc [redacted]|transform|bad [redacted]|false`,
			`{"id":7}|withheld||false`,
			`["ETH","BTC"]|other_keys||false`,
			`early BTC|no_output||true`,
		}
		if got := summaryOf(found); !slices.Equal(got, want) {
			t.Errorf("got %q\nwant %q", got, want)
		}
		if *found.LastItem != 8 || found.Latest.Text != "ping" || *found.Kept != 9 {
			t.Errorf("last item %v, latest %+v, kept %v", found.LastItem, found.Latest, found.Kept)
		}
	})
}

func TestSearchTellsTopicsWithTheSameKeyApart(t *testing.T) {
	r := NewRecorder()
	record(r, "", `{"s":"IBM","bid":1}`, itemOf("stocks/IBM", "bid"))
	record(r, "", `{"s":"IBM","bid":null}`)
	record(r, "", `{"s":"SAP","bid":null}`)
	found := r.Search(Query{Topic: "stocks/SAP", Key: "bid"}, redactor)
	if len(found.Misses) != 1 || !strings.Contains(found.Misses[0].Text, "SAP") || found.LastItem != nil {
		t.Errorf("%+v", found)
	}
}

func TestSearchFindsNamesThatAProgramBuilds(t *testing.T) {
	for _, c := range []struct {
		pull, topic, key string
		want             []string
	}{
		{"", "stocks/SAP", "price", []string{"SAP false"}},
		{"", "stocks/SAP", "volume", []string{"SAP true"}},
		{"", "stocks/BMW", "price", nil},
		{"q", "q", "DE:SAP", []string{"SAP true"}},
		{"q", "q", "btcusd", []string{"BTC-USD true"}},
		{"q", "q", "DE:BMW", nil},
	} {
		r := NewRecorder()
		record(r, c.pull, `IBM`, itemOf("stocks/IBM", "price"))
		record(r, c.pull, `"SAP"`)
		record(r, c.pull, `"BTC-USD"`)
		var got []string
		for _, m := range r.Search(Query{Topic: c.topic, Key: c.key}, redactor).Misses {
			got = append(got, fmt.Sprint(strings.Trim(m.Text, `"`), " ", m.IsSimilar))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s in %s: got %q, want %q", c.key, c.topic, got, c.want)
		}
	}
}

func TestHeartbeatsHideNoUpdate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRecorder()
		for i := range 20 {
			record(r, "q", fmt.Sprintf(`{"seq":%d,"subscribed":["IBM"]}`, i))
			if i == 10 {
				record(r, "q", `{"s":"IBM","px":1}`)
			}
			time.Sleep(time.Second)
		}
		misses := r.Search(Query{Topic: "q", Key: "IBM"}, redactor).Misses
		if len(misses) != maxMisses || misses[0].KindSince != 20 || misses[maxMisses-1].KindSince != 10 {
			t.Errorf("%+v", misses)
		}
	})
}

func TestRecorderIsBoundedAndSaysHowFarItReaches(t *testing.T) {
	if unsafe.Sizeof(entry{}) > entryBytes || unsafe.Sizeof(item{}) > itemBytes {
		t.Errorf("an entry has %d bytes, and an item %d", unsafe.Sizeof(entry{}), unsafe.Sizeof(item{}))
	}
	synctest.Test(t, func(t *testing.T) {
		r := NewRecorder()
		record(r, "q", `rare A`)
		large, outputs := &sse.Event{Data: make([]byte, 1<<20)}, slices.Repeat([]origin.Output{itemOf("", "B")}, 3*maxItems)
		for range 100 {
			time.Sleep(time.Second)
			r.Record("q", large, outputs)
		}
		for _, p := range []page{r.whole.older, r.whole.newer} {
			if size := len(p.text) + len(p.items)*itemBytes; size > pageBytes {
				t.Errorf("a page has %d bytes", size)
			}
		}
		found := r.Search(Query{Topic: "q", Key: "A"}, redactor)
		if len(found.Misses) != 1 || *found.Kept != 100 || *found.KeptAll != 2 {
			t.Errorf("misses %v, kept %v and %v", found.Misses, found.Kept, found.KeptAll)
		}
	})
}

func TestRecordDoesNotAllocate(t *testing.T) {
	r, m, outputs := NewRecorder(), &sse.Event{Data: make([]byte, 100)}, []origin.Output{itemOf("", "A")}
	both := func() {
		r.Record("q", m, outputs)
		r.Record("q", m, nil)
	}
	if allocations := testing.AllocsPerRun(20_000, both); allocations > 0 { // an average: the pages grow once
		t.Errorf("%v allocations", allocations)
	}
}

func BenchmarkRecord(b *testing.B) {
	r, m, outputs := NewRecorder(), &sse.Event{Data: make([]byte, 120)}, []origin.Output{itemOf("", "AAPL")}
	for b.Loop() {
		r.Record("quotes/us", m, outputs)
	}
}

func TestNoCutLeavesHalfASecret(t *testing.T) {
	for _, before := range []int{maxExcerptBytes - 10, maxMessageBytes - 10} {
		r := NewRecorder()
		record(r, "q", strings.Repeat(" ", before-2)+"A "+secret)
		record(r, "q", "A"+strings.Repeat(" ", before-1)+secret)
		got := summaryOf(r.Search(Query{Topic: "q", Key: "A"}, redactor))
		if len(got) != 2 || strings.Contains(fmt.Sprint(got), secret[:5]) {
			t.Errorf("%q", got)
		}
	}
}

func TestRedactCredentials(t *testing.T) {
	for text, want := range map[string]string{
		`{"access_token":"abcdefgh1","s":"A"}`: `{"access_token":"[redacted]","s":"A"}`,
		`{"echo":"{\"apiKey\":\"abcdefgh1"}`:   `{"echo":"{\"apiKey\":\"[redacted]"}`,
		`denied: /x?password=abcdefgh1&s=A`:    `denied: /x?password=[redacted]&s=A`,
		`got Bearer abcdefgh1`:                 `got Bearer [redacted]`,
		`{"token":"BTC","key":"EUR-USD-SWAP"}`: `{"token":"BTC","key":"EUR-USD-SWAP"}`,
	} {
		if got := redactCredentials(text); got != want {
			t.Errorf("%s: got %s", text, got)
		}
	}
}

func TestMentions(t *testing.T) {
	for _, c := range []struct {
		text, word string
		want       bool
	}{
		{`"BRK.B"`, "BRK", false}, {`"BRK.B"`, "BRK.B", true}, {`AAPL`, "A", false}, {`btcusdt@trade`, "BTCUSDT", true},
		{`"EUR\/USD"`, "EUR/USD", true}, {`"K\u00F6ln"`, "Köln", true}, {`"a\"b"`, `a"b`, true}, {`x`, "", false},
		{`"M&S \"B\""`, `M&S "B"`, true}, {`"M\u0026S"`, "M&S", true},
		{`{"T":"q","t":1}`, "T", false}, {`{"T":"q","S":"T"}`, "T", true}, {`{"type":"a"}`, "A", false}, {`{"GE": {"p":1}}`, "GE", true},
	} {
		if got := Mentions(c.text, c.word); got != c.want {
			t.Errorf("Mentions(%q, %q) = %v", c.text, c.word, got)
		}
	}
}

func FuzzSearch(f *testing.F) {
	f.Add(`{"s":"Köln"}`, "Köln")
	f.Add(strings.Repeat("é", 400)+"\xff k", "k")
	f.Fuzz(func(t *testing.T, message, key string) {
		q := Query{Topic: "q", Key: key}
		if parsed, err := ParseQuery(q.Encode()); (err == nil) != (len(key) <= maxKeyBytes) || parsed != q {
			t.Fatalf("%+v became %+v: %v", q, parsed, err)
		}
		r := NewRecorder()
		record(r, "q", message)
		for _, m := range r.Search(q, redactor).Misses {
			if !utf8.ValidString(m.Text) || len(m.Text) > maxExcerptBytes+2*len("…") {
				t.Errorf("%q", m.Text)
			}
		}
	})
}
