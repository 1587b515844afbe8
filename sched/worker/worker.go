// Package worker runs the tasks of one peer. It takes the tasks that assign.Plan gives to this peer, runs them with a
// Launcher, stores their output, and reports how they ended.
//
// The log decides which attempts run here. The worker starts the attempts that it finds in the log, and ends the
// attempts that are no longer there. So lost answers, restarts of the sidecar and partitions need no code of their own.
//
// All attempts belong to one session, which is renewed until a minute after the last attempt has ended. If renewals
// fail for too long, the worker freezes the attempts, and ends them before the log gives their tasks to other peers.
// The session of an earlier sidecar of this machine is closed at once, because its programs died with it.
package worker

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"dfs/cluster/clock"
	"dfs/cluster/fault"
	"dfs/cluster/seal"
	"dfs/sched/assign"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
)

// Options of a Worker. Daemon, Launcher and Dir are required.
type Options struct {
	Daemon   link.Daemon
	Launcher Launcher
	Dir      string        // a local directory for output and secrets
	Slots    int           // tasks that run at once; default one for each CPU that this process may use
	Gate     func() string // HOST:PORT of the JSON protocol, for reports; may be nil
	Mount    func() string // where the drive is mounted, "" if it is not; may be nil
	Logger   *slog.Logger  // may be nil

	// Cipher returns the cipher for everything in Dir. nil: the files are not encrypted.
	Cipher func(context.Context) (*seal.Local, error)
}

// Launcher starts attempts on this machine.
type Launcher interface {
	// Runtimes returns the runtimes that work here, with the names of plane.Runtimes.
	Runtimes() []string
	// Start starts an attempt. The attempt ends with ctx, and none of its processes is left when Wait returns. An error
	// is final: the task fails, and no other peer tries it.
	Start(ctx context.Context, j Job) (Process, error)
}

// Process is a running attempt.
type Process interface {
	Wait() plane.Ending
	Freeze() error // returns when it uses no CPU
	Thaw() error
	CPU() time.Duration // CPU time so far
	// Stop asks the program to end, and kills it after grace. It does not wait. The attempt has failed then, with the
	// exit code of the program.
	Stop(grace time.Duration)
}

// Hearer is a Process whose program receives signals, such as INT.
type Hearer interface{ Signal(name string) error }

// Picky is a Process whose program may need a runtime that this machine lacks.
type Picky interface {
	// Unfit reports, after Wait, that the program has had no effect here, and that another machine may be able to run
	// it.
	Unfit() bool
}

// Job describes an attempt for a Launcher.
type Job struct {
	ID       string // unique on this peer while it runs
	Task     plane.Task
	Program  []byte
	Restored []byte // the newest checkpoint of an earlier attempt, or nil
	Mount    string // where the drive is mounted, or ""
	Out      string // directory on the drive for the files of the task, or ""
	Output   *Output
	Feed     *Feed                                         // standard input, or nil
	Keep     func(ctx context.Context, state []byte) error // stores a checkpoint
}

// Times of a worker.
const (
	leaseTTL    = 6 * time.Second // without a renewal for so long, the tasks of a peer run elsewhere
	renewEvery  = time.Second
	leaseMargin = 3 * time.Second // all attempts are frozen so long before the session ends
	idleFor     = time.Minute     // without attempts for so long, the session is closed
	closeWithin = 2 * time.Second
	graceMax    = 4 * time.Second // between TERM and KILL when the worker ends
	opWithin    = 10 * time.Second
	tellEvery   = time.Second
	againAfter  = 200 * time.Millisecond
	stepEvery   = 5 * time.Millisecond   // least time between two looks at the list of tasks
	fullEvery   = 25 * time.Millisecond  // replaces stepEvery for other peers' changes while this peer has no room
	aheadFor    = 100 * time.Millisecond // work for each slot that is taken before the slot is free
	aheadMax    = 8                      // tasks taken ahead for each slot
	givenBack   = 500 * time.Millisecond // a task that has no slot by then is given back
	comesWithin = 150 * time.Millisecond // a peer that has not taken a task by then is passed over
	comesNext   = 50 * time.Millisecond  // after that, one more peer may try after each such interval
	behindEvery = 100 * time.Millisecond // between two searches for runnable tasks behind blocked tasks
)

// Worker runs tasks. Safe for concurrent use.
type Worker struct {
	o       Options
	clock   func() time.Duration
	wake    chan struct{} // one slot: look at the list of tasks again
	news    chan struct{} // one slot: the list has changed
	meter   meter
	outputs outputs
	turns   *turns
	ended   sync.WaitGroup // of attempts
	secrets sync.RWMutex   // read-locked to change a secret's file; write-locked by encryptSecrets

	mu      sync.Mutex
	session uint64
	renewed time.Duration       // by clock: begin of the last successful renewal
	busy    time.Duration       // when there was an attempt last
	usual   time.Duration       // average time of attempts
	own     map[uint64]*attempt // by token, until the log has forgotten them
	feeds   map[uint64]*Feed    // by task, of running tasks that are fed

	// used by work only
	full     bool                     // this peer has no room for more tasks
	later    *time.Timer              // calls look, nil: no step has asked for it
	laterAt  time.Duration            // when later fires
	behind   time.Duration            // when it last looked behind tasks that cannot run now
	waiting  map[uint64]time.Duration // since when the plan gives a task to other peers
	unfit    unfit
	undriven undriven
}

// New makes a Worker. It works while Run runs.
func New(o Options) *Worker {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Mount == nil {
		o.Mount = func() string { return "" }
	}
	if o.Gate == nil {
		o.Gate = func() string { return "" }
	}
	if o.Slots <= 0 {
		o.Slots = cpus()
	}
	if o.Cipher == nil {
		o.Cipher = func(context.Context) (*seal.Local, error) { return nil, nil }
	}
	return &Worker{o: o, clock: clock.Boot, wake: make(chan struct{}, 1),
		news: make(chan struct{}, 1), turns: newTurns(),
		outputs: outputs{dir: filepath.Join(o.Dir, "output"), cipher: o.Cipher, silent: silent{most: silentMax}},
		own:     map[uint64]*attempt{}, feeds: map[uint64]*Feed{}, undriven: undriven{}}
}

// Run takes and runs tasks until ctx ends. Then it ends the running ones, which may take graceMax, and gives their
// tasks back to the cluster.
func (w *Worker) Run(ctx context.Context) error {
	if err := w.outputs.open(); err != nil {
		return err
	}
	defer w.outputs.silent.close()
	var all sync.WaitGroup
	all.Go(func() { w.follow(ctx) })
	all.Go(func() { w.encryptOlder(ctx) })
	renewed, expire := context.WithCancel(context.WithoutCancel(ctx)) // while programs end, no other peer may run them
	var lease sync.WaitGroup
	lease.Go(func() { w.keep(renewed) })
	slots, stop := context.WithCancel(context.WithoutCancel(ctx)) // a frozen attempt must continue to its end
	var cpus sync.WaitGroup
	for range w.o.Slots {
		cpus.Go(func() { w.turns.slot(slots) })
	}
	w.work(ctx)
	all.Wait()
	w.endAll()
	late := time.AfterFunc(graceMax, w.abandon)
	w.ended.Wait()
	late.Stop()
	expire()
	lease.Wait()
	stop()
	cpus.Wait()
	w.close(context.WithoutCancel(ctx))
	return nil
}

// Mount returns where the drive is mounted on this peer, "" if it is not.
func (w *Worker) Mount() string { return w.o.Mount() }

// look makes work look at the list of tasks again.
func (w *Worker) look() { signal(w.wake) }

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// lookIn schedules a call of look after d, unless an earlier call is scheduled already. Only step uses it.
func (w *Worker) lookIn(d time.Duration) {
	if at := w.clock() + d; w.later == nil || at < w.laterAt {
		if w.later != nil {
			w.later.Stop()
		}
		w.later, w.laterAt = time.AfterFunc(d, w.look), at
	}
}

// follow wakes the work loop whenever tasks have changed.
func (w *Worker) follow(ctx context.Context) {
	for ctx.Err() == nil {
		_ = w.o.Daemon.Follow(ctx, func(topics []string) { // however it ends, it is started again
			for _, t := range topics {
				if t == plane.TopicTasks {
					signal(w.news)
				}
			}
			if topics == nil {
				signal(w.news)
			}
		})
		clock.Sleep(ctx, againAfter)
	}
}

// work looks at the list of tasks when it has changed, and every second, because other peers may have become slow.
func (w *Worker) work(ctx context.Context) {
	for !w.buryPredecessor(ctx) {
		if ctx.Err() != nil {
			return
		}
		clock.Sleep(ctx, againAfter)
	}
	tick := time.NewTicker(tellEvery)
	defer tick.Stop()
	w.tell(ctx)
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			w.tell(ctx)
		case <-w.wake:
		case <-w.news:
		}
		if err := w.step(ctx, false); err != nil && ctx.Err() == nil && !errors.Is(err, fault.Unreachable) {
			w.o.Logger.Warn("cannot read the list of tasks", "err", err)
		}
		clock.Sleep(ctx, stepEvery)
		if w.full {
			w.doze(ctx)
		}
	}
}

// doze waits for the end of an attempt of this peer. Until then this peer has no room, and the tasks of other peers do
// not matter. doze does not wait for long, because this peer's own tasks may be cancelled meanwhile.
func (w *Worker) doze(ctx context.Context) {
	over := time.NewTimer(fullEvery)
	defer over.Stop()
	select {
	case <-ctx.Done():
	case <-over.C:
	case <-w.wake:
		w.look()
	}
}

// tell reports the capacity of this machine.
func (w *Worker) tell(ctx context.Context) {
	bound, cancel := context.WithTimeout(ctx, tellEvery)
	defer cancel()
	runtimes := plane.RuntimesOf(w.o.Launcher.Runtimes()...)
	if w.o.Mount() == "" {
		runtimes |= plane.Unmounted
	}
	_ = w.o.Daemon.Tell(bound, plane.Report{ // an error: the next report follows soon
		Slots: uint64(w.o.Slots), Room: w.room(), Busy: w.meter.others(w.used()), Memory: memoryFree(),
		Runtimes: runtimes, Gate: w.o.Gate(),
	})
}

// room returns how many tasks this peer takes: one for each slot. If tasks are short it takes more, as many as run
// within aheadFor and at most aheadMax for each slot.
func (w *Worker) room() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	ahead := 0
	if w.usual > 0 {
		ahead = min(int(aheadFor/w.usual), aheadMax)
	}
	return uint64(w.o.Slots * (1 + ahead))
}

// took adds the time of an attempt to the average.
func (w *Worker) took(d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.usual += (max(d, time.Millisecond) - w.usual) / 4
}

// step aligns the running attempts with the log, and takes the tasks of this peer.
func (w *Worker) step(ctx context.Context, fresh bool) error {
	w.full = false
	if w.later != nil {
		w.later.Stop()
		w.later = nil
	}
	bound, cancel := context.WithTimeout(ctx, opWithin)
	defer cancel()
	r, _, err := w.o.Daemon.Ask(bound, plane.Ask{What: plane.AskWork}, fresh)
	if err != nil {
		return err
	}
	if err := w.turns.follow(r.Schedule); err != nil {
		return err
	}
	if !w.align(ctx, r.Attempts, fresh) {
		return w.step(ctx, true) // an old answer cannot end an attempt
	}
	self := w.o.Daemon.Self()
	if w.vacate(ctx, slices.ContainsFunc(r.Reports,
		func(x plane.Report) bool { return x.Peer == self && x.Drains() })) {
		return nil
	}
	mine, idle := w.plan(r, self)
	if now := w.clock(); len(mine) > 0 || !r.More || !idle { // enough tasks to take, a complete list, or a full peer
	} else if left := w.behind + behindEvery - now; left > 0 {
		w.lookIn(left)
	} else {
		w.behind = now
		if r, _, err = w.o.Daemon.Ask(bound, plane.Ask{What: plane.AskWork, Own: true}, fresh); err != nil {
			return err
		}
		mine, _ = w.plan(r, self)
	}
	if mine, err = w.ableTo(bound, mine); err != nil {
		return err
	}
	take := &plane.Take{Peer: self}
	for _, c := range mine {
		take.IDs, take.Why = append(take.IDs, c.Task), append(take.Why, c.Why)
	}
	if len(take.IDs) == 0 {
		return nil
	}
	if take.Session, err = w.open(bound, self); err != nil {
		return err
	}
	res, err := w.o.Daemon.Propose(bound, take)
	if err != nil || slices.ContainsFunc(res.Tokens, func(t uint64) bool { return t != 0 }) {
		w.look() // taken tasks are found in the log, even if the answer is lost
		if err == nil && w.rests() {
			return w.step(ctx, false) // this peer is idle, so start the task now instead of in the next step
		}
	}
	return err
}

// rests reports whether this peer has no attempts.
func (w *Worker) rests() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.own) == 0
}

// plan returns the tasks that this peer should take: the tasks that the common plan gives to it, and the tasks that
// another peer should have taken but has not. That peer may be gone, or may have planned with other hints. idle means
// that this peer has room for more tasks than it gets.
func (w *Worker) plan(r plane.Reply, self string) (mine []assign.Choice, idle bool) {
	now := w.clock()
	r.Work = w.undriven.others(r.Work)
	ready := map[uint64]plane.Ready{}
	for _, t := range r.Work {
		ready[t.ID] = t
	}
	peers := assign.Peers(r)
	plan := assign.Plan(r.Work, peers, r.Bank.Free())
	me := slices.IndexFunc(peers, func(p assign.Peer) bool { return p.Peer == self })
	if me < 0 {
		return nil, false // this peer is not a member yet
	}
	waiting := map[uint64]time.Duration{}
	next := time.Duration(0)
	for _, c := range plan {
		if w.unfit.avoids(c.Task, now) {
			continue
		}
		if c.Peer == self {
			mine = append(mine, c)
			continue
		}
		since, seen := w.waiting[c.Task]
		if !seen {
			since = now
		}
		waiting[c.Task] = since
		switch left := comesWithin + time.Duration(assign.Turn(self, peers, c.Task))*comesNext - (now - since); {
		case left > 0:
			if next == 0 || left < next {
				next = left
			}
		case !peers[me].Refuses(ready[c.Task]):
			why := c.Peer + " was chosen and did not take it"
			mine = append(mine, assign.Choice{Task: c.Task, Peer: self, Why: why})
			peers[me].Gets(ready[c.Task])
		}
	}
	w.waiting = waiting
	if next > 0 {
		w.lookIn(next)
	}
	w.full = peers[me].Running >= peers[me].Room
	return mine, peers[me].Here && !w.full
}
