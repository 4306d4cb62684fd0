//go:build linux

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"time"

	"freshet/cmd/freshet/internal/measure"
)

// roleVariable marks the child process in which a crowd arrives, so that it does not share a Go
// scheduler with the viewers being measured. The child reads a job from stdin, prints a result, and
// lives until stdin ends.
const roleVariable = "COMPARE_ROLE"

// callCrowd returns once the child has a result. The child keeps its connections until ctx ends.
func callCrowd(ctx context.Context, job crowdJob, result *crowdResult) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	// Real clients do not compute their handshakes on the server's cores.
	cmd := exec.CommandContext(ctx, "nice", "-n", "10", self)
	cmd.Env, cmd.Stderr = append(os.Environ(), roleVariable+"=crowd"), os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = cmd.Wait() })
	if err := json.NewEncoder(in).Encode(job); err != nil {
		return err
	}
	if err := json.NewDecoder(out).Decode(result); err != nil {
		return fmt.Errorf("the crowd process gave no result: %w", err)
	}
	return nil
}

func runCrowd(ctx context.Context) error {
	var job crowdJob
	in := json.NewDecoder(os.Stdin)
	if err := in.Decode(&job); err != nil {
		return err
	}
	result, err := arrive(ctx, job)
	if err != nil {
		return err
	}
	defer in.More() // blocks until stdin ends
	return json.NewEncoder(os.Stdout).Encode(result)
}

type crowdJob struct {
	Address, Path string
	Transport     transport
	Viewers       int
}

type crowdResult struct {
	Seconds float64
	Retries int64
}

// arrive dials all viewers at once, and waits until each has the state. Like EventSource, they retry.
func arrive(ctx context.Context, job crowdJob) (crowdResult, error) {
	const attempts = 20
	a := &audience{address: job.Address, transport: job.Transport, fromState: true}
	var retries atomic.Int64
	var prepared sync.WaitGroup
	prepared.Add(job.Viewers)
	awaitStart := sync.OnceValue(func() time.Time {
		prepared.Wait()
		return time.Now()
	})
	err := measure.Parallel(job.Viewers, job.Viewers, func(int) (err error) {
		together := sync.OnceFunc(func() {
			prepared.Done()
			awaitStart()
		})
		for range attempts {
			if _, err = a.join(ctx, job.Path, together); err == nil {
				break
			}
			retries.Add(1)
			time.Sleep(time.Second)
		}
		return err
	})
	return crowdResult{time.Since(awaitStart()).Seconds(), retries.Load()}, err
}
