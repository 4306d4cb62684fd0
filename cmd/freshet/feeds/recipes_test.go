package feeds

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"freshet/cmd/freshet/config"
	"freshet/origin/sse"
)

// recipeSamples has a provider's messages for each recipe, and the lines that they must give.
var recipeSamples = map[string]struct{ sample, want string }{
	"SSE with several items per event": {`data: {"data":[{"fixture":7,"market":"draw"}]}`, `odds/7 draw {"fixture":7,"market":"draw"}`},
	"A snapshot, then changes": {
		"data: {\"id\":1}\n\nevent: reset\ndata: [{\"id\":2}]",
		`routes/1 1 {"id":1}; routes/1 2 reset {"id":2}; routes/1 1 remove {"id":1}`},
	"A stream of JSON values": {`{"metadata":{"match":"m:1"},"payload":{"type":"goal"}}`, `matches/m:1 latest goal {"type":"goal"}`},
	"Polling":                 {`{"errors":[],"response":[{"fixture":{"id":3}}]}`, `scores/live 3 {"fixture":{"id":3}}`},
	"Redis":                   {"topic: orders/7\ndata: shipped", "orders/7 shipped"},
	"Changed fields": {
		`{"success":true} {"data":{"symbol":"A","bid":1.0,"ask":2}} {"data":{"symbol":"A","ask":3}}`,
		`quotes/all A {"symbol":"A","bid":1.0,"ask":2}; quotes/all A {"symbol":"A","bid":1.0,"ask":3}`},
	"WebSocket with a login message": {
		`[{"T":"subscription","S":"A"}] {"T":"pong"} [{"T":"t","S":"A","p":1},{"T":"error","msg":"no"},{"T":"x","S":"A","p":9}]`,
		`stocks/A A {"S":"A","T":"t","p":1}; stocks/all A {"S":"A","T":"t","p":1}`},
	"Keeping only some fields": {
		`{"ok":1} {"trades":[{"symbol":"A","price":2.0,"size":1,"buyer":"b"},{"symbol":"A","price":1.0,"size":5}]}`,
		`trades/last A {"price":1.0,"size":5}; trades/last A {"price":2.0,"size":1}`},
	"Removal by a condition": {
		"data: {\"id\":0}\n\nevent: reset\ndata: [{\"id\":1},{\"id\":2,\"status\":\"parked\"}]\n\ndata: {\"id\":1,\"status\":\"parked\"}",
		`vehicles 0 {"id":0}; vehicles 1 reset {"id":1}; vehicles 0 remove {"id":0}; vehicles 1 remove {"id":1,"status":"parked"}`},
	"Ending a topic at full time": {
		`{"id":7,"status":"FT","home":1,"away":0} {"id":7,"status":"closed","home":2,"away":0}`,
		`matches/7 score {"away":0,"home":1,"id":7,"status":"FT"}; live 7 remove {"away":0,"home":1}; ` +
			`matches/7 score {"away":0,"home":2,"id":7,"status":"closed"}; end matches/7; live 7 remove {"away":0,"home":2}`},
	"A stale poll": {
		`{"meta":{"time":2},"games":[{"id":1,"s":2}]} {"meta":{"time":1},"games":[{"id":1,"s":1}]} {"meta":{"time":3},"games":[]}`,
		`scores/live 1 {"id":1,"s":2}; scores/live 1 remove {"id":1,"s":2}`},
	"A sequence number": {
		`{"seq":1,"symbol":"A","levels":{"10":1}} {"seq":2,"type":"update","symbol":"A","levels":{"11":2}}
		 {"seq":4,"type":"update","symbol":"A","levels":{"12":3}} {"seq":9,"symbol":"A","levels":{"13":4}}`,
		`books A {"10":1}; books A {"10":1,"11":2}; gap books; gap books; books A {"13":4}`},
	"Patches without full values": {
		`{"car":1,"changes":{"lap":2}} {"car":1,"changes":{"gear":3}}`, `cars 1 {"lap":2}; cars 1 {"lap":2,"gear":3}`},
	"An order book": {
		`{"type":"subscribed"} {"seq":7,"bids":[["99.50","2"],["9","1"]],"asks":[["100.5","1"]]}
		 {"type":"diff","first":7,"last":7,"bids":[["99.5","9"]],"asks":[]}
		 {"type":"diff","first":8,"last":9,"bids":[["99.5","3"],["9","0.0"]],"asks":[],"checksum":1040145383}
		 {"type":"diff","first":10,"last":10,"bids":[["99.5","4"]],"asks":[],"checksum":1}
		 {"type":"subscribed"} {"seq":12,"bids":[["98","1"]],"asks":[]}
		 {"type":"diff","first":14,"last":14,"bids":[],"asks":[],"checksum":4066902620}`,
		strings.ReplaceAll(`@bids:99.5 level {"price":"99.50","size":"2"}; @bids:9 level {"price":"9","size":"1"}; `+
			`@asks:100.5 level {"price":"100.5","size":"1"}; @bids:99.5 level {"price":"99.5","size":"3"}; `+
			`@bids:9 remove {"price":"9","size":"0.0"}; gap book/BTC-USD; gap book/BTC-USD; @bids:98 level {"price":"98","size":"1"}; `+
			`@asks:100.5 remove {"price":"100.5","size":"1"}; @bids:99.5 remove {"price":"99.5","size":"3"}; gap book/BTC-USD; gap book/BTC-USD`, "@", "book/BTC-USD ")},
	"A push that only says what to fetch": {
		`{"type":"hello"} [{"id":1}] {"type":"changed","id":2} {"id":2} {"type":"hello"} [{"id":2}]`,
		`matches 1 match {"id":1}; matches 2 match {"id":2}; matches 2 match {"id":2}; matches 1 remove {"id":1}`},
	"GraphQL subscriptions": {
		`{"type":"connection_ack"} {"type":"ping"} {"type":"next","payload":{"data":null,"errors":[{"message":"no"}]}}
		 {"type":"next","id":"1","payload":{"data":{"game":{"score":1}}}}`,
		`games/1 game {"score":1}`},
	"Resuming from a cursor": {`{"kind":"post","time_us":5}`, `posts post {"kind":"post","time_us":5}`},
	"Paging": {
		`{"data":[{"id":1}],"pagination":{"has_more":true,"next_page":"?page=2"}} {"data":[{"id":2}],"pagination":{}}`,
		`fixtures 1 {"id":1}; fixtures 2 {"id":2}`},
	"OAuth client credentials": {`{"flights":[{"id":"F1"}]}`, `flights F1 {"id":"F1"}`},
	"Socket.IO": {
		"< 0{\"sid\":\"a\"}\n< 40{\"sid\":\"b\"}\n< 2\n< 42[\"quote\",{\"symbol\":\"A\",\"p\":1.50}]\n< 42[\"other\"]",
		`quotes/all A {"p":1.50,"symbol":"A"}`},
	"Demand with channel ids": {
		`{"event":"info"} {"event":"subscribed","symbol":"tBTCUSD","chanId":7} [7,"hb"] [7,[1,2]] [8,[3]]
		 {"event":"unsubscribed","chanId":7} [7,[4]]`,
		`tickers tBTCUSD [1,2]`},
	"Demand with two names for one subscription": {
		`{"type":"subscriptions"} {"type":"ticker","product":"BTC-USD","price":1} {"type":"ticker","product":"ETH-USD","price":2}`,
		`tickers BTC-USD 1; tickers BTC-USDC 1; tickers ETH-USDC 2`},
}

// recipeKeys has the wanted keys of the recipes with demand.
var recipeKeys = map[string][]string{
	"Demand with channel ids":                    {"tBTCUSD"},
	"Demand with two names for one subscription": {"BTC-USD", "BTC-USDC", "ETH-USDC"},
}

// readRecipes returns the configuration of each recipe by its heading: a block of YAML, or the example
// file that the recipe links to.
func readRecipes(t *testing.T) map[string]string {
	t.Helper()
	read := func(path string) string {
		text, err := os.ReadFile("../../../docs/" + path)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	recipe := regexp.MustCompile("(?s)\n### ([^\n]*).*?(?:```yaml\n(.*?)```|\\(\\.\\./(examples/[^)]*)\\))")
	recipes := map[string]string{}
	for _, m := range recipe.FindAllStringSubmatch(read("guides/feed-recipes.md"), -1) {
		heading, text, example := m[1], m[2], m[3]
		if example != "" {
			text = read(example)
		}
		recipes[heading] = text
	}
	return recipes
}

func TestRecipes(t *testing.T) {
	recipes := readRecipes(t)
	if len(recipes) != len(recipeSamples) {
		t.Fatalf("%d recipes, and samples for %d", len(recipes), len(recipeSamples))
	}
	for heading, recipe := range recipes {
		c := recipeSamples[heading]
		feeds, err := config.LoadFeeds(writeConfig(t, recipe), []string{"PROVIDER_KEY=k", "REDIS_PASSWORD=p", "CLIENT_ID=i", "CLIENT_SECRET=s"})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		trial := Trial{
			Feed: feeds[0], Topic: feeds[0].Prefix + "1", Sample: strings.NewReader(c.sample), Dropped: func(string) {},
			Keys: recipeKeys[heading],
			Event: func(e sse.Event) {
				if e.Remove {
					e.Type = "remove"
				}
				got = append(got, strings.Join(strings.Fields(fmt.Sprintln(e.Topic, e.Key, e.Type, string(e.Data))), " "))
			},
			Note: func(label, text string) {
				if label == "gap" || label == "end" {
					got = append(got, label+" "+text)
				}
			},
		}
		if err := trial.Run(t.Context()); err != nil || c.want == "" || !sameLines(got, strings.Split(c.want, "; ")) {
			t.Errorf("%s gives %q, %v; want %s", heading, got, err, c.want)
		}
	}
}

// sameLines ignores the order between topics, which are committed concurrently.
func sameLines(got, want []string) bool {
	byTopic := func(lines []string) string {
		groups := map[string][]string{}
		for _, line := range lines {
			topic, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(line, "gap "), "end "), " ")
			groups[topic] = append(groups[topic], line)
		}
		return fmt.Sprint(groups)
	}
	return byTopic(got) == byTopic(want)
}
