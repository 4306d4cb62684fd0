package node

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/warnings"
)

// Reloadable are the keys and sections that can change while a relay runs.
var Reloadable = []string{
	"publish.tokens", "access", "cors", "cdn", "compress.except", "compress.websocket", "log.level", "log.requests", "log.authenticated",
	"feeds", "views", "limits.connections", "limits.subscribers", "limits.publishes", "limits.address_share",
	"limits.handshakes", "limits.memory", "topics.rules", "topics.ids", "mirror.token", "mirror.token_file", "listen.admin_token",
}

func isReloadable(key string) bool {
	return slices.ContainsFunc(Reloadable, func(r string) bool { return key == r || strings.HasPrefix(key, r+".") })
}

// Reloaded lists the keys that have changed since the relay started, or since the last reload.
type Reloaded struct {
	Changed []string `json:"changed"` // the new value is in use
	Restart []string `json:"restart"` // the new value needs a restart
}

// A reloadReport is the response to POST /reload.
type reloadReport struct {
	Reloaded
	Warnings []string `json:"warnings,omitempty"`
}

// A reloader reads a relay's configuration again.
type reloader struct {
	// Static after construction.
	node    *Node
	hangups <-chan os.Signal // each one starts a reload
	layers  config.Layers
	level   *slog.LevelVar

	failed atomic.Bool // the last reload did

	// Guarded by mu, which is held for a whole reload.
	mu      sync.Mutex
	current *config.Config // in use
}

// reload reads the configuration, and applies the keys that can change while the relay runs. After an error nothing has
// changed.
func (r *reloader) reload() (done reloadReport, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer func() { r.failed.Store(err != nil) }()
	c, err := config.Load(r.layers)
	if err != nil {
		return done, err
	}
	if err := checkVersions(c.Topics); err != nil {
		return done, err
	}
	if err := r.node.certificates.reload(c.TLS); err != nil {
		return done, err
	}
	useFeeds, err := r.node.feeds.Reload(c)
	if err != nil {
		return done, err
	}
	useViews, err := r.node.views.Reload(c)
	if err != nil {
		return done, err
	}
	next := relayConfig(c)
	next.Topics.Rules = reloadedRules(r.current.Topics, c.Topics)
	if err := prepareMirrorReload(r.current, c, next.Topics.Rules); err != nil {
		return done, err
	}
	if err := r.node.relay.Reload(next); err != nil {
		return done, err
	}
	if takesTokens(c) {
		r.node.revocations.begin()
	}
	useFeeds()
	useViews()
	r.node.configureMirror(c)
	r.level.Set(levelOf(c.Log))
	done.Warnings = warnings.Log(r.node.log, r.layers, c)
	for _, key := range config.Changes(r.current, c) {
		if isReloadable(key) {
			done.Changed = append(done.Changed, key)
		} else {
			done.Restart = append(done.Restart, key)
		}
	}
	if slices.ContainsFunc(done.Changed, func(key string) bool {
		return key == "publish.tokens" || key == "listen.admin_token" || strings.HasPrefix(key, "access.")
	}) {
		logAccess(r.node.log, c)
	}
	inUse := *r.current
	inUse.Take(c, done.Changed)
	r.current = &inUse
	member := r.node.member
	member.sums.Store(new(sumSettings(&inUse)))
	if err := errors.Join(member.SetSettings(inUse.SharedSum()), member.SetFeedSettings(feedSettings(&inUse))); err != nil {
		r.node.log.Debug("the new settings were not announced yet", "error", err) // gossip repeats it
	}
	return done, nil
}

func (r *reloader) metric() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "freshet_config_last_reload_successful",
		Help: "0 if the last reload failed, so that the relay runs with an older configuration; otherwise 1.",
	}, func() float64 {
		if r.failed.Load() {
			return 0
		}
		return 1
	})
}

// ServeHTTP answers POST /reload on the admin listener.
func (r *reloader) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	done, err := r.reload()
	if err != nil {
		writeProblem(w, http.StatusUnprocessableEntity, "nothing was changed: "+err.Error())
		return
	}
	writeJSON(w, http.StatusOK, done)
}

// watch reloads at each SIGHUP until ctx ends.
func (r *reloader) watch(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.hangups:
		}
		if done, err := r.reload(); err != nil {
			r.node.log.Error("configuration not reloaded, nothing was changed", "error", err)
		} else {
			r.node.log.Info("configuration reloaded", "changed", ListKeys(done.Changed), "needs_restart", ListKeys(done.Restart))
		}
	}
}

// ListKeys returns the keys on one line, or "nothing".
func ListKeys(keys []string) string {
	if len(keys) == 0 {
		return "nothing"
	}
	return strings.Join(keys, ", ")
}
