// Package handbook does what docs/three-relays.md and docs/operations say, word for word, on machines made of namespaces.
package handbook

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"freshet/deploy/internal/stage"
)

const (
	viewers = 1000
	every   = 250 * time.Millisecond // an event is published
	// patience is for steps that a busy machine does slowly. It asserts nothing.
	patience = 10 * time.Minute
)

// TestHandbook goes from the archive to three relays behind HAProxy with TLS. A thousand viewers watch while the relays are restarted one after another, while
// the publisher's token is exchanged, and while a fourth relay takes its share of them. None may miss an event, get one twice, or be refused.
func TestHandbook(t *testing.T) {
	if !runInside(t) {
		return
	}
	book := commands(t)
	m := newMachines(t)
	t.Cleanup(func() {
		for _, relay := range m.names {
			if t.Failed() {
				t.Logf("%s:\n%s", relay, m.on(relay, "journalctl -u freshet | tail -40; freshet cluster; freshet top | head -8"))
			}
		}
	})
	archive := archivePath(t)
	pem := stage.Certificate(t, time.Hour)
	key := strings.TrimSpace(m.here(stage.Program(t, "freshet") + " key"))
	tokens := "first"
	install := func(number int) {
		t.Helper()
		m.add(number)
		relay := fmt.Sprint("relay", number)
		m.on(relay, "cp "+archive+" /run/freshet.tar.gz && cd /run\n"+book["With systemd"][0])
		// What the text between the commands says: certificate, key, proxy, and tokens in a file of their own.
		m.on(relay, `
			install -m 640 -g freshet `+pem+` /etc/freshet/tls/fullchain.pem
			install -m 640 -g freshet `+pem+` /etc/freshet/tls/privkey.pem
			sed -i '/^  acme:/,/^$/c\  cert: /etc/freshet/tls/fullchain.pem\n  key: /etc/freshet/tls/privkey.pem' /etc/freshet/freshet.yaml
			echo "FRESHET_CLUSTER_KEY=`+key+`" >/etc/freshet/secrets
			printf '`+tokens+`' >/etc/freshet/tokens
			sed -i 's/^  plain: off$/  plain: ":8080"\n  admin: ":8081"\n  proxies: [10.99.0.0\/16]/' /etc/freshet/freshet.yaml
			echo 'publish: {tokens: [{file: /etc/freshet/tokens}]}' >>/etc/freshet/freshet.yaml
			echo 'rebalance: 10s' >>/etc/freshet/freshet.yaml`)
	}
	start := func(number int) { m.on(fmt.Sprint("relay", number), book["With systemd"][1]) }
	servers := ""
	for i := range 4 {
		servers += fmt.Sprintf("server relay%d 10.99.%d.2:8080\n  ", i+1, i+1)
	}
	for i := range 3 {
		install(i + 1)
	}
	var first sync.WaitGroup // it waits for a second relay: cluster.expect
	first.Go(func() { start(1) })
	start(2)
	first.Wait()
	start(3)
	conf := stage.AdaptHAProxy(t, "/etc/ssl/freshet.pem", pem, "maxconn 100000", "maxconn 5000", "server relay1 127.0.0.1:8080", strings.TrimSpace(servers))
	stage.Serve(t, "127.0.0.1:443", "haproxy", "-db", "-f", conf)
	await := func(what string, done func() bool) {
		t.Helper()
		for deadline := time.Now().Add(patience); !done(); time.Sleep(50 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("not within %v: %s", patience, what)
			}
		}
	}

	const url = "https://127.0.0.1/events/scores"
	publisher := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}} //nolint:gosec // it is the test's own
	post := func(token, data string) string {
		request, _ := http.NewRequest(http.MethodPost, url, strings.NewReader(data))
		request.Header.Set("Authorization", "Bearer "+token)
		response, err := publisher.Do(request)
		if err != nil {
			return err.Error()
		}
		_, _ = io.Copy(io.Discard, response.Body)
		response.Body.Close()
		return response.Status
	}
	watching, stop := context.WithCancel(t.Context())
	defer stop()
	var wrong atomic.Int32
	audience := watch(watching, url, viewers, func(err error) {
		if wrong.Add(1) <= 10 {
			t.Error(err)
		}
	})
	await("all viewers are there", func() bool { return audience.here.Load() == viewers })

	var token atomic.Value
	token.Store("first")
	enough, published := make(chan struct{}), make(chan int64)
	go func() {
		tick := time.NewTicker(every)
		defer tick.Stop()
		for n := int64(1); ; n++ {
			if answer := post(token.Load().(string), fmt.Sprint(n)); answer != "201 Created" {
				t.Errorf("publish %d is answered with %s", n, answer)
			}
			select {
			case <-enough:
				published <- n
				return
			case <-tick.C:
			}
		}
	}()

	t.Log("restart one relay after another")
	m.here(book["A cluster"][0])

	t.Log("exchange the token")
	exchange := func(now string) {
		tokens = now
		for i := range 3 {
			// The relay rereads the file by itself, and must not find it half written.
			replace := "printf '" + tokens + "' >/etc/freshet/tokens.new\nmv /etc/freshet/tokens.new /etc/freshet/tokens\n"
			m.on(fmt.Sprint("relay", i+1), replace+book["Reloading"][0])
		}
	}
	exchange(`first\nsecond`)
	token.Store("second")
	exchange("second")
	if answer := post("first", "x"); answer != "401 Unauthorized" && answer != "403 Forbidden" {
		t.Errorf("the old token is answered with %s", answer)
	}

	t.Log("add a relay")
	install(4)
	start(4)
	await("the fourth relay has its share", func() bool {
		metrics := m.on("relay4", "curl -s http://127.0.0.1:8081/metrics")
		n, _ := strconv.ParseFloat(regexp.MustCompile(`(?m)^freshet_relay_subscribers (.*)$`).FindStringSubmatch(metrics)[1], 64)
		return n >= viewers/4*3/4 || wrong.Load() > 0
	})
	t.Log(m.on("relay1", "freshet top"))

	close(enough)
	last := <-published
	await("all viewers have the last event", func() bool {
		behind := 0
		for i := range audience.viewers {
			if audience.viewers[i].seen.Load() < last {
				behind++
			}
		}
		return behind <= int(wrong.Load())
	})
	stop()
	audience.all.Wait()
	var silence time.Duration
	streams := 0
	for i := range audience.viewers {
		v := &audience.viewers[i]
		silence, streams = max(silence, v.silence), streams+v.streams
	}
	t.Logf("%d events to %d viewers over %d streams; %d viewers had trouble; no viewer had a longer silence than %v", last, viewers, streams, wrong.Load(), silence.Round(time.Millisecond))
}

// makeArchive runs once, because tests that run in parallel read the same file.
var makeArchive = sync.OnceValues(exec.Command("make", "-C", filepath.Join("..", ".."), "archive").CombinedOutput)

// archivePath returns what "make archive" has made for runInside.
func archivePath(t *testing.T) string {
	t.Helper()
	return filepath.Join(filepath.Dir(stage.Program(t, "freshet")), "freshet.tar.gz")
}

// commands returns the handbook's shell commands, by the heading that they stand under.
func commands(t *testing.T) map[string][]string {
	t.Helper()
	blocks := map[string][]string{}
	for _, page := range []string{"deployment.md", "upgrading.md"} {
		for _, block := range stage.Blocks(t, "operations/"+page) {
			if block.IsCommand() {
				blocks[block.Heading] = append(blocks[block.Heading], block.Text)
			}
		}
	}
	for heading, least := range map[string]int{"With systemd": 2, "Reloading": 1, "A cluster": 1} {
		if len(blocks[heading]) < least {
			t.Fatalf("%q has %d blocks of commands, want %d", heading, len(blocks[heading]), least)
		}
	}
	return blocks
}

// Every block of commands in deployment.md is one that a test runs.
func TestDeploymentPageIsCovered(t *testing.T) {
	var got []string
	for _, block := range stage.Blocks(t, "operations/deployment.md") {
		if block.IsCommand() {
			got = append(got, block.Heading)
		}
	}
	want := []string{"With systemd", "With systemd", "Reloading", "In a container"} // TestImage runs the last
	if !slices.Equal(got, want) {
		t.Errorf("the page has commands under %q; the tests run %q", got, want)
	}
}
