package netloop

import "sync"

const maxIdleWorkers = 64

// workers runs handlers and handshakes in goroutines that are reused. Growing the stack of a new
// goroutine takes a tenth of the CPU time of a request. Work never waits for a free worker.
type workers struct {
	running sync.WaitGroup

	mu    sync.Mutex
	reuse bool       // between start and stop
	idle  []chan job // the newest last: the collector has had the least time to shrink its stack
}

type job struct {
	group *sync.WaitGroup
	do    func()
}

func (j job) run() {
	defer j.group.Done()
	j.do()
}

// run is group.Go(do).
func (w *workers) run(group *sync.WaitGroup, do func()) {
	group.Add(1)
	jobs := w.takeIdle()
	if jobs == nil {
		jobs = w.spawn()
	}
	jobs <- job{group, do}
}

func (w *workers) spawn() chan job {
	jobs := make(chan job, 1)
	w.running.Go(func() {
		for j := range jobs {
			if j.run(); !w.park(jobs) {
				return
			}
		}
	})
	return jobs
}

func (w *workers) takeIdle() (jobs chan job) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if last := len(w.idle) - 1; last >= 0 {
		jobs, w.idle = w.idle[last], w.idle[:last]
	}
	return jobs
}

// park reports whether the worker is to wait for another job.
func (w *workers) park(jobs chan job) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.reuse || len(w.idle) == maxIdleWorkers {
		return false
	}
	w.idle = append(w.idle, jobs)
	return true
}

func (w *workers) start() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reuse = true
}

// stop returns when all workers have ended.
func (w *workers) stop() {
	w.mu.Lock()
	for _, jobs := range w.idle {
		close(jobs)
	}
	w.reuse, w.idle = false, nil
	w.mu.Unlock()
	w.running.Wait()
}
