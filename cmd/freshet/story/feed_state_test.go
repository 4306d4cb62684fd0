package story

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"freshet/cmd/freshet/config"
	"freshet/origin"
)

// A relay gets an origin.Feed's values at its first connection, and is right again after an outage beyond the log.
func TestFeedWithStateRepairsARelay(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		feed := &origin.Feed{Events: 2}
		add := func(key, data string) {
			if _, err := feed.Append("", origin.Event{Key: key, Data: []byte(data), Remove: data == ""}); err != nil {
				t.Fatal(err)
			}
		}
		var isDown atomic.Bool
		service := serverFor(t, "127.0.0.1:0", http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if isDown.Load() {
				w.WriteHeader(http.StatusBadGateway)
				return
			}
			ctx, cancel := context.WithTimeout(req.Context(), 20*time.Second)
			defer cancel()
			feed.ServeHTTP(w, req.WithContext(ctx))
		}))
		t.Cleanup(service.Close)
		for _, key := range []string{"a", "b", "c", "d"} {
			add(key, key+"1")
		}
		s := newClusterStage(t, 2, func(c *config.Config) {
			c.Feeds = []config.Feed{{URL: []string{service.URL + "?from=state"}, Topic: "scores"}}
		})
		want := func(values ...string) {
			eventually(t, "the state is complete and current", func() (string, bool) {
				resp, err := s.client.Get(s.all()[0].url + "/events/scores?from=state&format=json")
				if err != nil {
					return err.Error(), false
				}
				defer resp.Body.Close()
				var page struct {
					Events  []struct{ Data string }
					Partial bool
				}
				err = json.NewDecoder(resp.Body).Decode(&page)
				var got []string
				for _, e := range page.Events {
					got = append(got, e.Data)
				}
				slices.Sort(got)
				return fmt.Sprint(page), err == nil && !page.Partial && slices.Equal(got, values)
			})
		}
		want("a1", "b1", "c1", "d1")

		isDown.Store(true)
		time.Sleep(21 * time.Second)
		add("b", "")
		for _, data := range []string{"c2", "c3", "c4"} {
			add("c", data)
		}
		isDown.Store(false)
		want("a1", "c4", "d1")
	})
}

func TestFeedMarksATopicWithEvictedKeys(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		feed := new(origin.Feed)
		add := func(topic, key, data string) {
			if _, err := feed.Append(topic, origin.Event{Key: key, Data: []byte(data)}); err != nil {
				t.Fatal(err)
			}
		}
		add("scores/lossy", "a", "evicted")
		for i := range 200 {
			add("scores/large", fmt.Sprint(i), strings.Repeat("x", 200<<10))
		}
		if err := feed.End("scores/large"); err != nil {
			t.Fatal(err)
		}
		add("scores/lossy", "b", "kept")
		add("scores/whole", "b", "kept")
		service := serverFor(t, "127.0.0.1:0", feed)
		t.Cleanup(service.Close)
		s := newClusterStage(t, 2, func(c *config.Config) {
			c.Feeds = []config.Feed{{URL: []string{service.URL + "?from=state"}, Prefix: "scores/"}}
		})
		time.Sleep(10 * time.Second)
		for topic, wantsMark := range map[string]bool{"lossy": true, "whole": false} {
			eventually(t, fmt.Sprintf("%s has its value, and partial is %v", topic, wantsMark), func() (string, bool) {
				resp, err := s.client.Get(s.all()[0].url + "/events/scores/" + topic + "?from=state&format=json")
				if err != nil {
					return err.Error(), false
				}
				defer resp.Body.Close()
				page, _ := io.ReadAll(resp.Body)
				isMarked := resp.Header.Get("Freshet-Partial") == "true"
				return string(page), strings.Contains(string(page), "kept") && isMarked == wantsMark
			})
		}
	})
}
