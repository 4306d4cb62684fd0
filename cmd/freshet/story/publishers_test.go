package story

import (
	"context"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"freshet/origin"
)

const (
	problemMedia = "application/problem+json"
	notARelay    = "is not a freshet relay's"
)

// publisherSituations holds for every publisher. The input stays open until wantExit, so whatever a
// publisher has said by then, it has said without a flush.
var publisherSituations = map[string]func(*publishingService){
	"outage": func(s *publishingService) {
		s.respond(503, problemMedia, `{"detail":"no room for `+serviceToken+`\u001b[2J"}`)
		s.send()
		s.wantSaid("not getting through.*no room")
		s.standIn.Store(nil)
		s.wantSaid("getting through again")
		s.wantExit(0)
		s.wantArrived()
	},
	"no response": func(s *publishingService) {
		s.standIn.Store(new(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-s.t.Context().Done() })))
		s.send()
		s.wantSaid("not getting through.*time")
	},
	"silent connection over TLS": silentConnectionOverTLS,
	"unknown CA": func(s *publishingService) {
		server := httptest.NewUnstartedServer(http.NotFoundHandler())
		server.Config.ErrorLog = log.New(io.Discard, "", 0)
		server.StartTLS()
		s.t.Cleanup(server.Close)
		s.urls = []string{server.URL}
		s.send()
		s.wantSaid("not getting through.*certificate")
	},
	"failover": func(s *publishingService) {
		s.respond(502, "text/plain", "")
		s.urls = append(s.urls, s.relay)
		s.send()
		s.wantQuietSuccess()
	},
	"white space around the token": func(s *publishingService) {
		s.env = append(s.env, "FRESHET_TOKEN=\n "+serviceToken+"\r\n")
		s.send()
		s.wantQuietSuccess()
	},
	"line break within the token": func(s *publishingService) {
		s.env = append(s.env, "FRESHET_TOKEN="+serviceToken+"\nmore")
		s.send()
		s.wantSaid("invalid.*header")
	},
	"wrong token": func(s *publishingService) {
		s.urls = []string{s.relay}
		s.env = append(s.env, "FRESHET_TOKEN=not-"+serviceToken)
		s.send()
		s.wantSaid("publish.*: .* token")
		s.wantExit(1)
	},
	"refused event": func(s *publishingService) {
		ctx, cancel := context.WithTimeout(s.t.Context(), patience)
		defer cancel()
		s.urls = []string{s.relay}
		other := &origin.Publisher{Relays: s.urls, Token: serviceToken, Client: clientFor(s.t)}
		if err := other.End(ctx, s.topic); err != nil {
			s.t.Fatal(err)
		}
		s.send()
		s.wantSaid("ended")
		s.wantExit(1)
	},
	"404 of a proxy":   restartWith404("text/plain", "no route"),
	"404 of a gateway": restartWith404(problemMedia, `{"type":"about:blank","title":"Not Found","status":404,"detail":"no route"}`),
	"404 of the relay": func(s *publishingService) {
		s.publishUntilConfirmed()
		s.respond(404, problemMedia, `{"title":"Not Found","status":404,"detail":"nothing here"}`)
		s.send()
		s.wantSaid("nothing here")
		s.wantNoRetry()
	},
	"404 from the start": func(s *publishingService) {
		s.respond(404, "text/plain", "")
		s.send()
		s.wantSaid(`404\b`)
		s.wantNoRetry()
	},
	"JSON of another server": func(s *publishingService) {
		s.respond(200, "application/json", `{"ok":true,"id":"7"}`)
		s.send()
		s.wantSaid(notARelay)
	},
	"HTML of another server": func(s *publishingService) {
		s.respond(200, "text/html", "<p>")
		s.send()
		s.wantSaid(notARelay)
	},
	"mock of the relay": func(s *publishingService) {
		s.respond(200, "application/json", `{"id":"1","count":9,"results":[]}`)
		s.send()
		s.wantSaid(notARelay)
		if s.isCommand() || s.isStream() {
			return // these accept no such response
		}
		s.send()
		s.wantExit(0)
		if strings.Count(s.output.String(), notARelay) != 1 {
			s.t.Errorf("want one warning, got %s", s.output)
		}
	},
	"URL wrongly ends in events": func(s *publishingService) {
		s.urls = []string{s.relay + "/events/"}
		s.send()
		s.wantSaid("URL ends in /events")
	},
	"URL rightly ends in events": func(s *publishingService) {
		s.urls[0] += relayMount
		s.send()
		s.wantQuietSuccess()
	},
	"invalid topics": func(s *publishingService) {
		s.send()
		if s.isStream() { // it has only one topic
			s.wantQuietSuccess()
			return
		}
		for _, topic := range []string{"a b", "", "a//b", "a/..", "/a", "a\n", "a#7", "€", "freshet/a", strings.Repeat("ü", 129)} {
			s.sendTo(topic, "x")
			if !s.isCommand() { // it stops at malformed input
				s.send()
			}
		}
		s.wantSaid(`topic has the \w+ . .`)
		s.wantExit(1)
		s.wantArrived()
		if n := s.refused.Load(); n > 0 {
			s.t.Errorf("they cost %d requests", n)
		}
	},
	"unusual topics": func(s *publishingService) {
		s.send()
		if !s.isStream() {
			for _, topic := range []string{"._~-:@=!^&+$|", "e\u0301/東京/٣", "freshet", "a/...", strings.Repeat("ü", 128)} {
				s.sendTo(topic, "x")
			}
		}
		s.wantQuietSuccess()
	},
}

func restartWith404(media, body string) func(*publishingService) {
	return func(s *publishingService) {
		s.publishUntilConfirmed()
		s.respond(404, media, body)
		s.send()
		eventually(s.t, "the 404 is retried", func() (string, bool) { return s.output.String(), s.answered.Load() >= 3 })
		s.standIn.Store(nil)
		s.wantQuietSuccess()
	}
}

// publishUntilConfirmed returns when the publisher has had a response, or is sure to get one.
func (s *publishingService) publishUntilConfirmed() {
	s.send()
	s.wantArrived()
	if s.isStream() {
		if err := s.acks.Await(`.`, patience); err != nil {
			s.t.Fatal(err)
		}
	}
}

func (s *publishingService) wantNoRetry() {
	s.wantExit(1)
	if n := s.answered.Load(); n != 1 {
		s.t.Errorf("%d requests, want 1", n)
	}
}

var scriptPublishers = []publisherKind{
	{"node", []string{"node", "testdata/publisher/service.mjs"}},
	{"python", []string{"python3", "testdata/publisher/service.py"}},
}

func startGuardedRelay(t *testing.T) string {
	return startProgram(t, "-plain", "127.0.0.1:0", "-admin", "off", "-set", "drain=100ms", "-set", "publish.tokens="+serviceToken).URL("plain")
}

func TestPublishersAgree(t *testing.T) {
	t.Parallel()
	relay := startGuardedRelay(t)
	freshet, service := relayCommand(t).Path, filepath.Join(t.TempDir(), "service")
	if out, err := publisherCommand(t, "go", "build", "-o", service, "testdata/publisher/service.go").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	kinds := append([]publisherKind{
		{"go", []string{service, "Publish"}},
		{"go-batch", []string{service, "Batcher"}},
		{"go-stream", []string{service, "Stream"}},
		{"command-batch", []string{freshet, "publish", "-batch"}},
		{"command-stream", []string{freshet, "publish"}},
	}, scriptPublishers...)

	// Many only wait for a warning, so -parallel does not limit them. They start one by one, to spare other tests.
	var all sync.WaitGroup
	for name, situation := range publisherSituations {
		for _, kind := range kinds {
			all.Go(func() {
				t.Run(name+"/"+kind.name, func(t *testing.T) { situation(newPublishingService(t, kind, relay)) })
			})
			time.Sleep(75 * time.Millisecond)
		}
	}
	all.Wait()
}

// With a fast clock, endless retries still end for a 404, after at most one warning a minute. Package origin tests
// the same for Go, in virtual time.
func TestPublishersLimitRetriesOf404(t *testing.T) {
	t.Parallel()
	relay := startGuardedRelay(t)
	for _, kind := range scriptPublishers {
		t.Run(kind.name, func(t *testing.T) {
			s := newPublishingService(t, kind, relay)
			s.env = append(s.env, "CLOCK_SPEED=60")
			s.publishUntilConfirmed()
			s.respond(404, "text/plain", "")
			began := time.Now()
			s.send()
			s.wantExit(1)
			minutes := time.Since(began).Seconds()
			warnings := strings.Count(s.output.String(), "not getting through") - strings.Count(s.output.String(), "no answer")
			if minutes < 1.5 || warnings > 1+int(minutes) {
				t.Errorf("%d warnings, and it gave up after %.1f minutes\n%s", warnings, minutes, s.output)
			}
		})
	}
}

func TestPublishCommandFailsAtAnotherServer(t *testing.T) {
	t.Parallel()
	freshet := relayCommand(t).Path
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"id":"7","count":1,"results":[]}`)
	}))
	defer other.Close()
	for _, args := range []string{"news hello", "news", "-batch", "-snapshot"} {
		cmd := publisherCommand(t, freshet, "publish", "-url", other.URL, "-patience", "500ms")
		cmd.Args = append(cmd.Args, strings.Fields(args)...)
		cmd.Stdin = strings.NewReader(`{"topic":"a","key":"k","data":1}`)
		if out, _ := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != 1 {
			t.Errorf("%s: %v, want exit status 1\n%s", args, cmd.ProcessState, out)
		}
	}
}

func TestPythonPublisherLifecycle(t *testing.T) {
	t.Parallel()
	relay := startProgram(t, plainFlags("127.0.0.1:0")...).URL("plain")
	for part, want := range map[string]string{"publish": "", "fork": "", "workers": "", "busy": "", "no_thread": "", "log_handler": "", "abandon": "3 items unconfirmed at exit"} {
		t.Run(part, func(t *testing.T) {
			out, err := publisherCommand(t, "python3", "testdata/publisher/lifecycle.py", relay, part).CombinedOutput()
			if err != nil || !strings.Contains(string(out), want) {
				t.Fatalf("%v, want %q in\n%s", err, want, out)
			}
			wantNumbers(t, relay, part, 0, 1, 20)
		})
	}
}

func TestNodePublisherInOtherRuntimes(t *testing.T) {
	t.Parallel()
	relay := startProgram(t, plainFlags("127.0.0.1:0")...).URL("plain")
	cmd := publisherCommand(t, "node", "testdata/publisher/runtime.mjs")
	cmd.Env = append(cmd.Env, "FRESHET_URL="+relay)
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), `write "relays"`) {
		t.Fatalf("%v, want a warning about the option in\n%s", err, out)
	}
	wantNumbers(t, relay, "requests", 0, 1, 8)
}

func TestNodePublisherWarnsOfABacklog(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	t.Parallel()
	if out, err := publisherCommand(t, "node", "testdata/publisher/backlog.mjs").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
