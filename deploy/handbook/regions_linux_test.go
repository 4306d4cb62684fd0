package handbook

import (
	"context"
	"errors"
	"os"
	"reflect"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"freshet/deploy/internal/stage"
)

// TestRegionsAndBigEvent does what docs/operations/regions.md says on the hosts of the second day, rotates
// the cluster key as that page does, and follows docs/guides/big-event.md with a smaller crowd. Then it cuts
// the edges off, which top and an alert must name.
func TestRegionsAndBigEvent(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	for _, program := range []string{"curl", "iptables", "prometheus", "promtool"} {
		stage.Program(t, program)
	}
	if !runInside(t) {
		return
	}
	records["events.example.com."] = [][4]byte{{10, 99, 1, 2}, {10, 99, 2, 2}, {10, 99, 4, 2}, {10, 99, 5, 2}, {10, 99, 6, 2}}
	s := newSite(t, 6)
	follow := s.operator.follow
	s.followFirstDay()
	s.keepScoring()
	secondDay := readPage(t, "second-day.md")
	for _, host := range s.names {
		s.on(host, firewall(t, "second-day.md"))
	}
	s.here("mkdir -p /etc/prometheus")
	follow(secondDay.take("Roll out a change", 1)...)
	monitor := secondDay.take("Monitor", 3)
	follow(monitor[:2]...)
	follow(secondDay.take("Add a relay", 2)...)
	follow(secondDay.take("Remove a relay", 2)...)

	regions := readPage(t, "operations/regions.md")
	regions.take("Regions, hubs and edges", 1) // the picture
	follow(regions.take("Name the hubs", 1)...)
	edges := regions.take("Add the edges", 2)
	follow(edges...)
	regions.wantAllTaken()
	s.awaitCertificate("relay1", "relay5", "relay6")
	s.wantAllKeysAt("relay6")
	follow(secondDay.take("Rotate the cluster key", 1)...)
	follow(edges[1])
	s.operator.expect("$ ssh relay5 freshet cluster | grep -c differ\n0\n")

	event := readPage(t, "guides/big-event.md")
	follow(event.take("Prepare the hosts", 1)...)
	smaller := strings.NewReplacer("10000", "200", "-ramp 1m", "-ramp 2s", "sleep 90", "sleep 5", "sleep 30", "sleep 5")
	for _, block := range event.take("Rehearse", 3) {
		block.Text = smaller.Replace(block.Text)
		follow(block)
	}
	t.Log(s.operator.run("cat report"))
	follow(event.take("Watch", 1)...)
	event.take("On one machine", 1) // the test of three-relays.md runs it
	event.wantAllTaken()

	t.Log("the edges are cut off")
	alerts := startPager(t, monitor[2].Text)
	alerts.awaitTargets(5)
	for _, edge := range []string{"relay5", "relay6"} {
		s.on(edge, "iptables -I INPUT -s 10.99.1.2,10.99.2.2,10.99.4.2 -j DROP")
	}
	s.operator.expect("$ ssh relay1 freshet top | grep ^virginia\nvirginia 0 of 2 - - - unreachable\n")
	alerts.await(`count(ALERTS{alertname="FreshetMajorityLost", region="virginia"}) == 2 unless on () ALERTS{alertname="FreshetMajorityLost", region!="virginia"}`)
}

// keepScoring gives the origin events until the test ends.
func (s *site) keepScoring() {
	go func(ctx context.Context) {
		for pause(ctx, every) {
			s.origin.score()
		}
	}(s.t.Context())
}

// wantAllKeysAt publishes more keys than a relay keeps by default, and reads them at a host.
func (s *site) wantAllKeysAt(host string) {
	s.operator.run(`seq 3000 | sed 's/.*/key: &\ndata: 0:0\n/' |
		curl -fsS -H "Authorization: Bearer $token" -H 'Content-Type: text/event-stream' --data-binary @- $url/events/board`)
	s.operator.expect(`$ curl -s --connect-to ::` + host + `: "$url/events/board?from=state&format=json&limit=10000" | grep -o '"key"\|"partial"' | uniq -c
3000 "key"
`)
}

// The shipped files have the settings of three-relays.md that all relays must share, and its health check.
func TestRegionFilesAgree(t *testing.T) {
	block := readPage(t, "three-relays.md").take("Configure", 1)[0]
	var access []any
	for _, name := range []string{"hub.yaml", "edge.yaml"} {
		text, err := os.ReadFile("../regions/" + name)
		var shipped, printed map[string]any
		if err := errors.Join(err, yaml.Unmarshal(text, &shipped), yaml.Unmarshal([]byte(block.Text), &printed)); err != nil {
			t.Fatal(err)
		}
		access = append(access, shipped["access"])
		for _, section := range []string{"listen", "tls", "topics"} {
			if !reflect.DeepEqual(shipped[section], printed[section]) {
				t.Errorf("%s has the %s %v, and the page %v", name, section, shipped[section], printed[section])
			}
		}
	}
	if access[0] == nil || !reflect.DeepEqual(access[0], access[1]) {
		t.Errorf("want one access section in both files, got %v", access)
	}
}
