//go:build linux

package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"freshet/cmd/freshet/child"
	"freshet/cmd/freshet/internal/clusterflags"
	"freshet/cmd/freshet/internal/measure"
)

const clusterSize = 3

// cluster publishes at one node and watches at another.
func cluster(t *trial) {
	n, perSecond := t.scaled(2000), t.scaled(1000)
	cpu, got := t.deliveryCost(n, 1, n, perSecond)
	label := fmt.Sprintf("Three nodes: CPU per POST and delivery: %s topics, %s events/s", commas(n), commas(perSecond))
	t.record(metric{label: label, unit: "us", maxRatio: 1.2}, cpu)
	t.record(metric{label: "Three nodes: median latency", unit: "ms", maxRatio: 1.3}, latency(got, 0.5))
}

// startCluster starts the nodes at once, and returns them as one server with publishers at the
// first and viewers at the last.
func startCluster(start func(i int) (*server, error)) (*server, error) {
	nodes := make([]*server, clusterSize)
	err := measure.Parallel(clusterSize, clusterSize, func(i int) (err error) {
		nodes[i], err = start(i)
		return err
	})
	all := &server{}
	for _, node := range nodes {
		if node != nil {
			all.include(node)
			all.plains = append(all.plains, node.plain)
		}
	}
	if err != nil {
		all.stop()
		return nil, err
	}
	all.plain, all.public = nodes[0].plain, nodes[clusterSize-1].public
	all.dialect, all.greets = nodes[0].dialect, nodes[0].greets
	return all, nil
}

// freshetCluster starts relays with a key, so that links have TLS. With a round trip, each relay is
// a region, and its links pass through a proxy at its advertised address.
func freshetCluster(ctx context.Context, s setup, start func(settings ...string) (*server, error)) (*server, error) {
	addresses, err := child.FreeAddresses(2 * clusterSize)
	if err != nil {
		return nil, err
	}
	advertised := func(address string) string { return strings.Replace(address, "127.0.0.1", "127.0.0.2", 1) }
	members := clusterflags.New(advertised(addresses[0]))
	return startCluster(func(i int) (*server, error) {
		gossip, links := advertised(addresses[2*i]), addresses[2*i+1]
		settings := []string{
			fmt.Sprint("cluster.expect=", clusterSize),
			"rebalance=0s", // all viewers stay at one relay
		}
		if s.roundTrip > 0 {
			if err := delayProxy(ctx, advertised(links), links, s.roundTrip/2); err != nil {
				return nil, err
			}
			settings = append(settings, fmt.Sprint("cluster.region=region", i), "cluster.advertise="+gossip)
		} else {
			links = advertised(links)
		}
		node, err := start(members.Settings(fmt.Sprint("r", i), gossip, links, settings...)...)
		if err != nil {
			return nil, err
		}
		return node, awaitStatus(ctx, http.MethodGet, node.adminURLs[0]+"/readyz")
	})
}

// withRedis enables the lines of a configuration that begin with "#redis ", if there is an address.
func withRedis(config, address string) string {
	if address == "" {
		return config
	}
	return strings.NewReplacer("#redis ", "", "{redis}", address).Replace(config)
}

// redisCluster starts one Redis without persistence, and nodes that share it.
func redisCluster(ctx context.Context, dir string, start func(dir, redis string) (*server, error)) (*server, error) {
	address, err := child.FreeAddresses(1)
	if err != nil {
		return nil, err
	}
	host, port, _ := net.SplitHostPort(address[0])
	redis, err := startGroup(ctx, exec.Command("redis-server", "--bind", host, "--port", port, "--save", "", "--dir", dir),
		func(int) bool { return listens(address[0]) })
	if err != nil {
		return nil, err
	}
	all, err := startCluster(func(int) (*server, error) {
		own, err := os.MkdirTemp(dir, "")
		if err != nil {
			return nil, err
		}
		if err := writeCertificate(own, setup{}); err != nil {
			return nil, err
		}
		return start(own, address[0])
	})
	if err != nil {
		redis.stop()
		return nil, err
	}
	all.include(redis)
	return all, nil
}

// awaitStatus repeats a request until it succeeds.
func awaitStatus(ctx context.Context, method, url string) error {
	return awaitTrue(ctx, method+" "+url, func() bool {
		request, _ := http.NewRequestWithContext(ctx, method, url, nil)
		request.Close = true
		response, err := (&http.Client{Timeout: stallLimit}).Do(request)
		return err == nil && response.Body.Close() == nil && response.StatusCode/100 == 2
	})
}

// delayProxy forwards TCP connections with a delay each way, until ctx ends.
func delayProxy(ctx context.Context, from, to string, delay time.Duration) error {
	listener, err := net.Listen("tcp", from)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { listener.Close() })
	go func() {
		for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
			far, err := net.Dial("tcp", to)
			if err != nil {
				near.Close()
				continue
			}
			go copyLate(far, near, delay)
			go copyLate(near, far, delay)
		}
	}()
	return nil
}

func copyLate(to, from net.Conn, delay time.Duration) {
	type packet struct {
		due  time.Time
		data []byte
	}
	inFlight := make(chan packet, 1024)
	go func() {
		defer close(inFlight)
		buffer := make([]byte, 64<<10)
		for n, err := from.Read(buffer); err == nil; n, err = from.Read(buffer) {
			inFlight <- packet{time.Now().Add(delay), slices.Clone(buffer[:n])}
		}
	}()
	for p := range inFlight {
		time.Sleep(time.Until(p.due))
		_, _ = to.Write(p.data) // the other direction notices a failure, and closes from
	}
	to.Close()
}
