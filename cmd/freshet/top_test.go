package main

import (
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"freshet/cmd/freshet/feeds"
	"freshet/cmd/freshet/node"
	"freshet/relay"
	shares "freshet/relay/clients"
	"freshet/relay/push"
	"freshet/relay/topic"
)

func TestDescribeTop(t *testing.T) {
	then := time.Unix(1_700_000_000, 0)
	at := func(after time.Duration, subscribers int, deliveries, head uint64, refused uint64, ready string) node.Census {
		return node.Census{Census: relay.Census{
			Time: then.Add(after), Ready: ready, Subscribers: subscribers, Deliveries: deliveries, Bytes: deliveries * 1024, TopicCount: 1500,
			Timed: head, Delay: float64(head) * .0024,
			Refused: map[string]uint64{"subscribers": refused},
			Topics:  []topic.Census{{Topic: "scores/match-42", Subscribers: subscribers, Head: head, Epoch: 7}},
			Clients: []shares.Share{{Client: netip.MustParsePrefix("192.0.2.7/32"), Taken: subscribers / 10}},
		}}
	}
	before := node.Censuses{"a": at(0, 900, 1000, 10, 5, ""), "b": at(0, 100, 5000, 10, 0, "")}
	now := node.Censuses{"a": at(2*time.Second, 1000, 3000, 14, 6, ""), "b": at(2*time.Second, 200, 100, 14, 3, "draining"), "c": at(2*time.Second, 0, 0, 14, 0, "")}
	c := now["b"]
	c.Feeds = []feeds.Census{{Feed: "scores", Status: "up"}, {Feed: "silent", Status: "down"}, {Feed: "tickers", Lag: 12.34}, {Feed: "live/", Topics: 3}, {Feed: "odds", EventDelay: new(60.02)}}
	c.Slow = []push.Slow{{Client: "192.0.2.9", Topic: "scores/match-42", Seconds: 7.25}}
	c.Costly = []shares.Cost{{Client: netip.MustParsePrefix("2001:db8::/64"), Cores: .004}, {Client: netip.MustParsePrefix("192.0.2.8/32"), Cores: .196, Throttled: true}}
	now["b"] = c
	want := `RELAY  VIEWERS  DELIVERIES/S  BYTES/S  DELAY  TOPICS  FULL  REGION  STATE
a      1,000    1000          1000KiB  2.4ms  1,500   -     -       ready
b      200      0             0        2.4ms  1,500   -     -       draining
c      0        -             -        -      1,500   -     -       ready

TOPIC            VIEWERS  EVENTS/S
scores/match-42  1,200    2.0

FEED     LAG           EVENT DELAY  READ BY  STATUS
silent   -             -            b        down
odds     0s            1m0s         b        -
tickers  12.3s         -            b        -
live/    0s, 3 topics  -            b        -
scores   0s            -            b        up

SLOW CLIENT  TOPIC            TAKES NOTHING FOR  AT
192.0.2.9    scores/match-42  7.3s               b

CLIENT     VIEWERS  AT
192.0.2.7  100      a
192.0.2.7  20       b
192.0.2.7  0        c

COSTLY CLIENT  CPU    THROTTLED  AT
192.0.2.8      19.6%  yes        b
2001:db8::/64  0.4%   no         b

limits.subscribers was reached 4 times
`
	if d := cmp.Diff(want, describeTop(before, now)); d != "" {
		t.Error(d)
	}
}
