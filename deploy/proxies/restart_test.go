package proxies

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"freshet/cmd/freshet/child"
	"freshet/deploy/internal/stage"
)

// Three relays behind HAProxy are restarted one after another, as the handbook says, while events are published and watched
// through it. Each viewer gets each event once, and no publish is refused.
func TestRollingRestart(t *testing.T) {
	const viewers = 50
	ports, err := child.FreeAddresses(13)
	if err != nil {
		t.Fatal(err)
	}
	// Each relay has four addresses: plain, admin, gossip and links.
	start := func(i int) *child.Process {
		own := ports[4*i : 4*i+4]
		member := stage.MemberFlags(fmt.Sprint("relay", i), own[2], own[3], strings.Join([]string{ports[2], ports[6], ports[10]}, ","))
		return stage.Relay(t, append(member, "-plain", own[0], "-admin", own[1],
			"-set", "publish.tokens=secret", "-set", "listen.proxies=127.0.0.1", "-set", "limits.address_share=1",
			"-set", "drain=1s", "-set", "drain_delay=3s", "-set", "retry=100ms")...)
	}
	var relays [3]*child.Process
	servers := ""
	for i := range relays {
		relays[i] = start(i)
		_, admin, _ := net.SplitHostPort(ports[4*i+1])
		servers += fmt.Sprintf("  server relay%d %s port %s\n", i, ports[4*i], admin)
	}
	at := ports[12]
	conf := stage.AdaptHAProxy(t, "bind :443", "bind "+at, "/etc/ssl/freshet.pem", stage.Certificate(t, time.Hour), "maxconn 100000", "maxconn 1000",
		"  server relay1 127.0.0.1:8080", servers, "inter 2s", "inter 200ms")
	stage.Serve(t, at, "haproxy", "-db", "-f", conf)
	url := "https://" + at

	var watching sync.WaitGroup
	var here atomic.Int32
	got, silences := make([][]string, viewers), make([]time.Duration, viewers)
	for i := range viewers {
		watching.Go(func() { got[i], silences[i] = watch(url, func() { here.Add(1) }) })
	}
	stage.Eventually(t, func() bool { return here.Load() == viewers }, func() string { return fmt.Sprintf("only %d viewers are there", here.Load()) })

	var want []string // events, in order
	restarted, published := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(published)
		publisher := client("127.0.0.1")
		for data := ""; data != last; {
			data = fmt.Sprint(len(want))
			select {
			case <-restarted:
				data = last
			case <-time.After(10 * time.Millisecond):
			}
			want = append(want, data)
			if status := post(publisher, url, data); status != http.StatusCreated {
				t.Errorf("publish %d is answered with %d", len(want), status)
			}
		}
	}()
	for i, relay := range relays {
		_ = relay.Signal(syscall.SIGTERM)
		if err := relay.Wait(); err != nil {
			t.Errorf("relay%d ended with %v", i, err)
		}
		relays[i] = start(i)
	}
	close(restarted)
	<-published
	watching.Wait()
	for i := range got {
		if !slices.Equal(got[i], want) {
			t.Fatalf("viewer %d got %d events, want %d, each once and in order: %q", i, len(got[i]), len(want), got[i])
		}
	}
	t.Logf("%d events; no viewer had a longer silence than %v", len(want), slices.Max(silences))
}

// last is the data of the event after which nobody watches any more.
const last = "last"

// watch follows the topic as a browser does, until the last event, and returns the data of all, and the longest time between two.
func watch(url string, opened func()) (data []string, silence time.Duration) {
	var latest time.Time
	browser := client("127.0.0.1")
	lastID := ""
	for giveUp := time.Now().Add(stage.Patience); time.Now().Before(giveUp); time.Sleep(100 * time.Millisecond) {
		request, _ := http.NewRequest(http.MethodGet, url+"/events/scores", nil)
		request.Header.Set("Accept", "text/event-stream")
		if lastID != "" {
			request.Header.Set("Last-Event-Id", lastID)
		}
		response, err := browser.Do(request)
		if err != nil {
			continue
		}
		v := &viewer{stream: response.Body}
		for {
			e, err := v.next()
			if err != nil {
				break
			}
			if e == nil {
				continue
			}
			if lastID == "" {
				opened()
			}
			lastID = e.ID
			if e.Control() {
				continue
			}
			if len(data) > 0 {
				silence = max(silence, time.Since(latest))
			}
			latest = time.Now()
			data = append(data, string(e.Data))
			if string(e.Data) == last {
				response.Body.Close()
				return data, silence
			}
		}
		response.Body.Close()
	}
	return data, silence
}

func post(publisher *http.Client, url, data string) (status int) {
	request, _ := http.NewRequest(http.MethodPost, url+"/events/scores", strings.NewReader(data))
	request.Header.Set("Authorization", "Bearer secret")
	response, err := publisher.Do(request)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, response.Body)
	return response.StatusCode
}
