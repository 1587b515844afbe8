package control

import (
	"cmp"
	"encoding/json"
	"strconv"
	"time"

	"dfs/net/fault"
	"dfs/sched/plane"
)

// TaskAsk is the request that submits a task. If Program is set, Command has its arguments. Otherwise Command is a
// command line.
type TaskAsk struct {
	Name         string           `json:"name,omitempty"`  // of the program, for people
	Label        string           `json:"label,omitempty"` // shown in place of Name; it has no other effect
	Program      []byte           `json:"program,omitempty"`
	Function     string           `json:"function,omitempty"`
	Args         json.RawMessage  `json:"args,omitempty"` // a JSON array
	Command      []string         `json:"command,omitempty"`
	Runtime      string           `json:"runtime,omitempty"` // default auto
	Dir          string           `json:"dir,omitempty"`     // working directory: a path on the drive
	Mount        string           `json:"mount,omitempty"`   // where the drive is mounted on the submitting machine
	Out          string           `json:"out,omitempty"`     // directory on the drive: gets the files of DFS_OUT
	Inputs       []string         `json:"inputs,omitempty"`  // paths on the drive that the task reads
	Env          []string         `json:"env,omitempty"`
	Priority     int64            `json:"priority,omitempty"`
	Estimate     time.Duration    `json:"estimate_ns,omitempty"` // default: the time of earlier runs
	Retries      uint64           `json:"retries,omitempty"`
	Timeout      time.Duration    `json:"timeout_ns,omitempty"` // default a minute; see Unlimited
	Grace        time.Duration    `json:"grace_ns,omitempty"`   // between TERM and KILL; default 10 s, below 0 none
	CPU          time.Duration    `json:"cpu_ns,omitempty"`
	CPUs         uint64           `json:"cpus,omitempty"`   // slots of one peer; default 1
	Memory       int64            `json:"memory,omitempty"` // limit in bytes, which is also reserved
	Output       int64            `json:"output,omitempty"`
	Network      bool             `json:"network,omitempty"`
	Fed          bool             `json:"fed,omitempty"`     // standard input comes by task/feed; one attempt
	Columns      uint16           `json:"columns,omitempty"` // of its terminal; 0: no terminal
	Rows         uint16           `json:"rows,omitempty"`
	Once         bool             `json:"at_most_once,omitempty"`
	Confidential bool             `json:"confidential,omitempty"`
	Peer         string           `json:"peer,omitempty"` // the only peer that may run it; the task waits for it
	After        []string         `json:"after,omitempty"`
	AfterBatch   []string         `json:"after_batch,omitempty"` // like After, for the whole batches of these
	Log          string           `json:"log,omitempty"`         // file on the drive; in an Array, {} is the index
	Claims       map[string]int64 `json:"claims,omitempty"`      // of the bank's resources, while it runs
	Array        *Array           `json:"array,omitempty"`
	Key          string           `json:"key,omitempty"` // idempotency key
	Owner        string           `json:"owner,omitempty"`
	Parent       uint64           `json:"parent,omitempty"` // the process that spawned it
	Cached       *bool            `json:"cached,omitempty"` // reuse an earlier result; nil: only if verified

	ErrorLog string  `json:"error_log,omitempty"` // like Log, for standard error, which then stays out of Log
	LogMode  LogMode `json:"log_mode,omitzero"`
	Slurm    bool    `json:"slurm,omitempty"` // it gets Slurm's variables, and srun

	MustFit bool `json:"must_fit,omitempty"` // refuse it, instead of letting it wait, if no member has so many CPUs

	NoSandbox bool `json:"no_sandbox,omitempty"` // run it as an ordinary process, on a machine that admits it
	MayWait   bool `json:"may_wait,omitempty"`   // with NoSandbox: let it wait if no machine admits it yet

	GPUs    uint64 `json:"gpus,omitempty"`     // whole cards of one machine; they need NoSandbox
	GPUType string `json:"gpu_type,omitempty"` // words of the cards' names

	AfterAny    []string `json:"after_any,omitempty"`    // like AfterBatch, but the tasks need only end
	MaxFailures uint64   `json:"max_failures,omitempty"` // failed tasks that cancel the batch's pending ones; 0: none
	OutPatterns bool     `json:"out_patterns,omitempty"` // Out has the placeholders of Log with LogMode.Patterns
}

// Unlimited is the value of TaskAsk.Timeout or TaskAsk.CPU that means no limit. The value 0 selects the default limit.
const Unlimited = plane.NoTimeout

// Array submits a task for each number from First to Last. A task finds its number in DFS_INDEX and
// SLURM_ARRAY_TASK_ID.
type Array struct {
	First  uint64 `json:"first"`
	Last   uint64 `json:"last"`
	AtOnce uint64 `json:"at_once,omitempty"` // limit on the tasks that run at once; 0: none
	Slurm  bool   `json:"slurm,omitempty"`   // has no effect
	List   string `json:"list,omitempty"`    // only these numbers, such as "2,5,10-20:2"
}

// Submitted lists the tasks that were submitted.
type Submitted struct {
	Schema int      `json:"schema"`
	IDs    []string `json:"ids"`
	Again  bool     `json:"again,omitempty"` // they were submitted before, with the same key
	Notes  []string `json:"notes,omitempty"` // for people, about the request
	Unfit  string   `json:"unfit,omitempty"` // for people: tasks fit no member, and why

	firstID uint64
}

// TaskName names a task by its id.
type TaskName struct {
	ID      string         `json:"id"`
	Timeout time.Duration  `json:"timeout_ns,omitempty"`
	Grace   *time.Duration `json:"grace_ns,omitempty"` // of cancel: between TERM and KILL; default: that of the task
	Now     bool           `json:"now,omitempty"`      // of cancel: do not wait; of retry: follow no others
}

// TaskMove binds a task to one peer.
type TaskMove struct {
	ID   string `json:"id"`
	Peer string `json:"peer"`
}

// TaskInfo describes a task.
type TaskInfo struct {
	Schema       int             `json:"schema,omitempty"`
	ID           string          `json:"id"`
	Name         string          `json:"name"`
	Function     string          `json:"function,omitempty"`
	Command      []string        `json:"command,omitempty"` // or the arguments of a program
	State        string          `json:"state"`             // pending, running, done, failed, cancelled
	Owner        string          `json:"owner"`
	Home         string          `json:"home"` // the peer where it was submitted
	Peer         string          `json:"peer"` // the peer that runs it, or ran it last
	Attempt      uint64          `json:"attempt"`
	Priority     int64           `json:"priority"`
	Confidential bool            `json:"confidential"`
	NoSandbox    bool            `json:"no_sandbox,omitempty"`
	Cause        string          `json:"cause,omitempty"` // exited, timed out, killed, ...
	ExitCode     *int64          `json:"exit_code"`       // null until it has ended
	Result       json.RawMessage `json:"result"`
	Error        string          `json:"error"`
	Submitted    time.Time       `json:"submitted"`
	Waiting      float64         `json:"waiting_seconds"`
	Execution    float64         `json:"execution_seconds"`
	Turnaround   float64         `json:"turnaround_seconds"`
	CPU          float64         `json:"cpu_seconds"`
	Expected     float64         `json:"expected_seconds"` // estimated execution time; 0: unknown
	Memory       int64           `json:"memory_peak_bytes"`
	Reasons      []string        `json:"reasons"`             // why it waits, or why this peer runs it
	Of           string          `json:"result_of,omitempty"` // the earlier task whose result was reused

	CPUs        uint64 `json:"cpus,omitempty"`               // if the submitter has given them
	MemoryLimit int64  `json:"memory_limit_bytes,omitempty"` // likewise

	GPUs       uint64 `json:"gpus,omitempty"`        // as in TaskAsk
	GPUType    string `json:"gpu_type,omitempty"`    // likewise
	GPUIndexes []int  `json:"gpu_indexes,omitempty"` // its cards on Peer, unless it is pending

	TimeLimit float64 `json:"time_limit_seconds,omitempty"` // 0: none, or the default of the JSON protocol
	Login     string  `json:"owner_name,omitempty"`         // of a member of a task group, whose Owner is a number
	Fed       bool    `json:"fed,omitempty"`                // as in TaskAsk

	Log         string `json:"log,omitempty"`          // file on the drive that has its output
	ErrorLog    string `json:"error_log,omitempty"`    // likewise, if standard error has its own
	Runtime     string `json:"runtime,omitempty"`      // one of plane.Runtimes
	WhyStarlark string `json:"why_starlark,omitempty"` // if the submitter has not asked for Starlark

	Live *LiveUsage `json:"live,omitempty"` // only of a running task, after Client.AddLiveUsage

	Batch string `json:"batch,omitempty"` // only in "task/list": the first listed task of the same batch

	Label string   `json:"label,omitempty"` // as in TaskAsk
	Notes []string `json:"notes,omitempty"` // of dfs about the last attempt, once it has ended

	ReadStdin *bool `json:"read_stdin,omitempty"` // it has read its empty input; nil: not watched, or not known

	Signal      string `json:"signal,omitempty"`         // that has killed the program, such as SIGSEGV
	Out         string `json:"out,omitempty"`            // directory on the drive that gets the files of DFS_OUT
	Replaced    uint64 `json:"replaced_files,omitempty"` // number of files that it has replaced in Out
	MaxFailures uint64 `json:"max_failures,omitempty"`   // as in TaskAsk
}

// ShownName returns the name of the task in lists.
func (t TaskInfo) ShownName() string { return cmp.Or(t.Label, t.Name) }

// ShownOwner returns the owner of the task in lists.
func (t TaskInfo) ShownOwner() string { return cmp.Or(t.Login, t.Owner) }

// TaskPage limits a list of tasks.
type TaskPage struct {
	Limit uint64 `json:"limit,omitempty"` // 0: all
}

// Tasks is a list of tasks.
type Tasks struct {
	Schema int        `json:"schema"`
	Tasks  []TaskInfo `json:"tasks"`
	More   bool       `json:"more,omitempty"`

	Owners []OwnerTasks `json:"owners,omitempty"` // only of "task/list"; it counts the tasks of everybody
}

func taskID(id uint64) string { return strconv.FormatUint(id, 10) }

func firstTask(tasks []plane.Task) (t plane.Task) {
	if len(tasks) > 0 {
		t = tasks[0]
	}
	return t
}

// describeTask converts a stored task to its JSON form.
func describeTask(t plane.Task) TaskInfo {
	options, _ := t.RunOptions()
	log, errorLog := t.LogFiles()
	doc := TaskInfo{
		ID:           taskID(t.ID),
		Name:         t.Name,
		Function:     t.Function,
		Command:      t.Command,
		State:        t.State.String(),
		Owner:        plane.OwnerName(t.Owner),
		Home:         t.Home,
		Peer:         t.Peer,
		Attempt:      t.Attempt,
		Priority:     t.Priority,
		Confidential: t.Private != "",
		NoSandbox:    t.NoSandbox,
		Cause:        t.Cause,
		Result:       t.Result,
		Error:        t.Error,
		Submitted:    time.Unix(0, t.Submitted).UTC(),
		CPU:          time.Duration(t.Used).Seconds(),
		Expected:     time.Duration(t.Expected).Seconds(),
		Memory:       t.Peak,
		Reasons:      []string{},
		Runtime:      t.PlainRuntime(),
		WhyStarlark:  options.WhyStarlark,
		Log:          log,
		ErrorLog:     errorLog,
		CPUs:         t.CPUs,
		MemoryLimit:  t.MemoryLimit(),
		GPUs:         t.GPUs,
		GPUType:      t.GPUType,
		Label:        t.Label,
		Notes:        t.Notes,
		Login:        t.Login,
		Fed:          t.Fed,
		Signal:       t.Signal,
		Out:          t.OutDir(),
		Replaced:     t.Replaced,
		MaxFailures:  t.MaxFailures,
	}

	if limit := t.TimeLimit(); limit < Unlimited {
		doc.TimeLimit = limit.Seconds()
	}
	if t.State != plane.TaskPending {
		doc.GPUIndexes = t.Cards.Indexes()
	}
	if t.ResultFrom != 0 {
		doc.Of = taskID(t.ResultFrom)
	}
	if t.Stdin != plane.StdinUnknown {
		doc.ReadStdin = new(t.Stdin == plane.StdinRead)
	}
	if t.Why != "" {
		doc.Reasons = []string{t.Peer + ": " + t.Why}
	}

	now := time.Now().UnixNano()
	// Not negative, although the times come from the clocks of several machines.
	secondsBetween := func(a, b int64) float64 {
		return max(0, time.Duration(b-a).Seconds())
	}
	switch {
	case t.State.Ended():
		doc.ExitCode = &t.ExitCode
		doc.Execution = time.Duration(t.Ran).Seconds()
		doc.Turnaround = secondsBetween(t.Submitted, t.Ended)
		doc.Waiting = max(0, doc.Turnaround-doc.Execution)
	case t.State == plane.TaskRunning:
		doc.Waiting = secondsBetween(t.Submitted, t.Started)
		doc.Execution = secondsBetween(t.Started, now)
	default:
		doc.Waiting = secondsBetween(t.Submitted, now)
	}
	return doc
}

// adviseTaskInfo adds a next step to an error that has none.
func adviseTaskInfo(id uint64, err error) error {
	if err == nil || fault.NextStep(err) != "" {
		return err
	}
	return fault.Advise(err, "dfsctl task info %d", id)
}
