package relay

import (
	"fmt"
	"net/http"
	"net/http/pprof"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus/promhttp"

	"freshet/relay/internal/cachecontrol"
)

// Admin returns the handler of the admin listener: /healthz says that the relay is not hung; /readyz says whether the relay
// should get subscribers; /metrics; /debug/pprof; and Config.AdminPages for all other paths. See also Config.AdminToken.
//
// Only the operator may see these. So the Host must be one that no web page can have pointed here, and pages of other
// sites cannot change anything.
func (r *Relay) Admin() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", r.serveHealth)
	mux.HandleFunc("GET /readyz", r.serveHealth)
	mux.Handle("GET /metrics", promhttp.HandlerFor(r.config.Metrics, promhttp.HandlerOpts{MaxRequestsInFlight: 4}))
	mux.Handle("/debug/pprof/", r.requireAdminToken(r.profiles()))
	events := r.requireAdminToken(http.HandlerFunc(r.serveOperatorEvents))
	mux.Handle("GET /events", events)
	mux.Handle("GET /events/", events)
	if r.config.AdminPages != nil {
		mux.Handle("GET /{$}", r.config.AdminPages)
		mux.Handle("GET /assets/{file}", r.config.AdminPages)
		mux.Handle("/", r.requireAdminToken(r.config.AdminPages))
	}
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		cachecontrol.Forbid(w.Header())
		switch {
		case !adminHost(req.Host, r.config.AdminHosts):
			newProblem(http.StatusMisdirectedRequest, "the admin listener does not accept the host name %q: add it to listen.admin_hosts", clip(req.Host)).write(w)
		case r.cross.Check(req) != nil:
			newProblem(http.StatusForbidden, "a page of another site may not change anything here").write(w)
		default:
			mux.ServeHTTP(w, req)
		}
	})
}

// serveHealth answers /healthz and /readyz.
func (r *Relay) serveHealth(w http.ResponseWriter, req *http.Request) {
	if req.URL.Path == "/healthz" {
		if err := r.logs.checkAlive(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
		return
	}
	if err := r.notReady(); err != nil {
		http.Error(w, "not ready: "+err.Error(), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ready")
}

// profiles serves "go tool pprof". Pages of other sites cannot read the answers, but they could start profiles, which
// slow the relay down. So these requests are refused.
func (r *Relay) profiles() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /debug/pprof/", pprof.Index)
	mux.HandleFunc("GET /debug/pprof/cmdline", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, os.Args[0]) // the arguments can contain secrets
	})
	mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("GET /debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("POST /debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if r.isFromOtherSite(req) {
			newProblem(http.StatusForbidden, "a page of another site may not take profiles").write(w)
			return
		}
		mux.ServeHTTP(w, req)
	})
}

// adminHost reports whether the host can only come from the operator: an IP address, a name that public DNS cannot
// have, or a configured name.
func adminHost(host string, more []string) bool {
	name := hostName(host)
	if _, err := netip.ParseAddr(name); err == nil {
		return true
	}
	return name == "" || !strings.Contains(name, ".") || strings.HasSuffix(name, ".localhost") || slices.Contains(more, name)
}
