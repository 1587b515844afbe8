package worker

import (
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
func (m *attemptTracker) setRunning(task uint64, attempt string, is bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	other := m.active[task]
	switch {
	case !is && other == attempt:
		delete(m.active, task)
	case is && other != "" && other != attempt:
		m.t.Errorf("task %d runs as %s and as %s", task, other, attempt)
	case is:
		m.active[task] = attempt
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

func (m fakeMachine) Start(ctx context.Context, j Job) (Process, error) {
	if j.Task.Name == "impossible" || (j.Task.OnDrive() && j.Mount == "") {
		return nil, errImpossible
	}
	ctx, stop := context.WithCancel(ctx)
	p := &fakeProcess{
		machine:       m,
		job:           j,
		ctx:           ctx,
		stop:          stop,
		done:          make(chan struct{}),
		since:         time.Now(),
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
	end     plane.Ending

	mu            sync.Mutex
	ended         bool
	frozen        bool
	used          time.Duration // before since
	since         time.Time
	frozenChanged chan struct{} // one slot: frozen has changed
}

func (p *fakeProcess) setRunning(is bool) {
	p.machine.tracker.setRunning(p.job.Task.ID, p.machine.peer+" "+p.job.ID, is)
}

func (p *fakeProcess) run() {
	defer close(p.done)
	fmt.Fprintf(p.job.Output.Writer(Stdout), "attempt %d\n", p.job.Task.Attempt)
	p.end = plane.Ending{Cause: plane.Exited, Result: []byte(`"` + p.machine.peer + `"`)}
	if p.job.Task.Name == "fail" || (p.job.Task.Name == "picky" && p.machine.peer != "host-b") {
		p.end.ExitCode = 1
	}

	for left := p.timeLeft(); left > 0; left = p.timeLeft() {
		t := time.NewTimer(left)
		select {
		case <-p.ctx.Done():
			p.end = plane.Ending{Cause: "killed", ExitCode: 137}
		case <-t.C:
		case <-p.frozenChanged:
		}
		t.Stop()
		if p.ctx.Err() != nil {
			break
		}
	}

	p.end.Used = int64(p.CPU())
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
	if left := time.Duration(p.job.Task.Estimate) - used; left <= 0 || !p.frozen {
		return left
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
		p.used += time.Since(p.since)
	}
	p.since = time.Now()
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

func (p *fakeProcess) Wait() plane.Ending { <-p.done; return p.end }
func (p *fakeProcess) Freeze() error      { return p.freeze(true) }
func (p *fakeProcess) Thaw() error        { return p.freeze(false) }

func (p *fakeProcess) CPU() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.frozen {
		return p.used
	}
	return p.used + time.Since(p.since)
}

// workerHost is a peer: its daemon and, while it runs, its worker.
type workerHost struct {
	daemon  *linktest.Peer
	machine fakeMachine
	dir     string
	mount   string
	worker  *Worker
	stop    func()

	options func(*Options) // may be nil
}

func (h *workerHost) start() {
	ctx, cancel := context.WithCancel(context.Background())
	begun := time.Now()
	opts := Options{
		Daemon:   h.daemon,
		Launcher: h.machine,
		Dir:      h.dir,
		Slots:    2,
		Rest:     h.daemon.ReportWhileIdle,
		Mount:    func() string { return h.mount },
	}
	if h.options != nil {
		h.options(&opts)
	}
	h.worker = New(opts)
	h.worker.clock = func() time.Duration { return time.Since(begun) + 1 }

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
	l := &simulatedCluster{t: t, state: linktest.New(t), tracker: newAttemptTracker(t)}
	ctx, cancel := context.WithCancel(context.Background())
	rung := make(chan struct{})
	go func() { defer close(rung); l.state.RunAlarms(ctx) }()

	for i := range n {
		name := fmt.Sprintf("host-%c", 'a'+i)
		h := &workerHost{daemon: l.state.Peer(name), machine: fakeMachine{l.tracker, name}, dir: t.TempDir()}
		h.start()
		l.hosts = append(l.hosts, h)
	}

	t.Cleanup(func() {
		for _, h := range l.hosts {
			h.stop()
		}
		cancel()
		<-rung
	})
	return l
}

func (l *simulatedCluster) submit(specs ...plane.Spec) uint64 {
	l.t.Helper()
	for i := range specs {
		specs[i].Runtime, specs[i].Home = "auto", "host-a"
		if specs[i].Name == "" {
			specs[i].Name = "sleep"
		}
	}
	res, err := l.hosts[0].daemon.Propose(l.t.Context(), &plane.Submit{Program: []byte("x"), Tasks: specs})
	if err != nil {
		l.t.Fatal(err)
	}
	return res.ID
}

func (l *simulatedCluster) task(id uint64) plane.Task {
	l.t.Helper()
	r, _, err := l.hosts[0].daemon.Ask(l.t.Context(), plane.Ask{What: plane.AskTask, Number: id}, false)
	if err != nil {
		l.t.Fatal(err)
	}
	return r.Tasks[0]
}

// waitForEnd lets time pass until a task has ended.
func (l *simulatedCluster) waitForEnd(id uint64) plane.Task {
	l.t.Helper()
	for range 5_000 {
		if t := l.task(id); t.State.Ended() {
			return t
		}
		time.Sleep(100 * time.Millisecond)
	}
	l.t.Fatalf("it never ends: %+v", l.task(id))
	return plane.Task{}
}

func sleepSpec(d time.Duration) plane.Spec { return plane.Spec{Estimate: int64(d)} }

// inVirtualTime runs a test in virtual time.
func inVirtualTime(t *testing.T, fn func(t *testing.T)) { clocktest.Run(t, fn) }

func (l *simulatedCluster) anyEnded(first, n uint64) bool {
	for i := range n {
		if l.task(first + i).State.Ended() {
			return true
		}
	}
	return false
}

// submitViaClient submits through a peer that is never cut off.
func (l *simulatedCluster) submitViaClient(s plane.Spec) uint64 {
	l.t.Helper()
	s.Runtime = "auto"
	s.Home = "host-a"
	if s.Name == "" {
		s.Name = "sleep"
	}
	res, err := l.state.Peer("client").Propose(l.t.Context(),
		&plane.Submit{Program: []byte("x"), Tasks: []plane.Spec{s}})
	if err != nil {
		l.t.Fatal(err)
	}
	return res.ID
}
