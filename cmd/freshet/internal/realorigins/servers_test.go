package realorigins

import (
	"bytes"
	"cmp"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	r3labs "github.com/r3labs/sse/v2"
	gosse "github.com/tmaxmax/go-sse"

	"freshet/cmd/freshet/child"
)

// history is how many events an origin keeps, where it has no default.
const history = 100

// A server is an origin at one address. It keeps its address and its files through a restart.
type server struct {
	address string
	dir     string
	path    string // of its stream

	start   func() (stop func())
	stop    func()
	request func(data string) *http.Request // that publishes an event
	outlast func()                          // lets the events so far expire; nil = only their number counts
}

func newServer(t *testing.T) *server {
	s := &server{address: freeAddresses(t, 1)[0], dir: t.TempDir(), path: "/scores"}
	s.request = func(data string) *http.Request { return post(t, "http://"+s.address+s.path, "application/json", data) }
	return s
}

func post(t *testing.T, address, contentType, body string) *http.Request {
	r, err := http.NewRequest(http.MethodPost, address, strings.NewReader(body))
	must(t, err)
	r.Header.Set("Content-Type", contentType)
	r.Close = true // the origin may restart
	return r
}

// run starts the server, or restarts it, and waits until it listens.
func (s *server) run(t *testing.T) {
	if s.stop == nil {
		t.Cleanup(func() { s.stop() })
	} else {
		s.stop()
	}
	s.stop = s.start()
	await(t, "the origin listens", func() bool {
		conn, err := net.Dial("tcp", s.address)
		return err == nil && conn.Close() == nil
	})
}

func (s *server) publish(t *testing.T, data string) {
	t.Helper()
	response, err := http.DefaultClient.Do(s.request(data))
	must(t, err)
	defer response.Body.Close()
	if response.StatusCode/100 != 2 {
		t.Fatalf("the origin responded to an event with %s", response.Status)
	}
}

// database is the file that some servers serve at /current.
func (s *server) database() string { return filepath.Join(s.dir, "scores.json") }

// asProcess makes the server a program, which finds its port in PORT and its database in DATABASE.
func (s *server) asProcess(t *testing.T, program string, args ...string) *server {
	_, port, _ := net.SplitHostPort(s.address)
	log := child.NewTranscript()
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("%s:\n%s", program, log)
		}
	})
	s.start = func() (stop func()) {
		cmd := exec.Command(program, args...)
		cmd.Env, cmd.Stderr = append(os.Environ(), "PORT="+port, "DATABASE="+s.database()), log
		must(t, cmd.Start())
		return func() {
			_ = cmd.Process.Kill() // an error means that it has ended
			_ = cmd.Wait()
		}
	}
	return s
}

// asHandler serves in this process.
func (s *server) asHandler(t *testing.T, newHandler func() (_ http.Handler, stop func())) *server {
	s.start = func() func() {
		var listener net.Listener
		await(t, "the origin's port is free", func() bool {
			var err error
			listener, err = net.Listen("tcp", s.address)
			return err == nil
		})
		handler, stop := newHandler()
		web := &http.Server{Handler: handler}
		go web.Serve(listener)
		return func() {
			web.Close()
			stop()
		}
	}
	return s
}

func needProgram(t *testing.T, name string) {
	if _, err := exec.LookPath(name); err != nil {
		t.Skipf("%s is not installed", name)
	}
}

// nodeServer returns a server for a script in testdata, which needs an npm package.
func nodeServer(script, pkg string) func(*testing.T) *server {
	return func(t *testing.T) *server {
		needProgram(t, "node")
		if _, err := os.Stat(filepath.Join("testdata", "node_modules", pkg)); err != nil {
			t.Skipf("%s is not installed", pkg)
		}
		return newServer(t).asProcess(t, "node", filepath.Join("testdata", script))
	}
}

// manualServer runs the origin that the manual prints.
func manualServer(t *testing.T) *server {
	needProgram(t, "node")
	page, err := os.ReadFile("../../../../docs/reference/sse-origins.md")
	must(t, err)
	code := regexp.MustCompile("(?s)```javascript\n(.*?)```").FindSubmatch(page)
	if code == nil {
		t.Fatal("the page has no origin")
	}
	s := newServer(t)
	script := filepath.Join(s.dir, "origin.mjs")
	must(t, os.WriteFile(script, code[1], 0o600))
	return s.asProcess(t, "node", script)
}

// starletteServer uses the environment that the Makefile creates, or else python3.
func starletteServer(t *testing.T) *server {
	python := cmp.Or(findBesidePrograms("starlette/bin/python"), "python3")
	const probe = `import importlib.util as u, sys; sys.exit(not (u.find_spec("sse_starlette") and u.find_spec("uvicorn")))`
	if exec.Command(python, "-c", probe).Run() != nil {
		t.Skip("sse-starlette is not installed")
	}
	return newServer(t).asProcess(t, python, filepath.Join("testdata", "starlette_origin.py"))
}

// findBesidePrograms returns a file below a folder of PATH, or "".
func findBesidePrograms(name string) string {
	for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			return filepath.Join(dir, name)
		}
	}
	return ""
}

func mercureServer(t *testing.T) *server {
	needProgram(t, "mercure")
	const hub, key = "/.well-known/mercure", "a key of this test, which has 32 bytes or more"
	claims := jwt.MapClaims{"mercure": map[string]any{"publish": []string{"*"}}}
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(key))
	must(t, err)
	s := newServer(t)
	s.path = hub + "?topic=scores"
	s.request = func(data string) *http.Request {
		form := url.Values{"topic": {"scores"}, "data": {data}}
		r := post(t, "http://"+s.address+hub, "application/x-www-form-urlencoded", form.Encode())
		r.Header.Set("Authorization", "Bearer "+token)
		return r
	}
	bolt := url.URL{Scheme: "bolt", Path: filepath.Join(s.dir, "bolt.db"), RawQuery: "cleanup_frequency=1&size=" + strconv.Itoa(history)}
	return s.asProcess(t, "mercure", "--addr", s.address, "--transport-url", bolt.String(), "--jwt-key", key, "--allow-anonymous")
}

func nchanServer(t *testing.T) *server {
	needProgram(t, "nginx")
	const installed = "/usr/lib/nginx/modules/ngx_nchan_module.so"
	module, err := os.ReadFile(cmp.Or(findBesidePrograms("servers"+installed), installed))
	if err != nil {
		t.Skip("nchan is not installed")
	}
	s := newServer(t)
	// Only root can create the module's compiled-in temporary directory, and no directive moves it.
	module = bytes.ReplaceAll(module, []byte("/var/lib/nginx/body"), []byte("nchan-message-files"))
	must(t, os.WriteFile(filepath.Join(s.dir, "nchan.so"), module, 0o700))
	conf, err := os.ReadFile(filepath.Join("testdata", "nginx.conf"))
	must(t, err)
	conf = bytes.ReplaceAll(conf, []byte("{address}"), []byte(s.address))
	must(t, os.WriteFile(filepath.Join(s.dir, "nginx.conf"), conf, 0o600))
	return s.asProcess(t, "nginx", "-p", s.dir, "-c", "nginx.conf", "-e", "stderr")
}

// withPublishing serves a stream, and passes the body of each POST to publish.
func withPublishing(stream http.HandlerFunc, publish func(data []byte)) http.Handler {
	routes := http.NewServeMux()
	routes.Handle("GET /", stream)
	routes.HandleFunc("POST /", func(_ http.ResponseWriter, r *http.Request) {
		if data, err := io.ReadAll(r.Body); err == nil {
			publish(data)
		}
	})
	return routes
}

// r3labsServer keeps all events, until outlast gives it an EventTTL.
func r3labsServer(t *testing.T) *server {
	const ttl = 3 * time.Second
	var settings sync.RWMutex // held for reading by each stream
	var events *r3labs.Server
	s := newServer(t)
	s.path = "/events?stream=scores"
	s.outlast = func() {
		settings.Lock()
		events.EventTTL = ttl
		settings.Unlock()
		time.Sleep(ttl)
	}
	return s.asHandler(t, func() (http.Handler, func()) {
		current := r3labs.New()
		current.CreateStream("scores")
		events = current
		stream := func(w http.ResponseWriter, r *http.Request) {
			settings.RLock()
			defer settings.RUnlock()
			current.ServeHTTP(w, r)
		}
		return withPublishing(stream, func(data []byte) { current.Publish("scores", &r3labs.Event{Data: data}) }), current.Close
	})
}

func goSSEServer(t *testing.T) *server {
	return newServer(t).asHandler(t, func() (http.Handler, func()) {
		const automaticIDs = true
		replayer, err := gosse.NewFiniteReplayer(history, automaticIDs)
		must(t, err)
		events := &gosse.Server{Provider: &gosse.Joe{Replayer: replayer}}
		publish := func(data []byte) {
			m := &gosse.Message{}
			m.AppendData(string(data))
			if err := events.Publish(m); err != nil {
				t.Error(err)
			}
		}
		return withPublishing(events.ServeHTTP, publish), func() { _ = events.Shutdown(t.Context()) }
	})
}
