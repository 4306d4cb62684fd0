package main

import (
	"encoding/json"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cmd/freshet/internal/relayclock"
)

// An ageVector is a case of the file that the script, the apps' clients and the mirror are held to.
type ageVector struct {
	Name  string
	Wall  int64
	Steps []struct {
		Do                 string
		At, Time, Interval int64
		Age                [2]int64
		Checks             *bool
	}
}

func TestTailAgreesWithTheClientsOnPulseAges(t *testing.T) {
	text, err := os.ReadFile("../../relay/testdata/pulse_ages.json")
	if err != nil {
		t.Fatal(err)
	}
	var vectors struct{ Cases []ageVector }
	if err := json.Unmarshal(text, &vectors); err != nil || len(vectors.Cases) == 0 {
		t.Fatalf("%d cases: %v", len(vectors.Cases), err)
	}
	for _, vector := range vectors.Cases {
		t.Run(vector.Name, func(t *testing.T) { synctest.Test(t, vector.play) })
	}
}

func (v ageVector) play(t *testing.T) {
	w := &pulseWatch{say: func(string) {}}
	defer w.stop()
	for _, step := range v.Steps {
		time.Sleep(time.Until(time.UnixMilli(v.Wall + step.At)))
		data, _ := json.Marshal(pulseData{Time: step.Time, Interval: step.Interval})
		switch step.Do {
		case "request":
			w.request()
		case "open":
			w.open(data, nil)
		case "pulse":
			w.pulse(data)
			age := (time.Since(time.UnixMilli(step.Time)) - w.clock.Offset()).Milliseconds()
			if age < step.Age[0] || age > step.Age[1] {
				t.Errorf("at %d the age is %d, want %v", step.At, age, step.Age)
			}
			if checks := w.checkLate() != nil; step.Checks != nil && checks != *step.Checks {
				t.Errorf("at %d it wants a new connection: %v, want %v", step.At, checks, *step.Checks)
			}
		}
	}
}

func TestTailChecksASlowLinkEverMoreRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay = 8 * time.Second
		p := newPulsePuppet(t, 0)
		p.connect(p.data(0, ""), nil)
		for _, want := range []time.Duration{relayclock.LatePatience, 2 * relayclock.LatePatience, 4 * relayclock.LatePatience} {
			began := time.Now()
			p.pulse(p.data(delay, ""))
			for p.checkLate() == nil && time.Since(began) < time.Hour {
				time.Sleep(3 * time.Second)
				p.pulse(p.data(delay, ""))
			}
			if waited := time.Since(began); waited != want {
				t.Errorf("it waited for %v, want %v", waited, want)
			}
			p.request()
			time.Sleep(delay)
			p.open(p.data(delay, ""), nil)
		}
		p.want(t, "+5s behind: no recent pulse ")
	})
}
