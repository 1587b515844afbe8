package plane

import (
	"encoding/json"
	"path"
	"slices"
	"strconv"

	"dfs/net/fault"
	"dfs/net/wire"
	"dfs/sched/gpu"
)

// The records for tasks in the key-value store. The left column shows the parts of each key; 03 is the byte
// state.TagPlane. A batch is the set of tasks that one Submit op has created, and is named by the id of its first task.
//
//	03 'T' id                       task
//	03 'G' batch                    the batch's limit and counts (type Batch)
//	03 'B' batch                    program of a batch; command lines and confidential tasks have none
//	03 'R' order kind 00 rank id    ready task (type Ready); see below
//	03 'U' id                       running attempt
//	03 'P' batch id                 task that waits because too many tasks of its batch are active
//	03 'A' id dependent             the task "dependent" waits for the end of task id (--after)
//	03 'E' end id                   ended task; "end" numbers the tasks in the order in which they ended
//	03 'Y' key                      idempotency key: the batch that was submitted with it
//	03 'C' id                       checkpoint, from which the task resumes
//	03 'S'                          the discipline, and the counts of tasks
//
// In the key of a ready task, "rank" is the task's position under the scheduling discipline, and "order" is a number
// that grows whenever the discipline is changed. "kind" names the task's needs, such as its runtime, and the only peer
// that may run it: see readyListNames.
const (
	keyTask       = 'T'
	keyBatch      = 'G'
	keyProgram    = 'B'
	keyReady      = 'R'
	keyAttempt    = 'U'
	keyParked     = 'P'
	keyDependent  = 'A'
	keyEnded      = 'E'
	keySubmitKey  = 'Y'
	keyCheckpoint = 'C'
	keySchedule   = 'S'
)

// TopicTasks is the topic that an op reports when it changes the list of ready tasks or the list of running attempts.
const TopicTasks = "t"

// TopicTask returns the topic of a task.
func TopicTask(id uint64) string { return TopicTasks + strconv.FormatUint(id, 10) }

// TaskState is the state of a task.
type TaskState uint8

// The states of tasks. For a pending task, the field Task.Waits says why it does not run yet.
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

// A pending task waits:
const (
	ForPeer       WaitReason = iota // for a peer to take it: the task is ready
	ForBackoff                      // for the end of the pause after a failed attempt
	ForDependency                   // for the tasks in Spec.After, Spec.AfterBatches and Spec.AfterAny
	ForArray                        // for another task of its batch to end: only Batch.AtOnce may be active
)

// Spec describes what a task does. The program itself is stored separately, once for all tasks that were submitted
// together.
//
// A confidential task keeps its details out of the log. Its Spec in the log has only the fields Home, Private,
// Priority, Retries, Once and After, for a member Network and Login, since level.WayBack CPUs, Memory and AfterBatches,
// the limits of a RetryWith op, and NoSandbox, GPUs, GPUType, AfterAny, MaxFailures and Sweep. The peer that submitted
// the task stores the full Spec, and later the Ending, in a local JSON file (worker.Secret). Because of these files,
// the JSON names of the fields of Spec and Ending must not change.
type Spec struct {
	Name     string   // the program's name, as shown to users
	Runtime  string   // one of Runtimes; see also ForTrusting
	Function string   // the function of the program to call; "": run the whole program
	Args     []byte   // the arguments for Function, as a JSON array
	Command  []string // the command line to run; if a program was submitted, that program's arguments
	Dir      string   // working directory: a path on the drive, or ""
	Mount    string   // the submitter's mount point; the program finds the drive at the same path
	Out      string   // directory on the drive; after a success, the files written to $DFS_OUT are moved into it
	Reads    []string // directories on the drive that contain the inputs
	Env      []string

	Priority int64  // higher first
	Estimate int64  // expected run time in nanoseconds; 0: estimate it from similar earlier tasks
	Retries  uint64 // further attempts after a failure
	Timeout  int64  // limit on the run time, in nanoseconds; 0: the default
	CPU      int64  // limit on the CPU time of all the task's processes, in nanoseconds; 0: the default
	Memory   int64  // limit on memory, in bytes; 0: the default
	Output   int64  // limit on output, in bytes; 0: the default
	Network  bool
	Fed      bool   // the submitter sends standard input to the running task
	Columns  uint64 // width of the task's terminal; 0: the task has no terminal
	Rows     uint64
	Once     bool // if the peer that runs the task is lost, fail instead of running the task again

	Input uint64       // number of blocks of the input files
	Near  []PeerBlocks // the peers that stored most of the input's blocks when the task was submitted

	Home    string   // the peer on which the task was submitted
	Private string   // for a confidential task, the name of its JSON file on the submitting peer; else ""
	After   []uint64 // tasks that must succeed before this task starts
	Claims  []Amount // resources of the bank that the task holds while it runs
	Index   uint64   // the task's index, if it was submitted with --array
	Parent  uint64   // the process that submitted the task, in the cluster's process table; 0: none
	// The field Same is the task's key in the cache of results: a digest of the program, its arguments and its inputs.
	// A task may reuse the result of an earlier task with the same digest, instead of running. If the field is empty,
	// the task always runs.
	Same []byte
	// TrustCache is --cached: the submitter promises that the result depends only on what is in the digest.
	TrustCache bool     `json:"Certain"`
	Like       []uint64 // keys under which the run times of similar tasks are stored, the most specific first

	// The fields below need level.WayBack: see extension.go.

	CPUs uint64 `json:",omitempty" level:"24"` // slots of one peer that the task takes; 0: not given, so one
	Log  string `json:",omitempty" level:"24"` // file on the drive to which each attempt's output is appended

	AfterBatches []uint64 `json:",omitempty" level:"24"` // like After, for all tasks of each Batch

	// The field below needs level.TrueResults.

	Label string `json:",omitempty" level:"25"` // shown to users in place of Name; it has no other effect

	// The fields below need level.SafeDefaults.

	ErrorLog string  `json:",omitempty" level:"26"` // like Log, for standard error, which then stays out of Log
	LogMode  LogMode `json:",omitzero" level:"26"`
	Slurm    bool    `json:",omitempty" level:"26"` // the program gets Slurm's variables for its ids and CPUs

	Login     string `json:",omitempty" level:"26"` // a member's name on the submitting peer; see MemberOwner
	RetryCPUs bool   `json:",omitempty" level:"26"` // CPUs comes from a RetryWith op

	// The fields below need level.Level28.

	NoSandbox bool   `json:",omitempty" level:"28"` // run as an ordinary process, on a machine that admits the task
	GPUs      uint64 `json:",omitempty" level:"28"` // whole cards of one machine; only with NoSandbox
	GPUType   string `json:",omitempty" level:"28"` // words that the names of these cards must have; "": any

	AfterAny    []uint64 `json:",omitempty" level:"28"` // like AfterBatches, but their tasks need only end
	MaxFailures uint64   `json:",omitempty" level:"28"` // failed tasks that stop its sweep; 0: no limit
	Sweep       uint64   `json:",omitempty" level:"28"` // common to the tasks that share MaxFailures; 0: its Batch
	OutPattern  bool     `json:",omitempty" level:"28"` // Out is a slurm.Pattern; see Task.OutDir
}

func (s *Spec) fields(f *wire.FieldCodec) {
	wire.String(f, &s.Name, NameMax+1)
	wire.String(f, &s.Runtime, NameMax)
	wire.String(f, &s.Function, NameMax+1)
	wire.CopiedBytes(f, &s.Args, ArgsMax)
	wire.List(f, &s.Command, WordsMax, func(w *string) { wire.String(f, w, ArgsMax) })
	wire.String(f, &s.Dir, KeyMax)
	wire.String(f, &s.Mount, KeyMax)
	wire.String(f, &s.Out, KeyMax)
	wire.List(f, &s.Reads, ReadsMax, func(p *string) { wire.String(f, p, KeyMax) })
	wire.List(f, &s.Env, WordsMax, func(w *string) { wire.String(f, w, ArgsMax) })

	wire.Ints(f, &s.Priority)
	wire.Ints(f, &s.Estimate)
	wire.Uints(f, &s.Retries)
	wire.Ints(f, &s.Timeout)
	wire.Ints(f, &s.CPU)
	wire.Ints(f, &s.Memory)
	wire.Ints(f, &s.Output)
	wire.Bools(f, &s.Network, &s.Fed)
	wire.Uints(f, &s.Columns)
	wire.Uints(f, &s.Rows)
	wire.Bools(f, &s.Once)

	wire.String(f, &s.Home, OwnerMax)
	wire.String(f, &s.Private, NameMax)
	wire.List(f, &s.After, AfterMax, func(v *uint64) { wire.Uints(f, v) })
	amountFields(f, &s.Claims)
	wire.Uints(f, &s.Index)
	wire.Uints(f, &s.Parent)
	wire.CopiedBytes(f, &s.Same, cacheKeyMax)
	added := wayBackFields.when(s.hasWayBackFields()) | trueResultsFields.when(s.Label != "") |
		safeDefaultsFields.when(s.hasSafeDefaultsFields()) | level28Fields.when(s.hasLevel28Fields())
	added = boolWithAddedFields(f, &s.TrustCache, added,
		wayBackFields|trueResultsFields|safeDefaultsFields|level28Fields)
	wire.List(f, &s.Like, similarityHashesMax, func(v *uint64) { wire.Uints(f, v) })

	wire.Uints(f, &s.Input)
	peerBlocksFields(f, &s.Near)
	if added&wayBackFields != 0 {
		s.extensionFields(f)
	}
	if added&trueResultsFields != 0 {
		wire.String(f, &s.Label, NameMax+1)
	}
	if added&safeDefaultsFields != 0 {
		s.safeDefaultsFields(f)
	}
	if added&level28Fields != 0 {
		s.level28Fields(f)
	}
}

// checkLimits is the part of check that concerns numbers.
func (s *Spec) checkLimits() error {
	for _, v := range []int64{s.Estimate, s.Timeout, s.CPU, s.Memory, s.Output} {
		if v < 0 {
			return fault.New("task", fault.Invalid, "limits cannot be negative")
		}
	}
	if s.Retries > RetriesMax || s.Priority < -PriorityMax || s.Priority > PriorityMax {
		return fault.New("task", fault.Invalid, "at most %d retries are allowed, and priorities from -%d to %d",
			RetriesMax, PriorityMax, PriorityMax)
	}
	if s.CPUs > CPUsMax {
		return fault.New("task", fault.Invalid, "a task has at most %d CPUs", CPUsMax)
	}
	return nil
}

// check returns an error if s is invalid. It makes only the checks that need no access to the replicated state.
func (s *Spec) check() error {
	if err := s.checkLimits(); err != nil {
		return err
	}
	if err := s.checkMode(); err != nil {
		return err
	}
	if s.Home == "" {
		return fault.New("task", fault.Invalid, "the submitting peer is missing")
	}

	if s.Private != "" {
		if s.Name+s.Label+s.Runtime+s.Function+s.Dir+s.Mount+s.Out+s.Log+s.ErrorLog != "" ||
			len(s.Args)+len(s.Command)+len(s.Env)+len(s.Reads)+len(s.Near)+len(s.Same)+len(s.Like) > 0 {
			return fault.New("task", fault.Invalid, "a confidential task has its details in the log")
		}
		return checkName("task", s.Private)
	}

	if len(s.Args) > ArgsMax {
		err := fault.New("task", fault.TooBig, "the arguments have %d bytes, and may have at most %d", len(s.Args),
			ArgsMax)
		return fault.Advise(err, "put the data into a file on the drive, and pass its name")
	}
	if len(s.Command) > WordsMax || len(s.Env) > WordsMax {
		return fault.New("task", fault.TooBig, "a command line may have at most %d words, and as many variables",
			WordsMax)
	}
	if len(s.Args) > 0 {
		var args []json.RawMessage
		if err := json.Unmarshal(s.Args, &args); err != nil {
			return fault.New("task", fault.Invalid, "the arguments must be a JSON array, such as '[5]'")
		}
	}

	totalBytes := 0
	for _, w := range append(s.Command, s.Env...) {
		totalBytes += len(w)
	}
	if totalBytes > ArgsMax {
		return fault.New("task", fault.TooBig, "the command line and its variables exceed %d bytes", ArgsMax)
	}

	if !slices.Contains(Runtimes, s.PlainRuntime()) {
		return fault.New("task", fault.Invalid, "the runtime must be one of %v", Runtimes)
	}
	for _, p := range append([]string{s.Dir, s.Mount, s.Out, s.Log, s.ErrorLog}, s.Reads...) {
		if p != "" && (!path.IsAbs(p) || path.Clean(p) != p) {
			return fault.New("task", fault.Invalid, "%q is not an absolute path on the drive", p)
		}
	}
	if s.Log == "/" || s.ErrorLog == "/" || max(len(s.Log), len(s.ErrorLog)) > KeyMax {
		return fault.New("task", fault.Invalid, "the log must be a file whose path has at most %d bytes", KeyMax)
	}
	if s.Out == "/" {
		return fault.New("task", fault.Invalid, "the output directory cannot be the root of the drive")
	}
	if s.Label != "" {
		if err := checkName("task", s.Label); err != nil {
			return err
		}
	}
	return checkName("task", s.Name)
}

// Runtimes has the names of the runtimes. "auto" lets the peer that runs the task choose one of the others.
var Runtimes = []string{"auto", "starlark", "native", "wasm", Python}

// Python is the runtime of scripts since level.NoSurprises. A peer has it if it has python3 and a sandbox.
const Python = "python3"

// Ending says how an attempt ended. For a confidential task, the Ending in the log tells only whether the attempt
// succeeded (ExitCode is 0 or 1) and how long it ran.
type Ending struct {
	Cause    string // exited, timed out and so on
	ExitCode int64
	Result   []byte // the return value of Spec.Function, as JSON
	Error    string // a message for users
	Used     int64  // nanoseconds of CPU time
	Peak     int64  // the most memory in use, in bytes
	Ran      int64  // run time in nanoseconds, by the clock of the peer that ran the attempt

	Repeatable bool // the result depends only on program and arguments, and the attempt had no other effect

	Notes []string `json:",omitempty" level:"25"` // of dfs about the attempt, for people; each is one line

	Stdin StdinUse `json:",omitempty" level:"26"` // only with RunOptions.WatchStdin

	Signal   string `json:",omitempty" level:"28"` // that has killed the program, such as SIGSEGV
	Replaced uint64 `json:",omitempty" level:"28"` // number of files that the attempt has replaced in Spec.Out
}

// StdinUse tells whether a program has read its empty standard input.
type StdinUse uint8

const (
	StdinUnknown StdinUse = iota
	StdinUnread
	StdinRead
)

func (e *Ending) fields(f *wire.FieldCodec) {
	wire.String(f, &e.Cause, NameMax)
	wire.Ints(f, &e.ExitCode)
	wire.CopiedBytes(f, &e.Result, ResultMax)
	wire.String(f, &e.Error, ErrorMax)
	wire.Ints(f, &e.Used)
	wire.Ints(f, &e.Peak)
	wire.Ints(f, &e.Ran)

	added := trueResultsFields.when(len(e.Notes) > 0) | safeDefaultsFields.when(e.Stdin != StdinUnknown) |
		level28Fields.when(e.hasLevel28Fields())
	added = boolWithAddedFields(f, &e.Repeatable, added, trueResultsFields|safeDefaultsFields|level28Fields)
	if added&trueResultsFields != 0 {
		wire.List(f, &e.Notes, NotesMax, func(s *string) { wire.String(f, s, NoteMax) })
	}
	if added&safeDefaultsFields != 0 {
		wire.Byte(f, (*byte)(&e.Stdin))
	}
	if added&level28Fields != 0 {
		wire.String(f, &e.Signal, NameMax)
		wire.Uints(f, &e.Replaced)
	}
}

// Exited is the Cause of an attempt that ended by itself.
const Exited = "exited"

// OK reports whether the attempt succeeded.
func (e *Ending) OK() bool { return e.Cause == Exited && e.ExitCode == 0 }

// Task is a program to run, with its state. The times of its submission, start and end are UTC nanoseconds. Each comes
// from the clock of the peer that proposed the corresponding op.
type Task struct {
	ID    uint64
	Batch uint64 // id of the first task that the same Submit op created
	Owner string // the user who submitted it; see MemberOwner
	Spec
	State TaskState
	Waits WaitReason

	Attempt    uint64 // number of attempts so far
	Failures   uint64 // failed attempts since the Submit op or the last Retry op
	Lost       uint64 // attempts whose peer was lost without an Excuse
	Token      uint64 // fencing token of the running attempt
	Session    uint64 // the session of the sidecar that runs the task
	Peer       string // the peer that runs it, or ran it last
	Why        string // why that peer was chosen
	Cancelled  bool   // a user has cancelled it; its peer must stop the program
	Stopped    bool   // it got the signal STOP; its peer must freeze the program
	Moving     bool   // after a Move op: the running attempt must stop, so that OnlyPeer can take the task
	OnlyPeer   string // the only peer that may run it; "": any
	PID        uint64 // id of the newest attempt in the cluster's process table; 0: none
	ResultFrom uint64 // if not 0, the task never ran: its result, Peer and Attempt are copied from this task id

	Revivable bool `level:"27"` // it was cancelled because of a task that it follows, and by no user: see Revive
	Retried   bool `level:"27"` // it has become pending again after its end

	Origin Origin  `level:"28"` // only with NoSandbox
	Cards  gpu.Set `level:"28"` // of the newest attempt; only with GPUs

	Quota AttemptLimits `level:"28"` // of the newest attempt

	Expected                  int64 // run time in nanoseconds, as estimated when the task became ready; 0: unknown
	Submitted, Started, Ended int64
	Ending

	// part of the task's key among the ready tasks: the version of the discipline (Schedule.orderVersion)
	orderVersion uint64
	rank         uint64 // part of the same key: tasks with a lower rank run first
	endSeq       uint64 // sequence number among ended tasks
}

func (t *Task) fields(f *wire.FieldCodec) {
	wire.Uints(f, &t.ID)
	wire.Uints(f, &t.Batch)
	wire.String(f, &t.Owner, OwnerMax)
	t.Spec.fields(f)
	if t.NoSandbox {
		t.Origin.fields(f)
	}
	if t.GPUs > 0 {
		wire.Uints(f, (*uint64)(&t.Cards))
	}
	wire.Byte(f, &t.State)
	wire.Byte(f, &t.Waits)
	for _, v := range []*uint64{&t.Attempt, &t.Failures, &t.Lost, &t.Token, &t.Session, &t.orderVersion, &t.rank,
		&t.endSeq} {
		wire.Uints(f, v)
	}

	wire.String(f, &t.Peer, OwnerMax)
	wire.String(f, &t.Why, WhyMax)
	wire.Bools(f, &t.Cancelled, &t.Stopped)
	added := cooperationFields.when(t.Revivable || t.Retried) | level28Fields.when(t.Quota != AttemptLimits{})
	added = boolWithAddedFields(f, &t.Moving, added, cooperationFields|level28Fields)
	if added&cooperationFields != 0 {
		wire.Bools(f, &t.Revivable, &t.Retried)
	}
	if added&level28Fields != 0 {
		t.Quota.fields(f)
	}
	wire.String(f, &t.OnlyPeer, OwnerMax)
	wire.Uints(f, &t.PID)
	wire.Uints(f, &t.ResultFrom)
	for _, v := range []*int64{&t.Expected, &t.Submitted, &t.Started, &t.Ended} {
		wire.Ints(f, v)
	}
	t.Ending.fields(f)
}

// Batch describes the tasks that one Submit op has created: a single task, or all tasks of an array (--array).
type Batch struct {
	First  uint64
	Key    string // idempotency key
	AtOnce uint64 // upper limit for the field Active; 0: no limit
	Active uint64 // number of tasks that are ready, running, or pausing before another attempt
	Stored uint64 // number of tasks whose records are still stored
	Size   uint64 // number of submitted tasks
}

func (b *Batch) fields(f *wire.FieldCodec) {
	wire.Uints(f, &b.First)
	wire.String(f, &b.Key, NameMax)
	wire.Uints(f, &b.AtOnce)
	wire.Uints(f, &b.Active)
	wire.Uints(f, &b.Stored)
	wire.Uints(f, &b.Size)
}

// Ready has the fields of a ready task that sched/assign needs in order to choose a peer.
type Ready struct {
	ID       uint64
	Runtime  string // for the tasks of members and of root also their other needs: see Report.Lacks
	Memory   int64
	Estimate int64
	OnlyPeer string // the only peer that may run the task, such as the submitter of a confidential task; "": any
	Claims   []Amount
	Input    uint64       // number of blocks of the input files
	Near     []PeerBlocks // the peers that store most of the input's blocks
	Terminal bool         // it has a terminal

	CPUs     uint64 `level:"24"` // as in Spec
	Parent   uint64 `level:"24"` // as in Spec
	Reserves bool   `level:"24"` // Memory is reserved while the task runs
	OnDrive  bool   `level:"24"` // as in Spec, but set only for a large task

	NoSandbox bool      `level:"28"` // as in Spec
	GPUs      uint64    `level:"28"` // as in Spec
	GPUType   string    `level:"28"` // as in Spec
	Applicant Applicant `level:"28"` // only with NoSandbox
	Headroom  Headroom  `level:"28"` // only in answers

	sortKey []byte // its position among all ready tasks
}

func (r *Ready) fields(f *wire.FieldCodec) {
	wire.Uints(f, &r.ID)
	wire.String(f, &r.Runtime, NameMax)
	wire.Ints(f, &r.Memory)
	wire.Ints(f, &r.Estimate)
	wire.String(f, &r.OnlyPeer, OwnerMax)
	amountFields(f, &r.Claims)
	wire.Uints(f, &r.Input)
	peerBlocksFields(f, &r.Near)

	hasMode := r.NoSandbox || r.GPUs > 0 || r.GPUType != "" || r.Applicant != Applicant{}
	added := wayBackFields.when(r.CPUs > 0 || r.Parent > 0 || r.Reserves || r.OnDrive) |
		level28Fields.when(hasMode || r.Headroom != Headroom{})
	added = boolWithAddedFields(f, &r.Terminal, added, wayBackFields|level28Fields)
	if added&wayBackFields != 0 {
		wire.Uints(f, &r.CPUs, &r.Parent)
		wire.Bools(f, &r.Reserves, &r.OnDrive)
	}
	if added&level28Fields != 0 {
		r.Headroom.fields(f)
		wire.Bools(f, &hasMode)
	}
	if hasMode {
		wire.Bools(f, &r.NoSandbox)
		wire.Uints(f, &r.GPUs)
		wire.String(f, &r.GPUType, NameMax)
		r.Applicant.fields(f)
	}
}

// OnDrive reports whether a task needs a peer that has mounted the drive. The Spec of a confidential task has no paths
// in the log, so OnDrive returns false for that Spec.
func (s *Spec) OnDrive() bool { return s.WorksOnDrive() || s.Log != "" || s.ErrorLog != "" }

// WorksOnDrive is like OnDrive, for the program itself.
func (s *Spec) WorksOnDrive() bool { return s.Dir+s.Out != "" || len(s.Reads) > 0 }

// HasTerminal reports whether a task has a terminal. Such a task mostly waits for keystrokes, so it takes no CPU slot.
func (s *Spec) HasTerminal() bool { return s.Columns > 0 }

// IsSparedByDrain reports whether a drain lets the task's program finish, because no other attempt may follow. A task
// that reads input may never end, so it is not spared.
func (s *Spec) IsSparedByDrain() bool { return s.Once && !s.Fed && !s.HasTerminal() }

// onlyPeer returns the only peer that may run t, "" if any may.
func (t *Task) onlyPeer() string {
	if t.Private != "" {
		return t.Home
	}
	return t.OnlyPeer
}

func (t *Task) mayRunOn(peer string) bool { return t.onlyPeer() == "" || t.onlyPeer() == peer }

// Attempt is a running attempt.
type Attempt struct {
	ID        uint64 // the task's id
	Token     uint64
	Session   uint64
	Peer      string
	Cancelled bool // the peer must stop the program, because the task was cancelled or is moving to another peer
	Stopped   bool // the peer must freeze the program, because the task got the signal STOP
	Terminal  bool // it has a terminal

	CPUs   uint64 `level:"24"` // as in Spec
	Memory int64  `level:"24"` // bytes that the attempt reserves
	PID    uint64 `level:"24"` // as in Task

	Cards gpu.Set `level:"28"` // as in Task
}

func (a *Attempt) fields(f *wire.FieldCodec) {
	wire.Uints(f, &a.ID)
	wire.Uints(f, &a.Token)
	wire.Uints(f, &a.Session)
	wire.String(f, &a.Peer, OwnerMax)
	wire.Bools(f, &a.Cancelled, &a.Stopped)

	added := wayBackFields.when(a.CPUs > 0 || a.Memory > 0 || a.PID > 0) | level28Fields.when(a.Cards != 0)
	added = boolWithAddedFields(f, &a.Terminal, added, wayBackFields|level28Fields)
	if added&wayBackFields != 0 {
		wire.Uints(f, &a.CPUs, &a.PID)
		wire.Ints(f, &a.Memory)
	}
	if added&level28Fields != 0 {
		wire.Uints(f, (*uint64)(&a.Cards))
	}
}
