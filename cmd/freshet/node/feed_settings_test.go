package node

import (
	"slices"
	"testing"

	"freshet/cmd/freshet/config"
)

func TestFeedSettings(t *testing.T) {
	sum := func(change func(*config.Config)) uint64 {
		c := config.Default()
		c.Feeds = []config.Feed{{Topic: "quotes", Transform: ".cents / 100"}, {Topic: "news"}}
		c.Feeds[0].URL = []string{"wss://eu.example/?for=a@b", "wss://us.example/"}
		c.Views = []config.View{{Match: "quotes", Prefix: "delayed/", Delay: 900}}
		change(c)
		return feedSettings(c)
	}
	original := sum(func(*config.Config) {})
	for name, c := range map[string]struct {
		change func(*config.Config)
		same   bool
	}{
		"a transform":      {func(c *config.Config) { c.Feeds[0].Transform = ".cents" }, false},
		"a URL":            {func(c *config.Config) { c.Feeds[1].URL = []string{"https://sandbox.example"} }, false},
		"a missing feed":   {func(c *config.Config) { c.Feeds = c.Feeds[:1] }, false},
		"a delay":          {func(c *config.Config) { c.Views[0].Delay = 0 }, false},
		"the order":        {func(c *config.Config) { c.Feeds[0], c.Feeds[1] = c.Feeds[1], c.Feeds[0] }, true},
		"a query":          {func(c *config.Config) { c.Feeds[0].URL[0] = "wss://eu.example/?for=c@b" }, false},
		"the URLs' order":  {func(c *config.Config) { slices.Reverse(c.Feeds[0].URL) }, true},
		"a URL's password": {func(c *config.Config) { c.Feeds[0].URL[1] = "wss://relay:own@us.example/" }, true},
		"a header":         {func(c *config.Config) { c.Feeds[0].Headers = map[string]string{"X-Api-Key": "own"} }, true},
		"a password":       {func(c *config.Config) { c.Feeds[0].Password, c.Feeds[0].Login.Body = "own", "own" }, true},
	} {
		if same := sum(c.change) == original; same != c.same {
			t.Errorf("after a change of %s the hash is the same: %v", name, same)
		}
	}
	if edge := sum(func(c *config.Config) { c.Cluster.Role = "edge" }); edge != 0 {
		t.Errorf("an edge announces %x", edge)
	}
}
