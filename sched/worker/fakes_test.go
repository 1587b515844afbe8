package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"dfs/net/clock/clocktest"
	"dfs/sched/plane"
	"dfs/sched/plane/link/linktest"
)

// attemptTracker records which attempts run. It fails the test if two attempts of a task run at the same time. A
// frozen attempt does not run, and must not continue while another one does.
type attemptTracker struct {
	t              *testing.T
	mu             sync.Mutex
	active         map[uint64]string
	attemptsByPeer map[string]int // number of attempts by peer
}

// setRunning notes that an attempt, named by its peer and job, starts or stops running.
func (a *attemptTracker) setRunning(task uint64, attempt string, running bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	other := a.active[task]
	switch {
	case !running && other == attempt:
		delete(a.active, task)
	case running && other != "" && other != attempt:
		a.t.Errorf("task %d runs as %s and as %s", task, other, attempt)
	case running:
		a.active[task] = attempt
	}
}

func newAttemptTracker(t *testing.T) *attemptTracker {
	return &attemptTracker{t: t, active: map[uint64]string{}, attemptsByPeer: map[string]int{}}
}

// fakeMachine is the machine of a peer.
type fakeMachine struct {
	tracker *attemptTracker
	peer    string
}

func (m fakeMachine) Runtimes() []string { return []string{"auto"} }

var errImpossible = errors.New("this machine cannot run it")

func (m fakeMachine) Start(ctx context.Context, job Job) (Process, error) {
	if job.Task.Name == "impossible" || (job.Task.OnDrive() && job.Mount == "") {
		return nil, errImpossible
	}
	ctx, stop := context.WithCancel(ctx)
	p := &fakeProcess{
		machine:       m,
		job:           job,
		ctx:           ctx,
		stop:          stop,
		done:          make(chan struct{}),
		runningSince:  time.Now(),
		frozenChanged: make(chan struct{}, 1),
	}
	p.setRunning(true)
	m.tracker.mu.Lock()
	m.tracker.attemptsByPeer[m.peer]++
	m.tracker.mu.Unlock()
	go p.run()
	return p, nil
}

// fakeProcess uses the CPU time of its task's estimate. It succeeds unless its name is "fail". If its name is "linger"
// it does not end before it is killed. If it is "picky" it runs on host-b only.
type fakeProcess struct {
	machine fakeMachine
	job     Job
	ctx     context.Context
	stop    context.CancelFunc
	done    chan struct{}
	ending  plane.Ending

	mu            sync.Mutex
	ended         bool
	frozen        bool
	used          time.Duration // before runningSince
	runningSince  time.Time
	frozenChanged chan struct{} // one slot: frozen has changed
}

func (p *fakeProcess) setRunning(running bool) {
	p.machine.tracker.setRunning(p.job.Task.ID, p.machine.peer+" "+p.job.ID, running)
}

func (p *fakeProcess) run() {
	defer close(p.done)
	fmt.Fprintf(p.job.Output.Writer(Stdout), "attempt %d\n", p.job.Task.Attempt)
	p.ending = plane.Ending{Cause: plane.Exited, Result: []byte(`"` + p.machine.peer + `"`)}
	if p.job.Task.Name == "fail" || (p.job.Task.Name == "picky" && p.machine.peer != "host-b") {
		p.ending.ExitCode = 1
	}

	for remaining := p.timeLeft(); remaining > 0; remaining = p.timeLeft() {
		timer := time.NewTimer(remaining)
		select {
		case <-p.ctx.Done():
			p.ending = plane.Ending{Cause: "killed", ExitCode: 137}
		case <-timer.C:
		case <-p.frozenChanged:
		}
		timer.Stop()
		if p.ctx.Err() != nil {
			break
		}
	}

	p.ending.Used = int64(p.CPU())
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ended = true
	p.setRunning(false)
}

// timeLeft returns how long it would still run.
func (p *fakeProcess) timeLeft() time.Duration {
	used := p.CPU()
	p.mu.Lock()
	defer p.mu.Unlock()
	if remaining := time.Duration(p.job.Task.Estimate) - used; remaining <= 0 || !p.frozen {
		return remaining
	}
	return time.Hour
}

func (p *fakeProcess) freeze(frozen bool) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.frozen == frozen || p.ended || p.ctx.Err() != nil {
		return nil
	}
	p.setRunning(!frozen)
	p.frozen = frozen
	if frozen {
		p.used += time.Since(p.runningSince)
	}
	p.runningSince = time.Now()
	select {
	case p.frozenChanged <- struct{}{}:
	default:
	}
	return nil
}

func (p *fakeProcess) Stop(grace time.Duration) {
	if p.job.Task.Name != "linger" {
		grace = 0
	}
	time.AfterFunc(grace, p.stop)
}

// LackedRuntime implements MissingRuntimeReporter.
func (p *fakeProcess) LackedRuntime() bool {
	<-p.done
	return p.job.Task.Name == "picky" && p.machine.peer != "host-b"
}

func (p *fakeProcess) Wait() plane.Ending { <-p.done; return p.ending }
func (p *fakeProcess) Freeze() error      { return p.freeze(true) }
func (p *fakeProcess) Thaw() error        { return p.freeze(false) }

func (p *fakeProcess) CPU() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.frozen {
		return p.used
	}
	return p.used + time.Since(p.runningSince)
}

// workerHost is a peer: its daemon and, while it runs, its worker.
type workerHost struct {
	daemon  *linktest.Peer
	machine fakeMachine
	dir     string
	mount   string
	worker  *Worker
	stop    func()

	adjustOptions func(*Options) // may be nil
}

func (h *workerHost) start() {
	ctx, cancel := context.WithCancel(context.Background())
	start := time.Now()
	opts := Options{
		Daemon:   h.daemon,
		Launcher: h.machine,
		Dir:      h.dir,
		Slots:    2,
		Rest:     h.daemon.ReportWhileIdle,
		Mount:    func() string { return h.mount },
	}
	if h.adjustOptions != nil {
		h.adjustOptions(&opts)
	}
	h.worker = New(opts)
	h.worker.clock = func() time.Duration { return time.Since(start) + 1 }

	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if err := h.worker.Run(ctx); err != nil {
			h.machine.tracker.t.Error(err)
		}
	}()
	h.stop = func() {
		cancel()
		<-ended
	}
}

// crash ends the worker like a kill: the log is not told.
func (h *workerHost) crash() {
	h.daemon.Cut(true)
	h.stop()
	h.daemon.Cut(false)
}

// simulatedCluster is a cluster of hosts in virtual time.
type simulatedCluster struct {
	t       *testing.T
	state   *linktest.Cluster
	tracker *attemptTracker
	hosts   []*workerHost
}

func startCluster(t *testing.T, n int) *simulatedCluster {
	sim := &simulatedCluster{t: t, state: linktest.New(t), tracker: newAttemptTracker(t)}
	ctx, cancel := context.WithCancel(context.Background())
	alarmsDone := make(chan struct{})
	go func() { defer close(alarmsDone); sim.state.RunAlarms(ctx) }()

	for i := range n {
		name := fmt.Sprintf("host-%c", 'a'+i)
		h := &workerHost{daemon: sim.state.Peer(name), machine: fakeMachine{sim.tracker, name}, dir: t.TempDir()}
		h.start()
		sim.hosts = append(sim.hosts, h)
	}

	t.Cleanup(func() {
		for _, h := range sim.hosts {
			h.stop()
		}
		cancel()
		<-alarmsDone
	})
	return sim
}

func (c *simulatedCluster) submit(specs ...plane.Spec) uint64 {
	c.t.Helper()
	for i := range specs {
		specs[i].Runtime, specs[i].Home = cmp.Or(specs[i].Runtime, "auto"), "host-a"
		if specs[i].Name == "" {
			specs[i].Name = "sleep"
		}
	}
	res, err := c.hosts[0].daemon.Propose(c.t.Context(), &plane.Submit{Program: []byte("x"), Tasks: specs})
	if err != nil {
		c.t.Fatal(err)
	}
	return res.ID
}

func (c *simulatedCluster) task(id uint64) plane.Task {
	c.t.Helper()
	r, _, err := c.hosts[0].daemon.Ask(c.t.Context(), plane.Ask{What: plane.AskTask, Number: id}, false)
	if err != nil {
		c.t.Fatal(err)
	}
	return r.Tasks[0]
}

// waitForEnd lets time pass until a task has ended.
func (c *simulatedCluster) waitForEnd(id uint64) plane.Task {
	c.t.Helper()
	for range 5_000 {
		if t := c.task(id); t.State.Ended() {
			return t
		}
		time.Sleep(100 * time.Millisecond)
	}
	c.t.Fatalf("it never ends: %+v", c.task(id))
	return plane.Task{}
}

func sleepSpec(d time.Duration) plane.Spec { return plane.Spec{Estimate: int64(d)} }

// inVirtualTime runs a test in virtual time.
func inVirtualTime(t *testing.T, fn func(t *testing.T)) { clocktest.Run(t, fn) }

func (c *simulatedCluster) anyEnded(first, n uint64) bool {
	for i := range n {
		if c.task(first + i).State.Ended() {
			return true
		}
	}
	return false
}

// submitViaClient submits through a peer that is never cut off.
func (c *simulatedCluster) submitViaClient(spec plane.Spec) uint64 {
	c.t.Helper()
	spec.Runtime = cmp.Or(spec.Runtime, "auto")
	spec.Home = "host-a"
	if spec.Name == "" {
		spec.Name = "sleep"
	}
	res, err := c.state.Peer("client").Propose(c.t.Context(),
		&plane.Submit{Program: []byte("x"), Tasks: []plane.Spec{spec}})
	if err != nil {
		c.t.Fatal(err)
	}
	return res.ID
}
