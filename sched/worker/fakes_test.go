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

// machines runs programs that only pass time. It fails the test if two attempts of a task run at the same time. A
// frozen attempt does not run, and must not continue while another one does.
type machines struct {
	t      *testing.T
	mu     sync.Mutex
	active map[uint64]string
	ran    map[string]int // number of attempts by peer
}

// runs notes that an attempt, named by its peer and job, starts or stops running.
func (m *machines) runs(task uint64, attempt string, is bool) {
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

func newMachines(t *testing.T) *machines {
	return &machines{t: t, active: map[uint64]string{}, ran: map[string]int{}}
}

// fakeMachine is the machine of a peer.
type fakeMachine struct {
	all  *machines
	peer string
}

func (m fakeMachine) Runtimes() []string { return []string{"auto"} }

var errImpossible = errors.New("this machine cannot run it")

func (m fakeMachine) Start(ctx context.Context, j Job) (Process, error) {
	if j.Task.Name == "impossible" || (j.Task.OnDrive() && j.Mount == "") {
		return nil, errImpossible
	}
	ctx, stop := context.WithCancel(ctx)
	p := &sleeper{m: m, j: j, ctx: ctx, stop: stop, done: make(chan struct{}), since: time.Now(),
		turned: make(chan struct{}, 1)}
	p.runs(true)
	m.all.mu.Lock()
	m.all.ran[m.peer]++
	m.all.mu.Unlock()
	go p.run()
	return p, nil
}

// sleeper uses the CPU time of its task's estimate. It succeeds unless its name is "fail". If its name is "linger" it
// does not end before it is killed. If it is "picky" it runs on host-b only.
type sleeper struct {
	m    fakeMachine
	j    Job
	ctx  context.Context
	stop context.CancelFunc
	done chan struct{}
	end  plane.Ending

	mu     sync.Mutex
	over   bool
	frozen bool
	used   time.Duration // before since
	since  time.Time
	turned chan struct{} // one slot: frozen has changed
}

func (p *sleeper) runs(is bool) { p.m.all.runs(p.j.Task.ID, p.m.peer+" "+p.j.ID, is) }

func (p *sleeper) run() {
	defer close(p.done)
	fmt.Fprintf(p.j.Output.Writer(Stdout), "attempt %d\n", p.j.Task.Attempt)
	p.end = plane.Ending{Cause: plane.Exited, Result: []byte(`"` + p.m.peer + `"`)}
	if p.j.Task.Name == "fail" || (p.j.Task.Name == "picky" && p.m.peer != "host-b") {
		p.end.ExitCode = 1
	}

	for left := p.left(); left > 0; left = p.left() {
		t := time.NewTimer(left)
		select {
		case <-p.ctx.Done():
			p.end = plane.Ending{Cause: "killed", ExitCode: 137}
		case <-t.C:
		case <-p.turned:
		}
		t.Stop()
		if p.ctx.Err() != nil {
			break
		}
	}

	p.end.Used = int64(p.CPU())
	p.mu.Lock()
	defer p.mu.Unlock()
	p.over = true
	p.runs(false)
}

// left returns how long it would still run.
func (p *sleeper) left() time.Duration {
	used := p.CPU()
	p.mu.Lock()
	defer p.mu.Unlock()
	if left := time.Duration(p.j.Task.Estimate) - used; left <= 0 || !p.frozen {
		return left
	}
	return time.Hour
}

func (p *sleeper) freeze(frozen bool) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.frozen == frozen || p.over || p.ctx.Err() != nil {
		return nil
	}
	p.runs(!frozen)
	p.frozen = frozen
	if frozen {
		p.used += time.Since(p.since)
	}
	p.since = time.Now()
	select {
	case p.turned <- struct{}{}:
	default:
	}
	return nil
}

func (p *sleeper) Stop(grace time.Duration) {
	if p.j.Task.Name != "linger" {
		grace = 0
	}
	time.AfterFunc(grace, p.stop)
}

// LackedRuntime implements MissingRuntimeReporter.
func (p *sleeper) LackedRuntime() bool {
	<-p.done
	return p.j.Task.Name == "picky" && p.m.peer != "host-b"
}

func (p *sleeper) Wait() plane.Ending { <-p.done; return p.end }
func (p *sleeper) Freeze() error      { return p.freeze(true) }
func (p *sleeper) Thaw() error        { return p.freeze(false) }

func (p *sleeper) CPU() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.frozen {
		return p.used
	}
	return p.used + time.Since(p.since)
}

// host is a peer: its daemon and, while it runs, its worker.
type host struct {
	log    *linktest.Peer
	m      fakeMachine
	dir    string
	mount  string
	worker *Worker
	stop   func()

	options func(*Options) // may be nil
}

func (h *host) start() {
	ctx, cancel := context.WithCancel(context.Background())
	begun := time.Now()
	opts := Options{Daemon: h.log, Launcher: h.m, Dir: h.dir, Slots: 2, Rest: h.log.ReportWhileIdle,
		Mount: func() string { return h.mount }}
	if h.options != nil {
		h.options(&opts)
	}
	h.worker = New(opts)
	h.worker.clock = func() time.Duration { return time.Since(begun) + 1 }
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if err := h.worker.Run(ctx); err != nil {
			h.m.all.t.Error(err)
		}
	}()
	h.stop = func() {
		cancel()
		<-ended
	}
}

// crash ends the worker like a kill: the log is not told.
func (h *host) crash() {
	h.log.Cut(true)
	h.stop()
	h.log.Cut(false)
}

// lab is a cluster of hosts in virtual time.
type lab struct {
	t     *testing.T
	c     *linktest.Cluster
	m     *machines
	hosts []*host
}

func newLab(t *testing.T, n int) *lab {
	l := &lab{t: t, c: linktest.New(t), m: newMachines(t)}
	ctx, cancel := context.WithCancel(context.Background())
	rung := make(chan struct{})
	go func() { defer close(rung); l.c.Ring(ctx) }()

	for i := range n {
		name := fmt.Sprintf("host-%c", 'a'+i)
		h := &host{log: l.c.Peer(name), m: fakeMachine{l.m, name}, dir: t.TempDir()}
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

func (l *lab) submit(specs ...plane.Spec) uint64 {
	l.t.Helper()
	for i := range specs {
		specs[i].Runtime, specs[i].Home = "auto", "host-a"
		if specs[i].Name == "" {
			specs[i].Name = "sleep"
		}
	}
	res, err := l.hosts[0].log.Propose(l.t.Context(), &plane.Submit{Program: []byte("x"), Tasks: specs})
	if err != nil {
		l.t.Fatal(err)
	}
	return res.ID
}

func (l *lab) task(id uint64) plane.Task {
	l.t.Helper()
	r, _, err := l.hosts[0].log.Ask(l.t.Context(), plane.Ask{What: plane.AskTask, Number: id}, false)
	if err != nil {
		l.t.Fatal(err)
	}
	return r.Tasks[0]
}

// wait lets time pass until a task has ended.
func (l *lab) wait(id uint64) plane.Task {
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

func sleep(d time.Duration) plane.Spec { return plane.Spec{Estimate: int64(d)} }

// virtual runs a test in virtual time.
func virtual(t *testing.T, fn func(t *testing.T)) { clocktest.Run(t, fn) }

func (l *lab) anyEnded(first, n uint64) bool {
	for i := range n {
		if l.task(first + i).State.Ended() {
			return true
		}
	}
	return false
}

// submitSurely submits through a peer that is never cut off.
func (l *lab) submitSurely(s plane.Spec) uint64 {
	l.t.Helper()
	s.Runtime = "auto"
	s.Home = "host-a"
	if s.Name == "" {
		s.Name = "sleep"
	}
	res, err := l.c.Peer("client").Propose(l.t.Context(), &plane.Submit{Program: []byte("x"), Tasks: []plane.Spec{s}})
	if err != nil {
		l.t.Fatal(err)
	}
	return res.ID
}
