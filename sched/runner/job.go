package runner

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"time"

	"dfs/net/bytetext"
	"dfs/net/fault"
	"dfs/sched/gpu"
	"dfs/sched/runner/files"
	"dfs/sched/runner/jail"
	"dfs/sched/runner/protocol"
)

// Runtimes.
const (
	Auto     = "auto"     // by the type of the program; for a script without an interpreter line, see Runner.runAuto
	Starlark = "starlark" // see package sched/runner/script
	Native   = "native"   // a command, or a python3 program
	Wasm     = "wasm"     // a module for WASI
	Python   = "python3"  // a script, whatever its first line says; it needs the sandbox of Native too
)

// Job describes an attempt of a task.
type Job struct {
	ID      string   // identifies the attempt on this peer
	User    string   // a worker is reused only for programs of the same User
	Runtime string   // "" is Auto
	Command []string // a command line; with a Program, its arguments
	Path    string   // where a native Program sees the file from which it was read, maybe relative to Dir; "": nowhere
	Code
	// Env is added to a small default environment. Dir defaults to the first bind, else to jail.WorkDir. Starlark
	// and wasm programs do not see Drive.
	ProgramEnvironment

	Limits   Limits
	CPUs     int             // size of a native program's affinity; 0: it may use all CPUs
	HomeFlag string          // the flag that would pass the submitter's home; "": it is not on the drive
	Grace    time.Duration   // until KILL, after Limits.Time or the program's end; 0: defaultGrace, below 0: none
	Network  bool            // allow the machine's network, including its loopback services
	Weaker   bool            // allow this machine to lack a layer of the sandbox
	Trusted  bool            // allow it to lack any, also the namespaces; As must be the user of this process
	Notes    bool            // tell people on Stderr of lost files, and of missing layers
	Reusable bool            // the result may be cached, so python3 takes the time to find Outcome.Repeatable
	Terminal *TerminalSize   // the program has a terminal: Stdin is its keyboard, Stdout its screen
	Stdin    io.Reader       // nil: empty. A blocked read does not keep the attempt from ending
	Stdout   io.Writer       // nil: discarded. Must have no other writer, and must not block for ever
	Stderr   io.Writer       // may be Stdout
	Log      *LogFile        // with one, Limits.Output kills nothing, and Stderr must be safe for concurrent use
	Host     HostCallHandler // for calls to the control plane; nil: every call fails

	ErrorLog      *LogFile // like Log, for standard error, which then stays out of Log
	DiscardOutput bool     // standard output reaches neither Stdout nor a log, and has no limit
	DiscardErrors bool     // likewise

	// NoSandbox runs a native program as an ordinary process of its user. The caller decides who may do that. If this
	// process is root, As must name another user with an account here, unless the job is Trusted.
	NoSandbox bool
	Cards     *gpu.Set // the GPUs that srun divides among steps; nil: the machine offers none

	QuotaTime time.Duration // its owner's limit, which neither Limits.Time nor a longer grace exceeds; 0: none

	MayLeaveSandbox bool // its submitter could ask for NoSandbox, so a note may suggest that

	WatchStdin   bool // without Stdin, the program gets an empty file in place of /dev/null; see Outcome.ReadStdin
	Slurm        bool // a native program finds srun; see Outcome.Aborted
	MayLoseFiles bool // files that end with the sandbox get a note, and do not make the attempt fail
}

// Code is a program with its arguments.
type Code = protocol.Code

// ProgramEnvironment is the part of the machine that a program sees.
type ProgramEnvironment = jail.ProgramEnvironment

// FileLimit is a limit on open files.
type FileLimit = jail.FileLimit

// TerminalSize is the size of a terminal.
type TerminalSize struct{ Columns, Rows uint16 }

// Bind shows a directory of this machine to a program.
type Bind = files.Bind

// Identity is a user with the user's groups.
type Identity = jail.Identity

// HostCallHandler answers a program's calls to the control plane. protocol.Calls lists the calls, and args is a JSON
// object with the parameters. An attempt makes one call at a time. ctx ends with the attempt. The program sees the text
// of an error.
type HostCallHandler interface {
	Call(ctx context.Context, name string, args json.RawMessage) (json.RawMessage, error)
}

// Limits are the limits of an attempt. Zero means the default of Options.
type Limits struct {
	Time      time.Duration // wall-clock time, without the time while it was frozen
	CPU       time.Duration // of all its processes together
	Steps     uint64        // Starlark instructions: the only limit that is the same on every machine
	Memory    int64         // bytes
	Output    int64         // bytes of standard output and error together, and of the result
	Processes int           // processes and threads at one time
}

// DefaultLimits are the limits of a zero Options.
var DefaultLimits = Limits{
	Time:      time.Minute,
	CPU:       time.Hour,
	Steps:     10_000_000_000,
	Memory:    512 << 20,
	Output:    64 << 20,
	Processes: 4096,
}

// defaultGrace is the time that a program has to end after TERM.
const defaultGrace = 10 * time.Second

func (l Limits) withDefaults(defaults Limits) Limits {
	return Limits{
		Time:      firstNonZero(l.Time, defaults.Time),
		CPU:       firstNonZero(l.CPU, defaults.CPU),
		Steps:     firstNonZero(l.Steps, defaults.Steps),
		Memory:    firstNonZero(l.Memory, defaults.Memory),
		Output:    firstNonZero(l.Output, defaults.Output),
		Processes: firstNonZero(l.Processes, defaults.Processes),
	}
}

func (j *Job) timeoutMessage() string {
	if j.QuotaTime == j.Limits.Time {
		return fmt.Sprintf("not done after %v, which is the limit time= of its owner's quota", j.Limits.Time)
	}
	return fmt.Sprintf("not done after %v: --timeout gives it more time", j.Limits.Time)
}

func firstNonZero[T int | int64 | uint64 | time.Duration](a, b T) T {
	if a != 0 {
		return a
	}
	return b
}

// formatExactSize returns a size with the largest unit of which it is a multiple.
func formatExactSize(size int64) string {
	for _, u := range []struct {
		bytes int64
		name  string
	}{{1 << 30, "GiB"}, {1 << 20, "MiB"}, {1 << 10, "KiB"}} {
		if size > 0 && size%u.bytes == 0 {
			return fmt.Sprintf("%d %s", size/u.bytes, u.name)
		}
	}
	return fmt.Sprintf("%d bytes", size)
}

// runMessage returns the Run message for an interpreter, with the fields that all interpreters need.
func (j *Job) runMessage() *protocol.RunRequest {
	return &protocol.RunRequest{
		Code:    j.Code,
		Command: j.Command,
		Memory:  j.Limits.Memory,
		As:      j.As,
		Umask:   j.Umask,
	}
}

// programMax is small enough that the program, encoded as base64, fits into protocol.ToProgramMax.
const programMax = 64 << 20

// withDefaults fills in the defaults of j. It returns fault.Invalid or fault.TooBig if no machine could run the job.
func (j Job) withDefaults(defaults Limits) (Job, error) {
	const op = "runner"
	j.Limits = j.Limits.withDefaults(defaults.withDefaults(DefaultLimits))
	limits := j.Limits
	j.Grace = firstNonZero(j.Grace, defaultGrace)

	// Only root can run a program as another user, and for user 0 it needs no change.
	if os.Getuid() != 0 || (j.As != nil && j.As.UID == 0) {
		j.As = nil
	}

	if len(j.Args) == 0 {
		j.Args = json.RawMessage("[]")
	}
	if j.Dir == "" && len(j.Binds) > 0 {
		j.Dir = bytetext.Text(j.Binds[0].Inside)
	}
	j.Dir = bytetext.Text(path.Clean("/" + string(j.Dir)))
	if j.Dir == "/" {
		j.Dir = jail.WorkDir
	}
	j.Runtime = cmp.Or(j.Runtime, Auto)

	var args []json.RawMessage
	switch {
	case j.ID == "":
		return j, fault.New(op, fault.Invalid, "the attempt has no id")
	case j.Program == nil && len(j.Command) == 0:
		return j, fault.New(op, fault.Invalid, "neither a program nor a command")
	case j.Program == nil && j.Function != "":
		return j, fault.New(op, fault.Invalid, "function %s needs a program", j.Function)
	case j.Program == nil && (j.Runtime == Python || j.Runtime == Starlark || j.Runtime == Wasm):
		return j, fault.New(op, fault.Invalid, "%s runs a program, no command line", j.Runtime)
	case j.Terminal != nil && (j.Runtime == Starlark || j.Runtime == Wasm):
		return j, fault.New(op, fault.Invalid, "%s programs cannot use a terminal", j.Runtime)
	case len(j.Program) > programMax:
		return j, fault.New(op, fault.TooBig, "a program of %d bytes, at most %d; put it on the drive and run it there",
			len(j.Program), programMax)
	case json.Unmarshal(j.Args, &args) != nil:
		return j, fault.New(op, fault.Invalid, "the arguments are no JSON array")
	case limits.Time < 0 || limits.CPU < 0 || limits.Memory < 0 || limits.Output < 0 || limits.Processes < 0:
		return j, fault.New(op, fault.Invalid, "a negative limit")
	}

	for _, b := range j.Binds {
		if !path.IsAbs(b.Inside) || path.Clean(b.Inside) != b.Inside || b.Inside == "/" {
			return j, fault.New(op, fault.Invalid, "a program cannot see a directory as %q", b.Inside)
		}
	}
	j.Name = cmp.Or(j.Name, "program")
	return j, nil
}

// Signal is a signal of the process table.
type Signal int

const (
	STOP Signal = iota // like Freeze
	CONT               // like Thaw
	TERM               // asks the program to end; Starlark and wasm programs cannot receive signals and are killed
	KILL
	INT
	HUP
	USR1
	USR2
)

var signalText = []string{"STOP", "CONT", "TERM", "KILL", "INT", "HUP", "USR1", "USR2"}

func (s Signal) String() string { return signalText[s] }

// SignalOf returns the signal with a name such as TERM. It reports whether there is one.
func SignalOf(name string) (Signal, bool) {
	i := slices.Index(signalText, name)
	return Signal(i), i >= 0
}

// RuntimeAvailability is a runtime of this machine. Missing says what it lacks; "" if it works.
type RuntimeAvailability struct {
	Runtime string `json:"runtime"`
	Missing string `json:"missing,omitempty"`
	Fix     string `json:"fix,omitempty"`     // one step that adds it
	Trusted string `json:"trusted,omitempty"` // how trusted jobs run, if they lack a part of the sandbox
}
