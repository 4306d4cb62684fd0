package story

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"freshet/cmd/freshet/admin"
	"freshet/cmd/freshet/config"
	"freshet/origin"
	"freshet/relay/access"
)

// launch runs the member's relay until the test ends, and returns its URL before it is ready.
func (m *member) launch(log io.Writer) string {
	opened, err := m.open(slog.New(slog.NewTextHandler(log, nil)))
	if err != nil {
		m.t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		defer opened.stopServing()
		if err := opened.Run(m.t.Context()); err != nil {
			m.t.Error(err)
		}
	})
	m.t.Cleanup(running.Wait)
	return opened.url
}

func (s *clusterStage) withToken(ctx context.Context, method, url, token string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader("x"))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	return s.client.Do(req)
}

// From its first moment, a relay refuses a revoked publisher, and no other.
func TestStartingRelayJudgesPublishers(t *testing.T) {
	for _, role := range []string{"edge", "any"} {
		t.Run(role, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				tokens := func(c *config.Config) {
					c.Dev = false
					c.Publish.Tokens = []config.Token{{Token: "revoked"}, {Token: "valid"}}
				}
				s := newClusterStage(t, 2, tokens)
				if err := admin.Post(t.Context(), s.members[0].admin, "/revoke?token="+access.TokenID("revoked"), nil); err != nil {
					t.Fatal(err)
				}
				url := s.add("new", tokens, func(c *config.Config) { c.Cluster.Role = role }).launch(io.Discard)
				var publishers sync.WaitGroup
				for i := range 10 {
					for token, want := range map[string]int{"revoked": http.StatusForbidden, "valid": http.StatusCreated} {
						publishers.Go(func() {
							res, err := s.withToken(t.Context(), http.MethodPost, url+"/events/quotes", token)
							if err != nil {
								t.Error(err)
								return
							}
							defer res.Body.Close()
							if res.StatusCode != want {
								t.Errorf("publish %d with the %s token got %s, want %d", i, token, res.Status, want)
							}
						})
					}
					time.Sleep(50 * time.Millisecond)
				}
				publishers.Wait()
			})
		})
	}
}

// The stream ends within the promised second, and not only at the periodic check of its token.
func TestPeersRevocationEndsStreams(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := newClusterStage(t, 2, func(c *config.Config) { c.Access.Secret = storySecret })
		for _, user := range []string{"ada", "bob"} { // that check could coincide with one
			token, err := origin.Token{Read: []string{"*"}, Subject: user, Expires: time.Now().Add(time.Hour)}.Sign(storySecret)
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancel(t.Context())
			res, err := s.withToken(ctx, http.MethodGet, s.members[1].url+"/events/account/1", token)
			if err != nil || res.StatusCode != http.StatusOK {
				t.Fatalf("want a stream, got %v, %v", res, err)
			}
			claims, _ := access.Config{}.Inspect(token)
			time.AfterFunc(time.Second, cancel)
			if err := admin.Post(t.Context(), s.members[0].admin, "/revoke?token="+claims.ID, nil); err != nil {
				t.Fatal(err)
			}
			if _, err := io.Copy(io.Discard, res.Body); err != nil {
				t.Errorf("the stream of %s did not end within a second: %v", user, err)
			}
			res.Body.Close()
		}
	})
}

// accessErrors counts the log lines about public topics.
type accessErrors struct{ atomic.Int32 }

func (a *accessErrors) Write(line []byte) (int, error) {
	if strings.Contains(string(line), `level=ERROR msg="all topics are public`) {
		a.Add(1)
	}
	return len(line), nil
}

func TestPublicMemberOfAPrivateClusterLogsAnError(t *testing.T) {
	private := config.Access{Secret: storySecret}
	opened := config.Access{Secret: storySecret, Public: []string{"*"}}
	for name, c := range map[string]struct {
		peer, own config.Access
		want      int32
	}{
		"no access":        {private, config.Access{}, 2},
		"all public":       {private, opened, 2},
		"both public":      {opened, config.Access{}, 0},
		"another secret":   {private, config.Access{Secret: storySecret + "2"}, 0},
		"the stricter one": {config.Access{}, private, 0},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				s := newClusterStage(t, 1, func(peer *config.Config) { peer.Access = c.peer })
				var logged accessErrors
				s.add("new", func(own *config.Config) { own.Access = c.own }).launch(&logged)
				time.Sleep(70 * time.Second)
				if logged.Load() != c.want {
					t.Errorf("%d errors in 70 s, want %d", logged.Load(), c.want)
				}
			})
		})
	}
}
