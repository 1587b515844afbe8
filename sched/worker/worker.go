// Package worker runs the tasks of one peer. It is part of the sidecar. It takes the tasks that assign.Plan assigns to
// this peer, runs them with a Launcher, stores their output, and reports how they ended.
//
// To take a task means to propose a plane.Take op. If the op succeeds, the replicated state lists an attempt for this
// peer. An attempt is one run of a task. The attempt then waits for a slot, which is the right to use one CPU
// (cpuslots.go). When its program has ended, the worker proposes a plane.Finish op (attempt.go).
//
// The work loop (loop.go) repeats one step. The step compares the attempts that the state lists for this peer with the
// attempts that really run on this machine. It starts listed attempts that do not run yet, and kills running attempts
// that are no longer listed. Then it takes new tasks. Because each step begins with this comparison, failures need no
// special code. If the answer to a Take op is lost, for example, the next step still finds the attempt in the state.
//
// While no task is ready and none runs here, the work loop sleeps, and the daemon keeps this peer's report up to date
// (idle.go).
//
// All attempts of a worker belong to one session (plane.Session), which the worker renews every second (session.go).
// After six seconds without a renewal the session expires, and other peers may take its tasks. A task should never run
// on two peers at once. So a worker that cannot renew its session freezes its programs after three seconds, and kills
// them after six. Programs that no other peer would start again stay frozen until the log answers. When a sidecar
// crashes, its programs die with it. The restarted sidecar therefore closes the old session at once, so that the tasks
// can run again without waiting for the expiry. Old attempts get more time than six seconds (outage.go).
package worker

import (
	"context"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blockstore/crypt"
	"dfs/cluster/machine"
	"dfs/cluster/people"
	"dfs/net/clock"
	"dfs/sched/gpu"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
	"dfs/sched/trust"
)

// Options of a Worker. Daemon, Launcher and Dir are required.
type Options struct {
	Daemon   link.Daemon
	Launcher Launcher
	Dir      string        // a local directory for the tasks' output, and the details of confidential tasks
	Slots    int           // CPUs of this machine; default: all usable ones
	Gate     func() string // HOST:PORT of this peer's JSON protocol, which is gossiped to others; may be nil
	Mount    func() string // where the drive is mounted, "" if it is not; may be nil
	Logger   *slog.Logger  // may be nil
	IDs      people.IDs    // translate the users of tasks, which have the drive's numbers in the log

	Limits     Limits        // see also SetLimits
	MemoryFree func() uint64 // default: that of this machine

	// FindCards returns the GPUs that this machine offers. Run calls it once. It may be nil.
	FindCards func(context.Context) []plane.Card

	WholeSandbox  bool // no layer of the sandbox is missing, so the tasks of a task group's members may run here
	MemberNetwork bool // these tasks may use the network

	Admission Admission

	Trust *trust.Client // knows the tasks that may lack the sandbox; nil: there are none

	// Cipher returns the cipher for the files in Dir. If Cipher is nil, the files are not encrypted.
	Cipher func(context.Context) (*crypt.LocalCipher, error)
	// Deadline kills all programs after a time, without the help of this process. Each call replaces the last one, and
	// 0 means never. It must not block, and may be nil.
	Deadline func(time.Duration)
	// Rest is link.Rester.ReportWhileIdle. If it is set, the worker sleeps while there are no tasks, and its owner must
	// call Changed.
	Rest func(context.Context, plane.Report) error
	// MountHealth is link.Remote.MountHealth. If it is nil, no outage harms the mount.
	MountHealth func(ctx context.Context, withFiles bool) (link.MountHealth, error)
	// LogWriteBack is link.Remote.LogWriteBack. It may be nil.
	LogWriteBack func(ctx context.Context, age time.Duration, processes []uint32) error

	AddedAge time.Duration // for tests: attempts get the extensions of so much older ones
}

// IDs returns Options.IDs.
func (w *Worker) IDs() people.IDs { return w.opts.IDs }

// Trust returns Options.Trust.
func (w *Worker) Trust() *trust.Client { return w.opts.Trust }

// Launcher starts attempts on this machine.
type Launcher interface {
	// Runtimes returns the runtimes that work here, with the names of plane.Runtimes.
	Runtimes() []string
	// Start starts an attempt. Cancelling ctx kills the attempt. When Wait of the returned Process returns, all
	// processes of the attempt must be gone. If Start returns an error, the task fails for good: it is not retried on
	// any peer.
	Start(ctx context.Context, j Job) (Process, error)
}

// Process is a running attempt.
type Process interface {
	Wait() plane.Ending
	Freeze() error // returns once the attempt's processes have stopped
	Thaw() error
	CPU() time.Duration // CPU time so far
	// Stop sends SIGTERM to the program, and SIGKILL when the grace period has passed. It does not wait. The attempt
	// then counts as failed even if the program exits with 0, but Wait still reports the program's exit code.
	Stop(grace time.Duration)
}

// Signaler is a Process whose program receives signals, such as INT.
type Signaler interface{ Signal(name string) error }

// MissingRuntimeReporter is a Process that may find out only after its start that this machine cannot run the program.
// That happens only to scripts that were submitted below level.NoSurprises, and turn out to need python3.
type MissingRuntimeReporter interface {
	// LackedRuntime reports whether the program failed because this machine lacks a runtime, before the program had any
	// effect. It is then safe to run the task on another machine. Call LackedRuntime after Wait.
	LackedRuntime() bool
}

// PIDReporter is a Process that knows by which processes the mount recognises its changes.
type PIDReporter interface {
	// PIDs returns the children of this process that have worked for the attempt. Call PIDs after Wait.
	PIDs() []uint32
	// CurrentPIDs returns those that work for it now. It may be called at any time.
	CurrentPIDs() []uint32
}

// FileLossReporter is a Process that fails if its program leaves files that are lost with the attempt.
type FileLossReporter interface {
	// LostFiles reports whether the attempt has failed for that reason alone. Call LostFiles after Wait.
	LostFiles() bool
}

// Job describes an attempt for a Launcher.
type Job struct {
	ID             string     // identifies the attempt on this peer
	Task           plane.Task // its user has the numbers of this machine
	Program        []byte
	Restored       []byte // the newest checkpoint (data to resume from) that an earlier attempt saved, or nil
	Mount          string // where the drive is mounted, or ""
	Out            string // directory on the drive for this attempt's output files, or ""
	Output         *Output
	Feed           *Feed                                         // standard input, or nil
	SaveCheckpoint func(ctx context.Context, state []byte) error // stores a checkpoint

	Trusted bool // see package sched/trust

	Cards *gpu.Set // the only GPUs that it may use; nil: it is in the sandbox, or the machine offers none
}

// Times of a worker.
const (
	sessionTTL         = 6 * time.Second // the session expires after this time without a renewal
	renewInterval      = time.Second
	freezeMargin       = 3 * time.Second // attempts are frozen this long before the session expires
	killMargin         = time.Second / 4 // and killed this long before, if the worker hangs
	frozenWaitMax      = time.Minute     // frozen attempts wait this long after a possible expiry for an answer
	sessionIdleTimeout = time.Minute     // the session is closed after this time without attempts
	closeTimeout       = 2 * time.Second
	shutdownGrace      = 4 * time.Second // time between TERM and KILL when the worker shuts down
	opTimeout          = 10 * time.Second
	reportInterval     = time.Second
	retryDelay         = 200 * time.Millisecond
	stepPauseMin       = 5 * time.Millisecond   // shortest pause between two steps of the work loop
	pauseWhenFull      = 25 * time.Millisecond  // additional pause while this peer has no room for more tasks
	prefetchWindow     = 100 * time.Millisecond // total run time of the tasks taken in advance for each slot
	prefetchMax        = 8                      // limit on the tasks taken in advance for each slot
	giveBackAfter      = 500 * time.Millisecond // a task that waits this long for a slot may be given to other peers
	takeTimeout        = 150 * time.Millisecond // if the chosen peer has not taken a task by then, other peers try
	fallbackInterval   = 50 * time.Millisecond  // those other peers try one after the other, this far apart
	fullReadInterval   = 100 * time.Millisecond // pause between two reads of the whole list of ready tasks
)

// Worker runs tasks. Safe for concurrent use.
type Worker struct {
	opts           Options
	clock          func() time.Duration
	stepRequested  chan struct{} // capacity 1: asks the work loop for another step
	tasksChanged   chan struct{} // capacity 1: the list of tasks has changed
	optionsChanged chan struct{} // capacity 1: see Changed
	sessionOpened  chan struct{} // capacity 1: a session was opened
	loadMeter      link.Meter
	outputs        outputStore
	slots          *cpuSlotScheduler
	limits         atomic.Pointer[Limits]
	limitsChanged  atomic.Bool    // since the last report
	hasReported    atomic.Bool    // the daemon has got a report of the capacity
	attemptsWG     sync.WaitGroup // counts the goroutines that run attempts
	closersWG      sync.WaitGroup // counts the goroutines that close abandoned sessions
	secretsMu      sync.RWMutex   // for confidential tasks' files: shared to change one, exclusive to encrypt all

	mountTrustedTill atomic.Int64 // by w.clock; see awaitMount

	admitted admittedUsers

	createdAt  time.Time
	cardsFound chan struct{} // closed when cards is set
	cards      []plane.Card

	mu           sync.Mutex
	session      uint64
	renewedAt    time.Duration // when the last successful renewal of the session was sent, by w.clock
	extraTTL     time.Duration // by which the session lasts longer than sessionTTL
	outage       sessionOutageState
	handover     handoverState
	pausedUntil  time.Duration            // see PauseTaking
	isReloading  bool                     // see StopForReload
	lastActive   time.Duration            // when this peer last had an attempt
	meanDuration time.Duration            // average duration of attempts
	attempts     map[uint64]*localAttempt // by fencing token; an attempt stays until the state no longer lists it
	heldCards    gpu.Set                  // see holdCards
	feeds        map[uint64]*Feed         // by task id: the standard input of running tasks

	// Only the work loop (Worker.workLoop) uses the following fields, so they need no lock.
	isIdleStep     bool                     // the last step found no ready task, and no attempt on this peer
	atCapacity     bool                     // this peer has no room for more tasks
	stepTimer      *time.Timer              // calls requestStep; nil if no step is scheduled
	nextStepAt     time.Duration            // when stepTimer fires
	lastFullRead   time.Duration            // when step last read the whole list of ready tasks
	nextRoomOp     time.Duration            // from when recordRoom may propose again
	plannedSince   map[uint64]time.Duration // by task id: since when this peer has waited for another to take it
	missingRuntime missingRuntimeTasks
	driveTasks     tasksNeedingMount
}

// New returns a Worker, which does nothing until Run is called.
func New(opts Options) *Worker {
	if opts.Logger == nil {
		opts.Logger = slog.New(slog.DiscardHandler)
	}
	if opts.Mount == nil {
		opts.Mount = func() string { return "" }
	}
	if opts.Gate == nil {
		opts.Gate = func() string { return "" }
	}
	if opts.Deadline == nil {
		opts.Deadline = func(time.Duration) {}
	}
	if opts.MountHealth == nil {
		opts.MountHealth = func(context.Context, bool) (link.MountHealth, error) {
			return link.MountHealth{Serves: true}, nil
		}
	}
	if opts.Slots <= 0 {
		opts.Slots = machine.CPUs()
	}
	if opts.MemoryFree == nil {
		opts.MemoryFree = machine.MemoryFree
	}
	if opts.Cipher == nil {
		opts.Cipher = func(context.Context) (*crypt.LocalCipher, error) { return nil, nil }
	}

	w := &Worker{
		opts:           opts,
		clock:          clock.Boot,
		stepRequested:  make(chan struct{}, 1),
		tasksChanged:   make(chan struct{}, 1),
		optionsChanged: make(chan struct{}, 1),
		sessionOpened:  make(chan struct{}, 1),
		createdAt:      time.Now(),
		cardsFound:     make(chan struct{}),
		slots:          newCPUSlotScheduler(),
		outputs: outputStore{
			dir:          filepath.Join(opts.Dir, "output"),
			cipher:       opts.Cipher,
			emptyOutputs: attemptList{namesMax: attemptListMax},
			failures:     attemptList{namesMax: attemptListMax},
		},
		attempts:   map[uint64]*localAttempt{},
		feeds:      map[uint64]*Feed{},
		driveTasks: tasksNeedingMount{},
	}
	if opts.FindCards == nil {
		close(w.cardsFound)
	}
	w.limits.Store(&opts.Limits)
	w.slots.setSlots(w.slotCount())
	return w
}

// Run takes and runs tasks until ctx ends. Then it sends SIGTERM to the running programs, and kills those that are left
// after four seconds (shutdownGrace). Finally it closes the session, so that other peers can take the unfinished tasks.
func (w *Worker) Run(ctx context.Context) error {
	if err := w.outputs.open(); err != nil {
		return err
	}
	defer w.outputs.close()

	var background sync.WaitGroup
	background.Go(func() { w.findCards(ctx) })
	background.Go(func() { w.watchTasks(ctx) })
	background.Go(func() { w.encryptOldFiles(ctx) })
	background.Go(func() { w.watchAdmittedUsers(ctx) })

	// The session is still renewed after ctx has ended. Otherwise it could expire, and another peer could start a task
	// whose program is still shutting down on this machine.
	sessionCtx, stopRenewing := context.WithCancel(context.WithoutCancel(ctx))
	var renewerWG sync.WaitGroup
	renewerWG.Go(func() { w.runSessionRenewal(sessionCtx) })

	// The goroutines that hand out CPU slots also keep running after ctx has ended. With time slices, a program is
	// frozen while it has no slot, and a frozen program could not shut down.
	slotsCtx, stopSlots := context.WithCancel(context.WithoutCancel(ctx))
	var slotRunners sync.WaitGroup
	slotRunners.Go(func() { w.slots.run(slotsCtx) })

	w.workLoop(ctx)
	background.Wait()

	w.endAllAttempts()
	killTimer := time.AfterFunc(shutdownGrace, w.abandonAll)
	w.announceShutdown(sessionCtx)
	w.attemptsWG.Wait()
	killTimer.Stop()

	stopRenewing()
	renewerWG.Wait()
	stopSlots()
	slotRunners.Wait()
	w.closeSession(context.WithoutCancel(ctx))
	return nil
}

// Mount returns where the drive is mounted on this peer, "" if it is not.
func (w *Worker) Mount() string { return w.opts.Mount() }
