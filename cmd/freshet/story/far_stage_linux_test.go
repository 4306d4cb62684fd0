package story

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"freshet/cmd/freshet/child"
	"freshet/cmd/freshet/internal/clusterflags"
	"freshet/cmd/freshet/internal/tools/world"
)

const farDelay = 140 * time.Millisecond // one way

// A farStage has two hubs in one region, and edges and a mirror in a distant one.
type farStage struct {
	*world.World
	t      testing.TB
	hubs   []farRelay
	edges  []farRelay
	mirror farRelay

	hasRandomText bool // in its quotes, instead of the fields that never change
}

type farRelay struct {
	name   string
	plain  string
	admin  string
	client *http.Client // in its region
}

// newFarStage starts the relays with these further settings, on a path that has only its delay.
func newFarStage(t testing.TB, edges int, settings ...string) *farStage {
	if testing.Short() {
		t.Skip("runs another program")
	}
	s := &farStage{World: world.New(t, world.Path{Delay: farDelay}), t: t}
	members := clusterflags.New(s.Near.Address + ":7000")
	member := func(region *world.Region, role string, i int) farRelay {
		name := fmt.Sprint(role, i+1)
		gossip, links := fmt.Sprint(region.Address, ":", 7000+10*i), fmt.Sprint(region.Address, ":", 7001+10*i)
		own := members.Settings(name, gossip, links, "cluster.role="+role, "cluster.region="+role+"s", "publish.tokens=publisher-of-this-world")
		return s.start(region, name, 8000+10*i, append(own, settings...))
	}
	for i := range 2 {
		s.hubs = append(s.hubs, member(s.Near, "hub", i))
	}
	for i := range edges {
		s.edges = append(s.edges, member(s.Far, "edge", i))
	}
	s.mirror = s.start(s.Far, "mirror", 8900, []string{"mirror.of=" + s.hubs[0].plain, "limits.address_share=1"})
	for _, r := range append(s.edges, s.hubs...) {
		s.await(r.name+" has all links", func() bool { return r.sum("freshet_cluster_links ") == float64(edges+1) })
		s.await(r.name+" sees all ready", func() bool { return r.sum(`freshet_cluster_members{state="ready"}`) == float64(edges+2) })
	}
	time.Sleep(3 * time.Second) // the hubs own their topics, and the links have measured their paths
	return s
}

func (s *farStage) start(region *world.Region, name string, port int, settings []string) farRelay {
	plain, admin := fmt.Sprint(region.Address, ":", port), fmt.Sprint("127.0.0.1:", port+1)
	flags := clusterflags.Set(settings, "-plain", plain, "-admin", admin, "-set", "drain=100ms")
	cmd, output := relayCommand(s.t, flags...), child.NewTranscript()
	cmd.Stderr = output
	var process *child.Process
	err := region.Do(func() (err error) {
		process, err = child.Start(cmd)
		return err
	})
	if err != nil {
		s.t.Fatalf("%s: %v\n%s", name, err, output)
	}
	s.t.Cleanup(func() { _ = process.Kill() })
	return farRelay{name, "http://" + plain, "http://" + admin, &http.Client{Transport: &http.Transport{DialContext: region.Dial}}}
}

func (s *farStage) await(what string, isDone func() bool) {
	s.t.Helper()
	for began := time.Now(); !isDone(); time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			s.t.Fatal("waited in vain until ", what)
		}
	}
}

// sum adds the samples of the metrics that begin so.
func (r farRelay) sum(prefix string) (sum float64) {
	res, err := r.client.Get(r.admin + "/metrics")
	if err != nil {
		return 0
	}
	defer res.Body.Close()
	for lines := bufio.NewScanner(res.Body); lines.Scan(); {
		if line := lines.Text(); strings.HasPrefix(line, prefix) {
			value, _ := strconv.ParseFloat(line[strings.LastIndexByte(line, ' ')+1:], 64)
			sum += value
		}
	}
	return sum
}

// quote publishes events of about 200 bytes, whose data begins with their time.
func (s *farStage) quote(ctx context.Context, topic string, events, keys int) {
	items := make([]map[string]string, events)
	for i := range items {
		key, price := fmt.Sprintf("K%04d", rand.N(keys)), 500*rand.Float64()
		rest := `"venue":"frankfurt","market":"match-winner","status":"open","currency":"EUR"`
		if s.hasRandomText {
			rest = `"ref":"` + randomText(len(rest)-len(`"ref":""`)) + `"`
		}
		items[i] = map[string]string{"topic": topic, "key": key, "data": fmt.Sprintf(
			`%d {"symbol":%q,"bid":%.2f,"ask":%.2f,"size":%d,"volume":%d,%s}`,
			time.Now().UnixMilli(), key, price, price+0.02, 100*rand.N(50), rand.N(10_000_000), rest)}
	}
	s.publish(ctx, items)
}

// notify publishes events of 2 KB without keys, which hardly compress.
func (s *farStage) notify(topic string, events int) {
	items := make([]map[string]string, events)
	for i := range items {
		items[i] = map[string]string{"topic": topic, "data": "notice " + randomText(2000)}
	}
	s.publish(s.t.Context(), items)
}

// randomText returns so many characters of Base64.
func randomText(length int) string {
	noise := make([]byte, length)
	for at := range noise {
		noise[at] = byte(rand.Uint32())
	}
	return base64.StdEncoding.EncodeToString(noise)[:length]
}

// listen starts a viewer that counts the new events of notify.
func (s *farStage) listen(r farRelay, topic string, events *atomic.Int64) {
	req, _ := http.NewRequestWithContext(s.t.Context(), http.MethodGet, r.plain+"/events/"+topic, nil)
	res, err := r.client.Do(req)
	if err != nil || res.StatusCode != http.StatusOK {
		s.t.Error(r.name, res, err)
		return
	}
	go func() {
		defer res.Body.Close()
		for lines := bufio.NewScanner(res.Body); lines.Scan(); {
			if strings.HasPrefix(lines.Text(), "data: notice ") {
				events.Add(1)
			}
		}
	}()
}

func (s *farStage) publish(ctx context.Context, items []map[string]string) {
	body, _ := json.Marshal(items)
	req, _ := http.NewRequestWithContext(ctx, http.MethodPost, s.hubs[0].plain+"/events", bytes.NewReader(body))
	req.Header.Set("Authorization", "Bearer publisher-of-this-world")
	req.Header.Set("Content-Type", "application/json")
	res, err := s.hubs[0].client.Do(req)
	if err == nil {
		text, _ := io.ReadAll(res.Body)
		res.Body.Close()
		if res.StatusCode/100 != 2 {
			err = fmt.Errorf("status %d: %s", res.StatusCode, text)
		}
	}
	if err != nil && ctx.Err() == nil {
		s.t.Error(err)
	}
}

// tick publishes so many events a second, until the test ends.
func (s *farStage) tick(topic string, rate int) {
	var ticker sync.WaitGroup
	s.t.Cleanup(ticker.Wait)
	ctx := s.t.Context()
	ticker.Go(func() {
		for began, sent := time.Now(), 0; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			if due := min(int(time.Since(began).Seconds()*float64(rate))-sent, 2000); due > 0 {
				s.quote(ctx, topic, due, 200)
				sent += due
			}
		}
	})
}

// A farViewer follows a topic's state, and judges its pulses as a client does.
type farViewer struct {
	name string

	mu       sync.Mutex
	first    time.Duration // until the first value; 0 = none has come
	newest   time.Time     // of the last value
	pulse    time.Time
	isBehind bool
	marks    int // pulses that named the topic as behind, after one that did not
	gaps     int
}

// follow starts a viewer at each far relay, and waits for their first values.
func (s *farStage) follow(topic string) (viewers []*farViewer) {
	for _, r := range append(s.edges[:len(s.edges):len(s.edges)], s.mirror) {
		viewers = append(viewers, s.followAt(r, topic))
	}
	return viewers
}

func (s *farStage) followAt(r farRelay, topic string) *farViewer {
	v, began := &farViewer{name: r.name}, time.Now()
	req, _ := http.NewRequestWithContext(s.t.Context(), http.MethodGet, r.plain+"/events/"+topic+"?from=state&pulse=true", nil)
	res, err := r.client.Do(req)
	if err != nil || res.StatusCode != http.StatusOK {
		s.t.Fatal(r.name, res, err)
	}
	go func() {
		defer res.Body.Close()
		for lines, kind := bufio.NewScanner(res.Body), ""; lines.Scan(); {
			kind = v.read(lines.Text(), kind, began)
		}
	}()
	s.await(r.name+" has a value", func() bool { age, _ := v.age(); return age < time.Hour })
	return v
}

// read takes a line of an event of that type, and returns the type for the next line.
func (v *farViewer) read(line, kind string, began time.Time) string {
	v.mu.Lock()
	defer v.mu.Unlock()
	field, value, _ := strings.Cut(line, ":")
	value = strings.TrimPrefix(value, " ")
	switch {
	case line == "":
		return ""
	case field == "event":
		return value
	case field == "":
		if millis, err := strconv.ParseInt(value, 36, 64); err == nil {
			v.pulse = time.UnixMilli(millis)
		}
	case field != "data":
	case kind == "freshet.gap":
		v.gaps++
	case kind == "freshet.pulse":
		var pulse struct {
			Time   int64
			Behind []string
		}
		_ = json.Unmarshal([]byte(value), &pulse)
		if pulse.Behind != nil && !v.isBehind && !v.pulse.IsZero() {
			v.marks++
		}
		v.pulse, v.isBehind = time.UnixMilli(pulse.Time), pulse.Behind != nil
	case kind == "":
		text, _, _ := strings.Cut(value, " ")
		millis, _ := strconv.ParseInt(text, 10, 64)
		if v.newest.IsZero() {
			v.first = time.Since(began)
		}
		v.newest = time.UnixMilli(millis)
	}
	return kind
}

// age returns how old the last value is, and whether the viewer shows a mark.
func (v *farViewer) age() (_ time.Duration, isMarked bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return time.Since(v.newest), v.isBehind || time.Since(v.pulse) > 5*time.Second
}

func (v *farViewer) counts() (marks, gaps int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.marks, v.gaps
}
