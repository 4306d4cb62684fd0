//go:build linux

package main

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"freshet/cmd/freshet/child"
	"freshet/cmd/freshet/internal/clusterflags"
	"freshet/cmd/freshet/internal/measure"
	"freshet/cmd/freshet/internal/tools/testcert"
)

// A contender is a program under test. start gets a scratch directory that holds tls.pem.
type contender struct {
	name      string
	transport transport // of its viewers; zero: the scenario's
	start     func(ctx context.Context, dir string, s setup) (*server, error)
}

// A server is a running contender.
type server struct {
	public, plain string   // HOST:PORT
	plains        []string // of a cluster's nodes
	adminURLs     []string // of freshet's relays
	dialect       dialect
	greets        bool // the server confirms a WebSocket's subscription with a first message
	pids          []int
	stops         []func()
}

// include makes another server's processes part of s.
func (s *server) include(part *server) {
	s.adminURLs, s.pids, s.stops = append(s.adminURLs, part.adminURLs...), append(s.pids, part.pids...), append(s.stops, part.stops...)
}

func (s *server) stop() {
	for _, stop := range s.stops {
		stop()
	}
}

func freshet(binary string) contender {
	return contender{name: filepath.Base(binary), start: func(ctx context.Context, dir string, s setup) (*server, error) {
		keys := filepath.Join(dir, "tls.pem")
		start := func(settings ...string) (*server, error) {
			cmd := exec.CommandContext(ctx, binary, "run", "-until-stdin-ends", "-dev",
				"-public", "127.0.0.1:0", "-plain", "127.0.0.1:0", "-admin", "127.0.0.1:0",
				"-set", "tls.cert="+keys, "-set", "tls.key="+keys,
				"-set", "log.level=error", "-set", "limits.address_share=1")
			cmd.Args = append(cmd.Args, clusterflags.Set(append(settings, s.settings...))...)
			if s.oneThread {
				cmd.Env = append(os.Environ(), "GOMAXPROCS=1")
			}
			return startChild(cmd)
		}
		if s.cluster {
			return freshetCluster(ctx, s, start)
		}
		if s.history {
			return start("history.dir=" + filepath.Join(dir, "history"))
		}
		return start()
	}}
}

// startChild starts a program that prints its listeners as freshet does.
func startChild(cmd *exec.Cmd) (*server, error) {
	cmd.Stderr = os.Stderr
	p, err := child.Start(cmd)
	if err != nil {
		return nil, err
	}
	return &server{
		public:    strings.TrimPrefix(p.URL("public"), "https://"),
		plain:     strings.TrimPrefix(p.URL("plain"), "http://"),
		adminURLs: strings.Fields(p.URL("admin")), dialect: freshetDialect{},
		pids: []int{p.PID()}, stops: []func(){func() { _ = p.Kill() }},
	}, nil
}

// startGroup starts a program in a process group of its own, and waits until it is ready.
func startGroup(ctx context.Context, cmd *exec.Cmd, ready func(pid int) bool) (*server, error) {
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	pid := cmd.Process.Pid
	running, exited := context.WithCancelCause(ctx)
	ended := make(chan struct{})
	go func() {
		exited(fmt.Errorf("%s exited: %v", cmd.Args[0], cmd.Wait()))
		close(ended)
	}()
	s := &server{stops: []func(){func() {
		_ = syscall.Kill(-pid, syscall.SIGKILL)
		<-ended
	}}}
	if err := awaitTrue(running, cmd.Args[0], func() bool { return ready(pid) }); err != nil {
		s.stop()
		return nil, err
	}
	s.pids = append(measure.ChildrenOf(pid), pid)
	return s, nil
}

func listens(address string) bool {
	c, err := net.Dial("tcp", address)
	return err == nil && c.Close() == nil
}

const nchanName = "nchan"

//go:embed nginx.conf
var nginxConfig string

// findNchan returns the module that the Makefile unpacks beside nginx, or else Debian's path.
func findNchan() string {
	const installed = "/usr/lib/nginx/modules/ngx_nchan_module.so"
	for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
		unpacked := filepath.Join(dir, "servers", installed)
		if _, err := os.Stat(unpacked); err == nil {
			return unpacked
		}
	}
	return installed
}

func nchan(module string) contender {
	return contender{name: nchanName, start: func(ctx context.Context, dir string, s setup) (*server, error) {
		start := func(dir, redis string) (*server, error) {
			addresses, err := child.FreeAddresses(2)
			if err != nil {
				return nil, err
			}
			public, plain, workers := addresses[0], addresses[1], runtime.GOMAXPROCS(0)
			if s.oneThread {
				workers = 1
			}
			if err := errors.Join(copyModule(dir, module), writeNginxConfig(dir, workers, public, plain, redis)); err != nil {
				return nil, err
			}
			forked := func(master int) bool { return len(measure.ChildrenOf(master)) >= workers } // it listens before it forks
			node, err := startGroup(ctx, exec.Command("nginx", "-p", dir, "-c", "nginx.conf", "-e", "stderr"), forked)
			if err != nil {
				return nil, err
			}
			node.public, node.plain = public, plain
			node.dialect = nchanDialect{}
			if redis == "" {
				return node, nil
			}
			// Each worker connects to Redis by itself, and each probe reaches a random one.
			return node, measure.Parallel(10*len(node.pids), 1, func(int) error {
				return awaitStatus(ctx, http.MethodPost, "http://"+node.plain+"/events/probe")
			})
		}
		if s.cluster {
			return redisCluster(ctx, dir, start)
		}
		return start(dir, "")
	}}
}

// copyModule copies nchan into dir. Its compiled-in temporary directory needs root to create, and
// version 1.3.6 rejects nchan_message_temp_path as a duplicate, so the copy gets a relative path
// of the same length. Events of this size never go there.
func copyModule(dir, module string) error {
	code, err := os.ReadFile(module)
	if err != nil {
		return err
	}
	code = bytes.ReplaceAll(code, []byte("/var/lib/nginx/body"), []byte("nchan-message-files"))
	return os.WriteFile(filepath.Join(dir, "nchan.so"), code, 0o700)
}

func writeNginxConfig(dir string, workers int, public, plain, redis string) error {
	var files unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &files); err != nil {
		return err
	}
	config := strings.NewReplacer("{public}", public, "{plain}", plain,
		"{workers}", fmt.Sprint(workers), "{files}", fmt.Sprint(files.Max),
		"{connections}", fmt.Sprint(min(files.Max, 20_000)), // preallocated, so not generous
	).Replace(withRedis(nginxConfig, redis))
	return os.WriteFile(filepath.Join(dir, "nginx.conf"), []byte(config), 0o600)
}

// residentMiB sums proportional set sizes, so that pages shared by nginx's workers count once.
func (s *server) residentMiB() (sum float64, err error) {
	for _, pid := range s.pids {
		size, err := measure.Memory(pid, "smaps_rollup", "Pss")
		if err != nil {
			return 0, err
		}
		sum += float64(size) / (1 << 20)
	}
	return sum, nil
}

// writeCertificate writes a self-signed certificate and its key to dir/tls.pem.
func writeCertificate(dir string, s setup) error {
	o := testcert.Options{Host: "localhost"}
	if s.rsa {
		o.RSABits = 4096
	}
	return os.WriteFile(filepath.Join(dir, "tls.pem"), testcert.New(o).PEM(), 0o600)
}
