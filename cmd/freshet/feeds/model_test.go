package feeds

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cluster/rest"
	"freshet/cmd/freshet/config"
	"freshet/origin/sse"
	"freshet/relay"
)

var modelSeeds = flag.Uint64("model.seeds", 1, "how many seeds TestModel plays for each kind of provider")

// abilities say how a modelProvider serves its quotes.
type abilities struct {
	name     string
	ids      bool // it replays after an id, or says that it cannot
	values   bool // a stream of JSON values
	polled   bool
	direct   bool // it is the origin.Transport, as a broker's client is
	template bool

	login     bool // its tokens expire
	expiresIn bool // it says when
	fetches   bool // a message only says where its quote is
}

const (
	modelEventTimeout = 10 * time.Second
	// staleFor is how long a value may be outdated without a mark: the event timeout, the delay of
	// freshet.source, and the polls' and the model's own steps.
	staleFor = modelEventTimeout + outageDelay + 3*time.Second
	// attemptsPerMinute is the rate that the manual states, and one for each fault of the relay.
	attemptsPerMinute = 15 + 2
)

// Every kind of provider suffers every fault, in random order, while the relay fails over and reloads.
// Throughout, each topic's state is the provider's or is marked, every loss has a gap, and the
// provider is not called too often.
func TestModel(t *testing.T) {
	for _, a := range []abilities{
		{name: "sse with ids", ids: true}, {name: "sse"}, {name: "json", values: true}, {name: "poll", polled: true},
		{name: "log", ids: true, direct: true}, {name: "socket", direct: true},
		{name: "template with ids", ids: true, template: true}, {name: "polled template", polled: true, template: true},
		{name: "poll with a login", polled: true, login: true},
		{name: "polled template with expires_in", polled: true, template: true, login: true, expiresIn: true},
		{name: "fetches with ids and expires_in", ids: true, fetches: true, login: true, expiresIn: true},
		{name: "fetches with a login", fetches: true, login: true},
	} {
		for seed := range *modelSeeds {
			t.Run(fmt.Sprint(a.name, " ", seed), func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) { newModel(t, a, seed).play() })
			})
		}
	}
}

type model struct {
	*stage
	provider *modelProvider
	random   *rand.Rand
	epoch    uint64
	reloads  int
	renames  int
	story    []string
}

func newModel(t *testing.T, a abilities, seed uint64) *model {
	m := &model{random: rand.New(rand.NewPCG(seed, uint64(len(a.name))))}
	m.provider = &modelProvider{abilities: a, random: rand.New(rand.NewPCG(seed, 1)), counts: map[string]int{}, current: new(modelConnection)}
	m.provider.step()
	m.stage = newStage(t, `feeds: []`, m.provider, relay.Config{})
	m.reload()
	if a.template {
		m.Listen("m/0", "")
	}
	return m
}

// reload changes a setting of the feed, and perhaps the name that its topics give it.
func (m *model) reload() {
	a := m.provider.abilities
	m.reloads++
	feed := fmt.Sprintf(`max_message: %dMiB, fail: {error: "*"}, event_timeout: %v`, m.reloads, modelEventTimeout)
	switch {
	case a.fetches:
		const program = `if $url then {topic: ["all%[1]d", "m/\(.t)"], key: .k, data: .} else .. | .quote? | numbers | {fetch: "?quote=\(.)"} end`
		feed += fmt.Sprintf(`, url: "http://o/", topic: all%[1]d, prefix: m/, transform: '`+program+`'`, m.renames)
	case a.template:
		feed += `, event_key: "{k}", template: "http://o/{name}", prefix: m/`
	default:
		feed += fmt.Sprintf(`, event_key: "{k}", url: "http://o/", topic: ["all%d", "m/{t}"]`, m.renames)
	}
	if a.login {
		feed += `, login: {url: "http://auth/"}, headers: {X-Token: "{login.t}"}`
	}
	if a.polled {
		feed += ", poll: 5s"
	}
	c, err := config.Load(config.Layers{File: writeConfig(m.t, "feeds: [{"+feed+"}]")})
	if err != nil {
		m.t.Fatal(err)
	}
	feeds, err := m.feeds.configure(c.Feeds)
	if err != nil {
		m.t.Fatal(err)
	}
	for source := range feeds.settings {
		if source.Client = (&http.Client{Transport: m.provider}); a.direct {
			source.Transport = m.provider
		}
	}
	if err := m.feeds.connect(feeds, m.feeds.configured.Load()); err != nil {
		m.t.Fatal(err)
	}
	m.feeds.use(feeds)
}

// failover ends the pull, and starts another after a while, which knows only what the logs say.
func (m *model) failover() {
	log := "m/0"
	if !m.provider.template {
		log = fmt.Sprint(feedLog, "all", m.renames)
	}
	m.feeds.ownershipChanged(log, false, 0)
	m.run(time.Second)
	m.epoch++
	m.feeds.ownershipChanged(log, true, 1<<62+m.epoch)
}

func (m *model) play() {
	m.run(10 * time.Second)
	faults := append(m.provider.faults(), "none")
	m.random.Shuffle(len(faults), func(i, k int) { faults[i], faults[k] = faults[k], faults[i] })
	for _, fault := range faults {
		m.note(fault)
		if fault != "none" {
			m.provider.suffer(fault)
		}
		m.run(time.Duration(30+m.random.IntN(20)) * time.Second)
		switch relayFault := []string{"failover", "reload"}[m.random.IntN(2)]; {
		case fault == "none" && !m.provider.template:
			m.note("rename")
			m.renames++
			m.feeds.use(new(configured)) // as in a cluster, the new feed begins a little later
			m.run(2 * time.Second)
			m.reload()
		case relayFault == "failover":
			m.note(relayFault)
			m.failover()
		default:
			m.note(relayFault)
			m.reload()
		}
		m.run(70 * time.Second)
	}
	m.checkLogs()
	m.checkAttempts()
	m.checkLogins()
	if err := rest.Watch(time.Minute, m.counts); err != nil { // the provider has no more news
		m.t.Error(err)
	}
	if m.t.Failed() {
		m.t.Log(strings.Join(m.story, ", "))
	}
}

func (m *model) note(what string) { m.story = append(m.story, time.Now().Format("04:05 ")+what) }

// run lets the provider work, and checks the states of its newest topics.
func (m *model) run(d time.Duration) {
	for i := range d / modelStep {
		time.Sleep(modelStep)
		if m.provider.step(); i%10 == 9 && !m.t.Failed() {
			m.checkStates()
		}
	}
}

type modelPage struct {
	Events  []struct{ Data string }
	Partial bool
	Source  *struct{ Status string }
}

func (m *model) state(topic string) (page modelPage) {
	response, err := m.client.Get("http://relay.test/events/m/" + topic + "?format=json&from=state")
	if err != nil {
		m.t.Fatal(err)
	}
	defer response.Body.Close()
	if err := json.NewDecoder(response.Body).Decode(&page); err != nil || response.StatusCode != http.StatusOK {
		m.t.Fatalf("page of %s: %s, %v", topic, response.Status, err)
	}
	return page
}

func (m *model) checkStates() {
	m.provider.mu.Lock()
	due := m.provider.state(time.Now().Add(-staleFor))
	m.provider.mu.Unlock()
	pages := map[string]modelPage{}
	for _, want := range due {
		if time.Since(want.at) > 2*staleFor {
			continue
		}
		if _, read := pages[want.Topic]; !read {
			pages[want.Topic] = m.state(want.Topic)
		}
		page := pages[want.Topic]
		for _, e := range page.Events {
			var got quote
			if json.Unmarshal([]byte(e.Data), &got) == nil && got.Key == want.Key && got.N < want.N && !page.Partial && page.Source == nil {
				m.t.Errorf("outdated without a mark: at %s, %s/%s is %d, not %d", time.Now().Format("04:05"), got.Topic, got.Key, got.N, want.N)
			}
		}
	}
}

func (m *model) checkLogs() {
	time.Sleep(6 * time.Second) // for the last quotes
	m.provider.mu.Lock()
	log, state := slices.Clone(m.provider.log), m.provider.state(time.Now())
	m.provider.mu.Unlock()
	byTopic := map[string][]quote{}
	for _, q := range log {
		byTopic[q.Topic] = append(byTopic[q.Topic], q)
	}
	events := 0
	for topic, quotes := range byTopic {
		last, gap, values := 0, false, map[string]int{}
		l := m.Listen("m/"+topic+"?from=oldest", "")
		synctest.Wait()
		l.Leave()
		for _, e := range l.events {
			var q quote
			if gap = gap || e.Type == sse.TypeGap; e.Control() || json.Unmarshal(e.Data, &q) != nil {
				continue
			}
			// Of a topic that begins in a loss, only the backlog can tell.
			begins := last == 0 && (!quotes[q.N-1].backlog || quotes[0].at.Equal(log[0].at))
			switch {
			case len(q.Key) > 256:
				m.t.Errorf("a key of %d bytes was published", len(q.Key))
			case m.provider.polled:
			case q.N <= last:
				m.t.Errorf("repeated: %s has %d after %d", topic, q.N, last)
			case q.N > last+1 && !gap && !begins:
				m.t.Errorf("loss without a gap: %s has %d after %d, at %s", topic, q.N, last, quotes[q.N-1].at.Format("04:05"))
			}
			last, gap, values[q.Key], events = q.N, false, q.N, events+1
		}
		if !m.provider.polled && last > 0 && last < len(quotes) && !gap {
			m.t.Errorf("loss without a gap: %s ends with %d of %d", topic, last, len(quotes))
		}
		for _, want := range state {
			if m.provider.polled && want.Topic == topic && values[want.Key] != want.N {
				m.t.Errorf("polled %s/%s is %d, not %d", topic, want.Key, values[want.Key], want.N)
			}
		}
	}
	if events < len(log)/5 {
		m.t.Errorf("only %d of %d quotes arrived", events, len(log))
	}
}

func (m *model) checkAttempts() {
	m.provider.mu.Lock()
	defer m.provider.mu.Unlock()
	if rude := m.provider.rude; len(rude) > 0 {
		m.t.Errorf("Retry-After ignored %d times, first %s", len(rude), rude[0])
	}
	for i, at := range m.provider.attempts {
		if i >= attemptsPerMinute && at.Sub(m.provider.attempts[i-attemptsPerMinute]) < time.Minute {
			m.t.Errorf("too many attempts: more than %d in the minute before %s", attemptsPerMinute, at.Format("04:05"))
			break
		}
	}
}
