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
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"dfs/cluster/clock"
	"dfs/cluster/seal"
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
