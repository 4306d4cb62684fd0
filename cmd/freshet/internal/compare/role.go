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
)

// A role is work that runs in a child process, so that it does not share a Go scheduler with the
// viewers being measured. It reads a job from stdin, prints a result, and lives until stdin ends.
const (
	roleVariable = "COMPARE_ROLE"
	crowdRole    = "crowd"
	writerRole   = "writer"
)

// callRole returns once the child has a result. The child keeps its connections until ctx ends.
func callRole(ctx context.Context, role string, job, result any) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, self)
	if role == crowdRole {
		// Real clients do not compute their handshakes on the server's cores.
		cmd = exec.CommandContext(ctx, "nice", "-n", "10", self)
	}
	cmd.Env, cmd.Stderr = append(os.Environ(), roleVariable+"="+role), os.Stderr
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
		return fmt.Errorf("the %s process gave no result: %w", role, err)
	}
	return nil
}

func runRole(ctx context.Context, role string) error {
	if role == crowdRole {
		return serveJob(ctx, arrive)
	}
	return serveJob(ctx, writePlain)
}

func serveJob[Job, Result any](ctx context.Context, do func(context.Context, Job) (Result, error)) error {
	var job Job
	in := json.NewDecoder(os.Stdin)
	if err := in.Decode(&job); err != nil {
		return err
	}
	result, err := do(ctx, job)
	if err != nil {
		return err
	}
	defer in.More() // blocks until stdin ends
	return json.NewEncoder(os.Stdout).Encode(result)
}

type crowdJob struct {
	Address, Path string
	Viewers       int
}

type crowdResult struct {
	Seconds float64
	Retries int64
}

// arrive dials all viewers at once, and waits until each has the state. Like EventSource, they retry.
func arrive(ctx context.Context, job crowdJob) (crowdResult, error) {
	const attempts = 20
	a := &audience{address: job.Address, fromState: true}
	var retries atomic.Int64
	var prepared sync.WaitGroup
	prepared.Add(job.Viewers)
	awaitStart := sync.OnceValue(func() time.Time {
		prepared.Wait()
		return time.Now()
	})
	err := parallel(job.Viewers, job.Viewers, func(int) (err error) {
		together := sync.OnceFunc(func() {
			prepared.Done()
			awaitStart()
		})
		for range attempts {
			if _, err = a.connectAfter(ctx, job.Path, together); err == nil {
				break
			}
			retries.Add(1)
			time.Sleep(time.Second)
		}
		return err
	})
	return crowdResult{time.Since(awaitStart()).Seconds(), retries.Load()}, err
}
