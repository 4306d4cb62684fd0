//go:build linux

package bench

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"freshet/cmd/freshet/admin"
	"freshet/cmd/freshet/child"
	"freshet/cmd/freshet/config"
	"freshet/origin"
	"freshet/origin/sse"
)

// A Cluster runs three relays that are a cluster. It measures how long a subscriber of one relay waits for the next event
// after another relay was killed or paused, and how long publishers wait for an acknowledgement.
type Cluster struct {
	Rounds int       // how often to cause each kind of failure; 0 = 20
	Posts  int       // how many publish requests to time at each relay; 0 = 3,000
	Out    io.Writer // the table
	Log    io.Writer // progress, and the logs of the relays
}

// A clusterRelay can be started again after it was killed.
type clusterRelay struct {
	flags []string
	log   io.Writer
	*child.Process
}

func (r *clusterRelay) start(ctx context.Context) (err error) {
	cmd := child.Relay(ctx, r.flags...)
	cmd.Stderr = r.log
	r.Process, err = child.Start(cmd)
	return err
}

// roles says which relay is the topic's owner, which its standby, and which neither.
type roles struct{ owner, standby, third *clusterRelay }

const clusterTopic = "bench"

// Run prints the table. It returns an error if a measurement has failed, but not if freshet has missed an aim.
func (c Cluster) Run(ctx context.Context) error {
	c.Rounds, c.Posts = cmp.Or(c.Rounds, 20), cmp.Or(c.Posts, 3000)
	table := tabwriter.NewWriter(c.Out, 0, 0, 2, ' ', 0)
	defer table.Flush()
	fmt.Fprintln(table, "cluster of three relays on loopback\tmeasured\ttarget\t")
	gossip, err := child.FreeAddresses(3)
	if err != nil {
		return err
	}
	var key [32]byte
	rand.Read(key[:])
	var relays []*clusterRelay
	for i, address := range gossip {
		r := c.newRelay("cluster.name="+fmt.Sprint("r", i+1), "cluster.gossip="+address, "cluster.links=127.0.0.1:0",
			"cluster.join="+strings.Join(gossip, ","), "cluster.key="+config.FormatKey(key))
		if err := r.start(ctx); err != nil {
			return err
		}
		defer func() { _ = r.Kill() }() // the latest process; it may have ended
		relays = append(relays, r)
	}
	if err := post(relays[0]); err != nil { // so that the topic has an owner
		return err
	}
	for _, f := range []struct {
		name          string
		kill, standby bool // kill the relay or pause it; the standby or the owner
	}{{name: "kill -9 of the owner", kill: true}, {name: "pause of the owner"}, {name: "pause of the standby", standby: true}} {
		var silences []time.Duration
		for i := range c.Rounds {
			fmt.Fprintf(c.Log, "%s, %d of %d\n", f.name, i+1, c.Rounds)
			now, err := settle(ctx, relays)
			if err != nil {
				return fmt.Errorf("%s: %w", f.name, err)
			}
			victim := now.owner
			if f.standby {
				victim = now.standby
			}
			fail, repair := victim.Pause, victim.Resume
			if f.kill {
				fail, repair = victim.Kill, func() error { return victim.start(ctx) }
			}
			silence, err := silence(ctx, now.third, fail)
			if err := cmp.Or(err, repair()); err != nil {
				return fmt.Errorf("%s: %w", f.name, err)
			}
			silences = append(silences, silence)
		}
		const limit = 3 * time.Second
		slices.Sort(silences)
		median, worst := silences[len(silences)/2], silences[len(silences)-1]
		fmt.Fprintf(table, "next event after a %s\tmedian %v, worst %v of %d\t<= %v\t%s\n", f.name,
			median.Round(100*time.Microsecond), worst.Round(100*time.Microsecond), len(silences), limit, mark(worst <= limit))
	}
	return c.acknowledgements(ctx, relays, table)
}

// newRelay returns a relay with these settings, KEY=VALUE.
func (c Cluster) newRelay(settings ...string) *clusterRelay {
	flags := []string{"-dev", "-plain", "127.0.0.1:0", "-admin", "127.0.0.1:0", "-set", "log.level=error", "-set", "limits.address_share=1"}
	for _, setting := range settings {
		flags = append(flags, "-set", setting)
	}
	return &clusterRelay{flags: flags, log: c.Log}
}

// silence subscribes at a relay and calls fail. It returns how long it then takes to publish an event and to receive
// it.
func silence(ctx context.Context, at *clusterRelay, fail func() error) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, at.URL("plain")+"/events/"+clusterTopic, nil)
	if err != nil {
		return 0, err
	}
	request.Header.Set("Accept", "text/event-stream")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	events := sse.NewReader(response.Body)
	publisher := &origin.Publisher{Relays: []string{at.URL("plain")}, Retry: 5 * time.Millisecond, MaxRetry: 10 * time.Millisecond}
	var began time.Time
	for i := range 50 { // the last one after the failure
		if i == 49 {
			if err := fail(); err != nil {
				return 0, err
			}
			began = time.Now()
		}
		id, err := publisher.Publish(ctx, clusterTopic, origin.Event{Data: []byte("x")})
		if err != nil {
			return 0, err
		}
		for e := (sse.Event{}); e.ID != id; {
			if err := events.Read(&e); err != nil {
				return 0, err
			}
		}
	}
	return time.Since(began), nil
}

// settle waits until all relays are linked, and have had the same roles for some time. In that time, a relay that came
// back gets its topics.
func settle(ctx context.Context, relays []*clusterRelay) (roles, error) {
	const rest, timeout = 3 * time.Second, 40 * time.Second
	var last roles
	began, since := time.Now(), time.Now()
	for {
		now, err := rolesOf(ctx, relays)
		switch {
		case err != nil || now != last:
			last, since = now, time.Now()
		case time.Since(since) > rest:
			return now, nil
		}
		if time.Since(began) > timeout {
			return roles{}, fmt.Errorf("the relays have not settled within %v: %w", timeout, err)
		}
		select {
		case <-ctx.Done():
			return roles{}, ctx.Err()
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// rolesOf asks the relays for their roles. It returns an error if these are not clear.
func rolesOf(ctx context.Context, relays []*clusterRelay) (now roles, err error) {
	for _, r := range relays {
		var view struct {
			Members []struct {
				State string
				Link  *struct{}
			}
		}
		if err := admin.Get(ctx, r.URL("admin"), "/cluster", &view); err != nil {
			return now, err
		}
		linked := 0
		for _, m := range view.Members {
			if m.State == "ready" && m.Link != nil {
				linked++
			}
		}
		if linked != len(relays)-1 {
			return now, fmt.Errorf("a relay is linked to %d others", linked)
		}
		var topic struct{ Role string }
		if err := admin.Get(ctx, r.URL("admin"), "/cluster/topics/"+clusterTopic, &topic); err != nil {
			return now, err
		}
		switch topic.Role {
		case "owner":
			now.owner = r
		case "standby":
			now.standby = r
		default:
			now.third = r
		}
	}
	if now.owner == nil || now.standby == nil || now.third == nil {
		return now, errors.New("the topic lacks an owner or a standby")
	}
	return now, nil
}

// acknowledgements times publish requests, one after the other: to a relay alone, and to relays of the cluster.
func (c Cluster) acknowledgements(ctx context.Context, relays []*clusterRelay, table io.Writer) error {
	now, err := settle(ctx, relays)
	if err != nil {
		return err
	}
	alone := c.newRelay()
	if err := alone.start(ctx); err != nil {
		return err
	}
	defer alone.Kill()
	rows := []struct {
		name  string
		relay *clusterRelay
		took  []time.Duration
	}{{name: "by a relay that is alone", relay: alone}, {name: "by an owner with a standby", relay: now.owner}, {name: "by a relay that is neither", relay: now.third}}
	for i := range c.Posts * len(rows) {
		r := &rows[i/100%len(rows)] // in turns, so that other work of the machine affects all of them equally
		began := time.Now()
		if err := post(r.relay); err != nil {
			return fmt.Errorf("publish: %s: %w", r.name, err)
		}
		r.took = append(r.took, time.Since(began))
	}
	for _, r := range rows {
		slices.Sort(r.took)
		median, p99 := r.took[len(r.took)/2], r.took[len(r.took)*99/100]
		fmt.Fprintf(table, "publish acknowledged %s\tmedian %v = %.1fx that alone, p99 %v of %d\t\t\n",
			r.name, median.Round(time.Microsecond), float64(median)/float64(rows[0].took[len(rows[0].took)/2]), p99.Round(time.Microsecond), len(r.took))
	}
	return nil
}

// post publishes an event of 200 bytes.
func post(to *clusterRelay) error {
	answer, err := http.Post(to.URL("plain")+"/events/"+clusterTopic, "text/plain", strings.NewReader(strings.Repeat("x", 200)))
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode != http.StatusCreated {
		err = fmt.Errorf("%s: %s", answer.Status, text)
	}
	return err
}
