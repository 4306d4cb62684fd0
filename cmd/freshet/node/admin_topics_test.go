package node

import (
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"

	"freshet/cmd/freshet/admin"
	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/catalog"
	"freshet/cmd/freshet/internal/warnings"
)

func TestTopicsOfACluster(t *testing.T) {
	t.Parallel()
	a := startMember(t, "a", nil)
	b := startMember(t, "b", a.invites(t))
	c := startMember(t, "c", a.invites(t))
	want := []string{"feed:x", "é&=+"}
	for i := range 20 {
		want = append(want, fmt.Sprint("t/", i))
	}
	for _, topic := range want {
		a.testPublish(t, topic+"?key=k", "1")
	}
	want = append(want, "waiting")
	slices.Sort(want)
	for _, n := range []*testNode{a, b, b} {
		stream, err := http.Get(n.URL() + "/events?topic=feed:x&topic=waiting")
		if err != nil {
			t.Fatal(err)
		}
		defer stream.Body.Close()
	}
	list := func(q catalog.Query) (page catalog.Page) {
		waitUntil(t, "all relays respond", func() bool {
			page = catalog.Page{}
			if err := admin.Get(t.Context(), c.AdminURL(), "/topics?"+q.Encode(), &page); err != nil {
				t.Fatal(err)
			}
			return page.Missing == nil
		})
		return page
	}
	var got []string
	for q := (catalog.Query{Limit: 4}); ; {
		page := list(q)
		for _, row := range page.Topics {
			got = append(got, row.Topic)
		}
		if q.After = page.Next; q.After == "" {
			break
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	page := list(catalog.Query{Prefix: "feed:", Limit: 1})
	if len(page.Topics) != 1 || page.Next != "" {
		t.Fatalf("by prefix: %+v", page)
	}
	if row := page.Topics[0]; row.Viewers != 3 || row.Events != 1 || row.Keys != 1 || row.Bytes == 0 || row.Age == nil {
		t.Errorf("the row is %+v", row)
	}
}

func TestExposedAdminListenerIsLogged(t *testing.T) {
	for listen, want := range map[*config.Listen]bool{
		{Admin: ":8081"}: true, {Admin: ":8081", AdminToken: "x"}: false, {Admin: "127.0.0.1:8081"}: false, {}: false,
	} {
		var log strings.Builder
		warnings.Log(slog.New(slog.NewTextHandler(&log, nil)), config.Layers{}, &config.Config{Listen: *listen})
		if strings.Contains(log.String(), "set listen.admin_token") != want {
			t.Errorf("%+v: %s", listen, &log)
		}
	}
}
