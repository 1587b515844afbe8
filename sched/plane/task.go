package plane

import (
	"encoding/json"
	"path"
	"slices"
	"strconv"

	"dfs/cluster/fault"
)

// Keys of tasks:
//
//	03 'T' id                       task
//	03 'G' first                    batch: the tasks of one submission; first is the id of its first task
//	03 'B' first                    program of a batch; command lines and confidential tasks have none
//	03 'R' order kind 00 rank id    index of ready tasks; kind is the runtime, or @ and the only allowed peer
//	03 'U' id                       running attempt
//	03 'P' batch id                 task of an array that waits for its turn
//	03 'A' id dependent             the task "dependent" waits for the end of task id (--after)
//	03 'E' end id                   ended task, oldest first
//	03 'Y' key                      idempotency key: the batch that was submitted with it
//	03 'C' id                       checkpoint, from which the task resumes
//	03 'S'                          the discipline, and the counts of tasks
const (
	keyTask       = 'T'
	keyBatch      = 'G'
	keyProgram    = 'B'
	keyReady      = 'R'
	keyAttempt    = 'U'
	keyParked     = 'P'
	keyDependent  = 'A'
	keyEnded      = 'E'
	keySubmitted  = 'Y'
	keyCheckpoint = 'C'
	keySchedule   = 'S'
)

// TopicTasks is the topic of ready and running tasks.
const TopicTasks = "t"

// TopicTask returns the topic of a task.
func TopicTask(id uint64) string { return TopicTasks + strconv.FormatUint(id, 10) }

// TaskState is the state of a task.
type TaskState uint8

// The states of tasks. Waits says what a pending task waits for.
const (
	TaskPending TaskState = iota
	TaskRunning
	TaskDone
	TaskFailed
	TaskCancelled
)

var taskStateText = [...]string{"pending", "running", "done", "failed", "cancelled"}

func (s TaskState) String() string {
	if int(s) < len(taskStateText) {
		return taskStateText[s]
	}
	return "unknown"
}

// Ended reports whether a task in this state has ended.
func (s TaskState) Ended() bool { return s >= TaskDone }

// WaitReason is the reason why a pending task does not run.
type WaitReason uint8

// The reasons.
const (
	ForPeer       WaitReason = iota // for a peer to take it: the task is ready
	ForBackoff                      // for the end of the pause after a failed attempt
	ForDependency                   // for the end of the tasks in its After
	ForArray                        // for the end of another task of its array, which is at its limit (Batch.AtOnce)
)

// Spec describes what a task does. The program is not part of it, but is stored once for the whole Batch. For a
// confidential task, the log has only the fields Home, Private, Priority, Retries, Once and After. The other fields are
// stored on the peer Home.
//
// That peer stores a Spec and an Ending as JSON (worker.Secret), so the names of their fields must not change.
type Spec struct {
	Name     string   // of the program, for people
	Runtime  string   // auto, starlark, native, wasm
	Function string   // of the program
	Args     []byte   // of the function: a JSON array
	Command  []string // a command line; with a program, its arguments
	Dir      string   // working directory: a path on the drive, or ""
	Mount    string   // the submitter's mount point; the program finds the drive at the same path
	Out      string   // directory on the drive that gets the files of DFS_OUT after a success
	Reads    []string // directories on the drive that contain the inputs
	Env      []string

	Priority int64  // higher first
	Estimate int64  // expected nanoseconds; 0: the time of similar earlier tasks
	Retries  uint64 // further attempts after a failure
	Timeout  int64  // nanoseconds; 0 the default
	CPU      int64  // CPU time of all its processes in nanoseconds; 0 the default
	Memory   int64  // bytes; 0 the default
	Output   int64  // bytes; 0 the default
	Network  bool
	Fed      bool   // its submitter sends its standard input while it runs
	Columns  uint64 // of its terminal; 0: it has none
	Rows     uint64
	Once     bool // no second attempt if the peer of the first is lost

	Input uint64       // number of blocks of the input files
	Near  []PeerBlocks // the peers that held most of these blocks at submission

	Home    string // the peer where it was submitted
	Private string // for a confidential task: the name of its secret on peer Home
	After   []uint64
	Claims  []Amount // claims of the bank's resources while it runs
	Index   uint64   // index in its array
	Parent  uint64   // the process that spawned it; 0: none
	// Same is the key in the cache of results: a digest of all that the result depends on. Empty: always run the task.
	Same    []byte
	Certain bool     // --cached: the submitter promises that Same covers everything
	Like    []uint64 // hashes for finding the times of similar tasks, the most specific first
}

func (s *Spec) fields(f *fields) {
	f.text(&s.Name, NameMax+1)
	f.text(&s.Runtime, NameMax)
	f.text(&s.Function, NameMax+1)
	f.bytes(&s.Args, ArgsMax)
	list(f, &s.Command, WordsMax, func(w *string) { f.text(w, ArgsMax) })
	f.text(&s.Dir, KeyMax)
	f.text(&s.Mount, KeyMax)
	f.text(&s.Out, KeyMax)
	list(f, &s.Reads, ReadsMax, func(p *string) { f.text(p, KeyMax) })
	list(f, &s.Env, WordsMax, func(w *string) { f.text(w, ArgsMax) })
	f.int(&s.Priority)
	f.int(&s.Estimate)
	f.uint(&s.Retries)
	f.int(&s.Timeout)
	f.int(&s.CPU)
	f.int(&s.Memory)
	f.int(&s.Output)
	f.bool(&s.Network)
	f.bool(&s.Fed)
	f.uint(&s.Columns)
	f.uint(&s.Rows)
	f.bool(&s.Once)
	f.text(&s.Home, OwnerMax)
	f.text(&s.Private, NameMax)
	list(f, &s.After, AfterMax, f.uint)
	amountList(f, &s.Claims)
	f.uint(&s.Index)
	f.uint(&s.Parent)
	f.bytes(&s.Same, sameMax)
	f.bool(&s.Certain)
	list(f, &s.Like, likeMax, f.uint)
	f.uint(&s.Input)
	peerBlocksList(f, &s.Near)
}

// check returns the errors that do not depend on the state.
func (s *Spec) check() error {
	for _, v := range []int64{s.Estimate, s.Timeout, s.CPU, s.Memory, s.Output} {
		if v < 0 {
			return fault.New("task", fault.Invalid, "limits cannot be negative")
		}
	}
	if s.Retries > RetriesMax || s.Priority < -PriorityMax || s.Priority > PriorityMax {
		return fault.New("task", fault.Invalid, "at most %d retries are allowed, and priorities from -%d to %d",
			RetriesMax, PriorityMax, PriorityMax)
	}
	if s.Home == "" {
		return fault.New("task", fault.Invalid, "the submitting peer is missing")
	}
	if s.Private != "" {
		if s.Name+s.Runtime+s.Function+s.Dir+s.Mount+s.Out != "" ||
			len(s.Args)+len(s.Command)+len(s.Env)+len(s.Reads)+len(s.Near)+len(s.Same)+len(s.Like) > 0 {
			return fault.New("task", fault.Invalid, "a confidential task has its details in the log")
		}
		return checkName("task", s.Private)
	}
	if len(s.Args) > 0 {
		var args []json.RawMessage
		if err := json.Unmarshal(s.Args, &args); err != nil {
			return fault.New("task", fault.Invalid, "the arguments must be a JSON array, such as '[5]'")
		}
	}
	words := 0
	for _, w := range append(s.Command, s.Env...) {
		words += len(w)
	}
	if words > ArgsMax {
		return fault.New("task", fault.TooBig, "the command line and its variables exceed %d bytes", ArgsMax)
	}
	if !slices.Contains(Runtimes, s.Runtime) {
		return fault.New("task", fault.Invalid, "the runtime must be one of %v", Runtimes)
	}
	for _, p := range append([]string{s.Dir, s.Mount, s.Out}, s.Reads...) {
		if p != "" && (!path.IsAbs(p) || path.Clean(p) != p) {
			return fault.New("task", fault.Invalid, "%q is not an absolute path on the drive", p)
		}
	}
	if s.Out == "/" {
		return fault.New("task", fault.Invalid, "the output directory cannot be the root of the drive")
	}
	return checkName("task", s.Name)
}

// Runtimes has the names of the runtimes. With auto, the peer that takes a task chooses.
var Runtimes = []string{"auto", "starlark", "native", "wasm"}

// Ending says how an attempt ended. For a confidential task the log only knows whether it succeeded: ExitCode is 0 or
// 1.
type Ending struct {
	Cause    string // exited, timed out and so on
	ExitCode int64
	Result   []byte // JSON
	Error    string // for people
	Used     int64  // nanoseconds of CPU time
	Peak     int64  // bytes of memory
	Ran      int64  // nanoseconds from begin to end, by the clock of its peer

	Repeatable bool // the result depends only on program and arguments, and the attempt had no other effect
}

func (e *Ending) fields(f *fields) {
	f.text(&e.Cause, NameMax)
	f.int(&e.ExitCode)
	f.bytes(&e.Result, ResultMax)
	f.text(&e.Error, ErrorMax)
	f.int(&e.Used)
	f.int(&e.Peak)
	f.int(&e.Ran)
	f.bool(&e.Repeatable)
}

// Exited is the Cause of an attempt that ended by itself.
const Exited = "exited"

// OK reports whether the attempt succeeded.
func (e *Ending) OK() bool { return e.Cause == Exited && e.ExitCode == 0 }

// Task is a program to run, with its state. Times are UTC nanoseconds by the clock of the peer that proposed the op.
type Task struct {
	ID    uint64
	Batch uint64 // the first task of its submission
	Owner string // the user who submitted it
	Spec
	State TaskState
	Waits WaitReason

	Attempt    uint64 // number of attempts so far
	Failures   uint64 // failed attempts since the submission or the last retry
	Lost       uint64 // attempts whose peer was lost
	Token      uint64 // fencing token of the running attempt
	Session    uint64 // of the peer that runs it
	Peer       string // the peer that runs it, or ran it last
	Why        string // why that peer was chosen
	Cancelled  bool   // a user has cancelled it; its peer must stop the program
	Stopped    bool   // it got the signal STOP; its peer must freeze the program
	Moving     bool   // the attempt must end, so that the task continues on OnlyPeer
	OnlyPeer   string // the only peer that may run it; "": any
	PID        uint64 // process of the running or last attempt; 0: none
	ResultFrom uint64 // the task whose result was reused, and from which Peer and Attempt are copied; 0: none

	Expected                  int64 // expected nanoseconds when it last became ready; 0: unknown
	Submitted, Started, Ended int64
	Ending

	order uint64 // Schedule.order when the task became ready
	rank  uint64
	end   uint64 // sequence number among ended tasks
}

func (t *Task) fields(f *fields) {
	f.uint(&t.ID)
	f.uint(&t.Batch)
	f.text(&t.Owner, OwnerMax)
	t.Spec.fields(f)
	f.byte((*uint8)(&t.State))
	f.byte((*uint8)(&t.Waits))
	for _, v := range []*uint64{&t.Attempt, &t.Failures, &t.Lost, &t.Token, &t.Session, &t.order, &t.rank, &t.end} {
		f.uint(v)
	}
	f.text(&t.Peer, OwnerMax)
	f.text(&t.Why, WhyMax)
	f.bool(&t.Cancelled)
	f.bool(&t.Stopped)
	f.bool(&t.Moving)
	f.text(&t.OnlyPeer, OwnerMax)
	f.uint(&t.PID)
	f.uint(&t.ResultFrom)
	for _, v := range []*int64{&t.Expected, &t.Submitted, &t.Started, &t.Ended} {
		f.int(v)
	}
	t.Ending.fields(f)
}

// Batch has the tasks of one submission.
type Batch struct {
	First  uint64
	Key    string // idempotency key
	AtOnce uint64 // limit on active tasks; 0: none
	Active uint64 // tasks that are ready, run, or pause before a retry
	Stored uint64 // tasks whose records are still stored
	Size   uint64 // submitted tasks
}

func (b *Batch) fields(f *fields) {
	f.uint(&b.First)
	f.text(&b.Key, NameMax)
	f.uint(&b.AtOnce)
	f.uint(&b.Active)
	f.uint(&b.Stored)
	f.uint(&b.Size)
}

// Ready has the fields of a ready task that sched/assign needs in order to choose a peer.
type Ready struct {
	ID       uint64
	Runtime  string
	Memory   int64
	Estimate int64
	OnlyPeer string // the only peer that may run it, because it is confidential or was moved there; "": any
	Claims   []Amount
	Input    uint64       // number of blocks that it reads
	Near     []PeerBlocks // peers that hold most of them
	Terminal bool         // it has a terminal

	sortKey []byte // its position among all ready tasks
}

func (r *Ready) fields(f *fields) {
	f.uint(&r.ID)
	f.text(&r.Runtime, NameMax)
	f.int(&r.Memory)
	f.int(&r.Estimate)
	f.text(&r.OnlyPeer, OwnerMax)
	amountList(f, &r.Claims)
	f.uint(&r.Input)
	peerBlocksList(f, &r.Near)
	f.bool(&r.Terminal)
}

// OnDrive reports whether a task needs a peer that has mounted the drive. It is false for a confidential task, whose
// paths are not in the log.
func (s *Spec) OnDrive() bool { return s.Dir+s.Out != "" || len(s.Reads) > 0 }

// HasTerminal reports whether a task has a terminal. Such a task mostly waits for keystrokes, so it takes no CPU slot.
func (s *Spec) HasTerminal() bool { return s.Columns > 0 }

// onlyPeer returns the only peer that may run t, "" if any may.
func (t *Task) onlyPeer() string {
	if t.Private != "" {
		return t.Home
	}
	return t.OnlyPeer
}

func (t *Task) runsOn(peer string) bool { return t.onlyPeer() == "" || t.onlyPeer() == peer }

// Attempt is a running attempt.
type Attempt struct {
	ID        uint64 // of the task
	Token     uint64
	Session   uint64
	Peer      string
	Cancelled bool
	Stopped   bool
	Terminal  bool // it has a terminal
}

func (a *Attempt) fields(f *fields) {
	f.uint(&a.ID)
	f.uint(&a.Token)
	f.uint(&a.Session)
	f.text(&a.Peer, OwnerMax)
	f.bool(&a.Cancelled)
	f.bool(&a.Stopped)
	f.bool(&a.Terminal)
}
