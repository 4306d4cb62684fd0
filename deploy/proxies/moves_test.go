package proxies

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"freshet/cmd/freshet/child"
	"freshet/deploy/internal/stage"
)

var movingPages = flag.Int("moves.pages", 0, "move so many pages with the default pulse and retry, which needs an idle machine")

// moveSettings returns how many pages there are, and the flags of their relays. By default a pulse
// lasts so long that a busy machine marks nobody.
func moveSettings() (pages int, flags []string) {
	flags = []string{"-set", "publish.tokens=secret", "-set", "listen.proxies=127.0.0.1", "-set", "limits.address_share=1"}
	if *movingPages > 0 {
		return *movingPages, flags
	}
	return 12, append(flags, "-set", "pulse=15s", "-set", "retry=300ms")
}

// A balancer starts in front of relays, given by their plain and admin addresses. It returns its URL.
type balancer func(t *testing.T, at string, plain, admin []string) string

var balancers = map[string]balancer{
	"directly": nil,
	"nginx": func(t *testing.T, at string, plain, _ []string) string {
		startNginx(t, at, strings.Join(plain, " max_fails=0; server "), "")
		return "https://" + at
	},
	"HAProxy": func(t *testing.T, at string, plain, admin []string) string {
		servers := ""
		for i := range plain {
			_, port, _ := net.SplitHostPort(admin[i])
			servers += fmt.Sprintf("  server relay%d %s port %s\n", i, plain[i], port)
		}
		conf := stage.AdaptHAProxy(t, "bind :443", "bind "+at, "/etc/ssl/freshet.pem", stage.Certificate(t, time.Hour),
			"maxconn 100000", "maxconn 4000", "  server relay1 127.0.0.1:8080", servers, "inter 2s", "inter 500ms")
		stage.Serve(t, at, "haproxy", "-db", "-f", conf)
		return "https://" + at
	},
	"Caddy": func(t *testing.T, at string, plain, admin []string) string {
		_, port, _ := net.SplitHostPort(admin[0])
		conf := stage.Adapt(t, "Caddyfile", "events.example.com", "http://"+at, "127.0.0.1:8080", strings.Join(plain, " "),
			"health_port 8081", "health_port "+port, "health_interval 2s", "health_interval 500ms")
		stage.Serve(t, at, "env", "HOME="+t.TempDir(), "CADDY_ADMIN=unix/"+t.TempDir()+"/admin",
			stage.Program(t, "caddy"), "run", "--adapter", "caddyfile", "--config", conf)
		return "http://" + at
	},
}

func TestRollingRestartMarksNoPage(t *testing.T) {
	t.Parallel()
	for name, start := range balancers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rollingRestart(t, start)
		})
	}
}

func rollingRestart(t *testing.T, startBalancer balancer) {
	free, err := child.FreeAddresses(11)
	if err != nil {
		t.Fatal(err)
	}
	// Caddy checks one port at all relays, so each has a host of its own.
	_, adminPort, _ := net.SplitHostPort(free[9])
	var plain, admin []string
	for i := range 3 {
		_, port, _ := net.SplitHostPort(free[i])
		host := fmt.Sprint("127.66.1.", i+1)
		needLoopback(t, host)
		plain, admin = append(plain, host+":"+port), append(admin, host+":"+adminPort)
	}
	gossip, links, at := free[3:6], free[6:9], free[10]
	pages, flags := moveSettings()
	start := func(i int) *child.Process {
		member := stage.MemberFlags(fmt.Sprint("relay", i), gossip[i], links[i], strings.Join(gossip, ","))
		member = append(member, "-plain", plain[i], "-admin", admin[i], "-set", "drain_delay=3s")
		return stage.Relay(t, append(flags, member...)...)
	}
	relays := []*child.Process{start(0), start(1), start(2)}
	publish(t, "http://"+plain[0], "first")

	address := func() string { return "http://" + firstListening(plain) }
	if startBalancer != nil {
		through := startBalancer(t, at, plain, admin)
		address = func() string { return through }
	}
	c := openCrowd(t, pages, address)
	for i, relay := range relays {
		_ = relay.Signal(syscall.SIGTERM)
		if err := relay.Wait(); err != nil {
			t.Errorf("relay%d ended with %v", i, err)
		}
		relays[i] = start(i)
	}
	c.wantUnmarked(t, "http://"+plain[0])
}

// firstListening chooses among the addresses of a name as a browser does.
func firstListening(addresses []string) string {
	for _, address := range addresses {
		if conn, err := net.Dial("tcp", address); err == nil {
			conn.Close()
			return address
		}
	}
	return addresses[0]
}

// The shipped file for Varnish has one relay, so it has no rolling restart.
func TestUpgradeInPlaceMarksNoPage(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"directly", "Varnish"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			free, err := child.FreeAddresses(2)
			if err != nil {
				t.Fatal(err)
			}
			pages, flags := moveSettings()
			flags = append(flags, "-plain", free[0], "-admin", "off", "-set", "history.dir="+t.TempDir())
			old := stage.Relay(t, flags...)
			publish(t, "http://"+free[0], "first")
			through := "http://" + free[0]
			if name == "Varnish" {
				startVarnish(t, free[1], free[0], "")
				through = "http://" + free[1]
			}
			c := openCrowd(t, pages, func() string { return through })
			stage.Relay(t, flags...)
			if err := old.Wait(); err != nil {
				t.Errorf("the old process ended with %v", err)
			}
			c.wantUnmarked(t, "http://"+free[0])
		})
	}
}

// A crowd is pages that follow the rules of "Writing a client" over SSE, with the relays' clock.
type crowd struct {
	size                    int
	current, moves, sawLast atomic.Int32

	mu    sync.Mutex
	marks map[string]int // by reason
}

// openCrowd returns when all pages are current.
func openCrowd(t *testing.T, pages int, address func() string) *crowd {
	c := &crowd{size: pages, marks: map[string]int{}}
	var open sync.WaitGroup
	t.Cleanup(open.Wait)
	for i := range pages {
		p := &page{crowd: c, address: address, browser: client("127.0.0.1")}
		open.Go(func() { p.follow(t.Context()) })
		if i%50 == 49 || i == pages-1 {
			stage.Eventually(t, func() bool { return int(c.current.Load()) > i }, func() string {
				return fmt.Sprintf("only %d pages are current", c.current.Load())
			})
		}
	}
	return c
}

// wantUnmarked publishes a last event, and checks what the pages have shown when all have it.
func (c *crowd) wantUnmarked(t *testing.T, relay string) {
	t.Helper()
	publish(t, relay, last)
	stage.Eventually(t, func() bool { return int(c.sawLast.Load()) == c.size }, func() string {
		return fmt.Sprintf("%d of %d pages have the last event", c.sawLast.Load(), c.size)
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.marks) > 0 || int(c.moves.Load()) < c.size {
		t.Errorf("%d pages have moved %d times, with the marks %v", c.size, c.moves.Load(), c.marks)
	}
}

type page struct {
	crowd   *crowd
	address func() string
	browser *http.Client

	id         string
	interval   time.Duration
	proofUntil time.Time // zero = it has not been current yet
}

func (p *page) mark(reason string) {
	if !p.proofUntil.IsZero() {
		p.crowd.mu.Lock()
		defer p.crowd.mu.Unlock()
		p.crowd.marks[reason]++
	}
}

var errSawLast = errors.New("the last event has come")

func (p *page) follow(ctx context.Context) {
	for repeats := 0; ctx.Err() == nil; {
		before := p.proofUntil
		wait, err := p.read(ctx)
		switch {
		case err == errSawLast:
			p.crowd.sawLast.Add(1)
			return
		case err == nil:
			p.crowd.moves.Add(1)
			repeats = 3
		case repeats > 0 && p.proofUntil == before:
			wait = time.Second >> (repeats - 1)
			repeats--
		default:
			p.mark(fmt.Sprintf("%.60v", err))
			wait = time.Second
		}
		time.Sleep(wait)
	}
}

// read follows one stream. Without an error it has ended with freshet.move, which names the wait.
func (p *page) read(ctx context.Context) (wait time.Duration, err error) {
	target := p.address() + "/events/scores?pulse=true&move=true&last_event_id=" + url.QueryEscape(p.id)
	request, _ := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	request.Header.Set("Accept", "text/event-stream")
	response, err := p.browser.Do(request)
	if err != nil {
		return 0, errors.Unwrap(err)
	}
	defer response.Body.Close()
	var event string
	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		if !p.proofUntil.IsZero() && time.Now().After(p.proofUntil) {
			p.mark("the proof has run out")
		}
		field, value, _ := strings.Cut(lines.Text(), ":")
		value = strings.TrimSpace(value)
		var data struct {
			Time, Interval, In int64
			Behind             []string
		}
		_ = json.Unmarshal([]byte(value), &data) // of control events
		switch {
		case field == "event":
			event = value
		case field == "id":
			p.id = value
		case field == "" && value == "":
			event = ""
		case field == "":
			if millis, ok := p.commentTime(lines.Text()); ok {
				p.pulsed(millis)
			}
		case field == "data" && value == last:
			return 0, errSawLast
		case field == "data" && event == "freshet.move":
			return time.Duration(data.In) * time.Millisecond, nil
		case field == "data" && event == "freshet.pulse" && slices.Contains(data.Behind, "scores"):
			p.mark("behind")
		case field == "data" && event == "freshet.pulse":
			p.interval = time.Duration(data.Interval) * time.Millisecond
			p.pulsed(data.Time)
		}
	}
	return 0, fmt.Errorf("%s has ended without freshet.move", response.Status)
}

var pulseComment = regexp.MustCompile(`^:[0-9a-z]{8}$`)

// commentTime returns the time in a comment that is a pulse, and not a proxy's word.
func (p *page) commentTime(line string) (millis int64, ok bool) {
	if !pulseComment.MatchString(line) {
		return 0, false
	}
	millis, _ = strconv.ParseInt(line[1:], 36, 64) // eight digits always fit
	return millis, time.UnixMilli(millis).Sub(p.proofUntil).Abs() < 24*time.Hour
}

func (p *page) pulsed(millis int64) {
	if p.proofUntil.IsZero() {
		p.crowd.current.Add(1)
	}
	p.proofUntil = time.UnixMilli(millis).Add(p.interval + 2*time.Second)
}
