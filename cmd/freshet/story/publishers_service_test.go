package story

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"freshet/cmd/freshet/child"
)

const serviceToken = "token-of-the-service"

// A publisherKind is a program that publishes its standard input.
type publisherKind struct {
	name    string
	command []string
}

func (k publisherKind) isCommand() bool { return strings.HasPrefix(k.name, "command") }
func (k publisherKind) isStream() bool  { return strings.HasSuffix(k.name, "stream") }

// A publishingService is such a program, with a topic and a proxy of its own before the relay.
type publishingService struct {
	publisherKind
	t            *testing.T
	relay, topic string

	proxy    *httptest.Server
	standIn  atomic.Pointer[http.HandlerFunc] // responds instead of the relay; nil = nothing does
	answered atomic.Int32                     // requests that standIn got
	refused  atomic.Int32                     // requests to which the relay responded 400

	// A situation may change these before the first send.
	urls, env []string

	cmd    *exec.Cmd
	input  io.WriteCloser
	output *child.Transcript
	acks   *child.Transcript // a stream's standard output
	sent   []string
}

func newPublishingService(t *testing.T, kind publisherKind, relay string) *publishingService {
	s := &publishingService{publisherKind: kind, t: t, relay: relay, topic: t.Name(), output: child.NewTranscript()}
	target, _ := url.Parse(relay)
	forward := httputil.NewSingleHostReverseProxy(target)
	forward.Transport = clientFor(t).Transport
	forward.ErrorLog = log.New(io.Discard, "", 0)
	forward.ModifyResponse = func(resp *http.Response) error {
		if resp.StatusCode == http.StatusBadRequest {
			s.refused.Add(1)
		}
		return nil
	}
	s.proxy = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if standIn := s.standIn.Load(); standIn != nil {
			s.answered.Add(1)
			w.Header().Set("Connection", "close")
			(*standIn)(w, req)
			return
		}
		_ = http.NewResponseController(w).EnableFullDuplex()
		http.StripPrefix(mountOf(req), forward).ServeHTTP(w, req)
	}))
	t.Cleanup(s.proxy.Close)
	s.urls, s.env = []string{s.proxy.URL}, []string{"FRESHET_TOKEN=" + serviceToken, "TOPIC=" + s.topic}
	return s
}

// relayMount is a second path at which the proxy serves the relay.
const relayMount = "/mounted/events"

func mountOf(req *http.Request) string {
	if strings.HasPrefix(req.URL.Path, relayMount) {
		return relayMount
	}
	return ""
}

// respond makes the proxy answer by itself.
func (s *publishingService) respond(status int, media, body string) {
	s.standIn.Store(new(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.ContentLength > 0 {
			_, _ = io.Copy(io.Discard, req.Body)
		}
		w.Header().Set("Content-Type", media)
		w.WriteHeader(status)
		io.WriteString(w, body)
	})))
	if s.isStream() {
		s.proxy.CloseClientConnections()
	}
}

// publisherCommand returns a command that finds the Python publisher, and is killed if it hangs.
func publisherCommand(t *testing.T, line ...string) *exec.Cmd {
	if _, err := exec.LookPath(line[0]); err != nil {
		t.Skip(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*patience)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Env = append(os.Environ(), "PYTHONPATH=../../../origin/publisher", "PYTHONDONTWRITEBYTECODE=1")
	return cmd
}

func (s *publishingService) start() {
	s.cmd = publisherCommand(s.t, s.command...)
	switch {
	case !s.isCommand():
		s.cmd.Args = append(s.cmd.Args, s.urls...)
	case s.isStream():
		s.cmd.Args = append(s.cmd.Args, s.topic)
	}
	s.cmd.Env = append(append(s.cmd.Env, s.env...), "FRESHET_URL="+strings.Join(s.urls, " "))
	s.acks = child.NewTranscript()
	s.cmd.Stdout, s.cmd.Stderr = s.acks, s.output
	s.input, _ = s.cmd.StdinPipe()
	if err := s.cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() {
		_ = s.cmd.Wait()
		said := s.output.String()
		if strings.Contains(said, serviceToken) || strings.Contains(said, "\x1b") {
			s.t.Errorf("the log has the token or a control character: %q", said)
		}
	})
}

// send publishes the next number to the service's topic.
func (s *publishingService) send() {
	data := fmt.Sprint("n", len(s.sent))
	s.sent = append(s.sent, data)
	s.sendTo(s.topic, data)
}

func (s *publishingService) sendTo(topic, data string) {
	if s.cmd == nil {
		s.start()
	}
	if s.isCommand() && s.isStream() {
		fmt.Fprintln(s.input, data)
	} else {
		fmt.Fprintf(s.input, "{\"topic\":%q,\"data\":%q}\n", topic, data)
	}
}

func (s *publishingService) wantSaid(pattern string) {
	s.t.Helper()
	if err := s.output.Await(pattern, 2*patience); err != nil {
		s.t.Fatal(err)
	}
}

var sentNumber = regexp.MustCompile(`"data":"(n\d+)"`)

// wantArrived waits until the topic has all numbers, once and in order.
func (s *publishingService) wantArrived() {
	s.t.Helper()
	want := strings.Join(s.sent, " ")
	eventually(s.t, "the topic has "+want, func() (string, bool) {
		page := jsonPage(s.relay, s.topic+"?from=oldest")
		var got []string
		for _, m := range sentNumber.FindAllStringSubmatch(page, -1) {
			got = append(got, m[1])
		}
		return page + s.output.String(), strings.Join(got, " ") == want
	})
}

// wantExit ends the input, and waits for the exit status.
func (s *publishingService) wantExit(status int) {
	s.t.Helper()
	s.input.Close()
	if err := s.cmd.Wait(); s.cmd.ProcessState.ExitCode() != status {
		s.t.Fatalf("got %v, want exit status %d\n%s", err, status, s.output)
	}
}

// overdueLine is a warning that any situation may rightly cause on a stalled machine.
var overdueLine = regexp.MustCompile(`.*(not getting through.{1,2}for\W+(1[2-9]|[2-9]\d) ?s|getting through again).*\n`)

// wantQuietSuccess wants all events published, without a word.
func (s *publishingService) wantQuietSuccess() {
	s.t.Helper()
	s.wantExit(0)
	s.wantArrived()
	if said := overdueLine.ReplaceAllString(s.output.String(), ""); said != "" {
		s.t.Errorf("it said %q, want nothing", said)
	}
}
