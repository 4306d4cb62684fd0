package story

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"freshet/cmd/freshet/child"
	"freshet/cmd/freshet/internal/tools/testcert"
	"freshet/cmd/freshet/internal/tools/world"
	"freshet/origin/sse"
)

// Events published in one region reach viewers in the two others after one way, whichever hub takes them, and go on after a region was cut off.
// The relays have the files of deploy/regions. Host n of region r is 10.78.r.n.
func TestThreeRegions(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	const between = 80 * time.Millisecond // two regions, one way
	w := world.NewRegions(t, world.Path{Delay: between},
		[]string{"10.78.1.1", "10.78.1.2", "10.78.1.3"}, []string{"10.78.2.1"}, []string{"10.78.3.1"})
	client := func(region int) *http.Client {
		return &http.Client{Transport: &http.Transport{
			DialContext: w.Regions[region-1].Dial, ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		}}
	}
	key, err := exec.Command(relayCommand(t).Path, "key").Output()
	if err != nil {
		t.Fatal(err)
	}
	pem := testcert.WriteFile(t, testcert.New(testcert.Options{Host: "events.example.com"}).PEM())
	const acme = "acme:\n    domains: [events.example.com]\n    dir: /var/lib/freshet/acme"
	start := func(region, host int, file string) {
		t.Helper()
		address := fmt.Sprintf("10.78.%d.%d", region, host)
		conf := adaptFile(t, sourceRoot+"/deploy/regions/"+file,
			"hub1.example.com", "10.78.1.1", "hub2.example.com", "10.78.1.2", "hub3.example.com", "10.78.1.3",
			`":443"`, address+":443", acme, "cert: "+pem+"\n  key: "+pem)
		if file == "hub.yaml" {
			conf = adaptFile(t, conf, "/var/lib/freshet", t.TempDir())
		}
		cmd := relayCommand(t, "-config", conf,
			"-admin", address+":8081", "-set", "cluster.gossip="+address+":7946", "-set", "cluster.name="+strings.ReplaceAll(address, ".", "-"))
		cmd.Env = append(os.Environ(), "PUBLIC_ADDRESS="+address, fmt.Sprint("REGION=region-", region), "FRESHET_CLUSTER_KEY="+strings.TrimSpace(string(key)),
			"FRESHET_PUBLISH_TOKENS=secret", "FRESHET_ACCESS_SECRET="+strings.Repeat("s", 32))
		err := w.Regions[region-1].Do(func() error {
			relay, err := child.Start(cmd)
			if err == nil {
				t.Cleanup(func() { _ = relay.Kill() })
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	start(2, 1, "edge.yaml") // first, because a hub waits for another relay
	start(1, 1, "hub.yaml")
	start(1, 2, "hub.yaml")
	start(1, 3, "hub.yaml")
	start(3, 1, "edge.yaml")

	type arrival struct {
		data string
		at   time.Time
	}
	watch := func(region int) <-chan arrival {
		t.Helper()
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, fmt.Sprintf("https://10.78.%d.1/events/scores", region), nil)
		response, err := client(region).Do(request)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { response.Body.Close() })
		events := sse.NewReader(response.Body)
		var e sse.Event
		if err := events.Read(&e); err != nil || e.Type != sse.TypeOpen {
			t.Fatalf("region %d: the stream begins with %v, %v", region, e, err)
		}
		arrivals := make(chan arrival, 10_000)
		go func() {
			defer close(arrivals)
			for events.Read(&e) == nil {
				arrivals <- arrival{e.Type + string(e.Data), time.Now()}
			}
		}()
		return arrivals
	}
	viewers := map[int]<-chan arrival{2: watch(2), 3: watch(3)}
	publisher := client(1)
	published := 0
	publish := func() (sent time.Time) {
		t.Helper()
		published++
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, fmt.Sprintf("https://10.78.1.%d/events/scores", 1+published%3), strings.NewReader(fmt.Sprint(published)))
		request.Header.Set("Authorization", "Bearer secret")
		sent = time.Now()
		response, err := publisher.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != http.StatusCreated {
			t.Fatalf("publish: %s", response.Status)
		}
		return sent
	}
	next := func(region int) arrival {
		t.Helper()
		select {
		case a := <-viewers[region]:
			if a.data != fmt.Sprint(published) {
				t.Fatalf("the viewer in region %d got %q, want %d", region, a.data, published)
			}
			return a
		case <-time.After(patience):
			t.Fatalf("the viewer in region %d does not get %d", region, published)
			return arrival{}
		}
	}

	took := map[int][]time.Duration{}
	for range 100 {
		sent := publish()
		for region := range viewers {
			took[region] = append(took[region], next(region).at.Sub(sent))
		}
	}
	for region, delays := range took {
		slices.Sort(delays)
		t.Logf("region %d: %v one way; events took %v at least, %v in the middle, %v at most", region, between, delays[0], delays[50], delays[99])
		// Two ways would be 160 ms. A busy machine delays many events, but not all.
		if delays[0] < between || delays[10] > between*3/2 {
			t.Errorf("region %d: an event takes more than one way", region)
		}
	}

	// Region 2 is cut off for a while. Its viewers get what they missed.
	w.Regions[1].CutOff(true)
	first := published + 1
	for range 20 {
		publish()
		next(3)
	}
	select {
	case a := <-viewers[2]:
		t.Errorf("%q came through a cut", a.data)
	default:
	}
	w.Regions[1].CutOff(false)
	last := published
	for published = first; published <= last; published++ {
		next(2)
	}
}

// adaptFile returns the path of a copy in which each old text, which must be there, is replaced by the next.
func adaptFile(t *testing.T, file string, oldnew ...string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for pair := range slices.Chunk(oldnew, 2) {
		if !bytes.Contains(text, []byte(pair[0])) {
			t.Fatalf("%s has no %q", file, pair[0])
		}
		text = bytes.ReplaceAll(text, []byte(pair[0]), []byte(pair[1]))
	}
	path := filepath.Join(t.TempDir(), filepath.Base(file))
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
