package runner

import (
	"encoding/json"
	"time"
)

// ExitCause is the reason for the end of an attempt.
type ExitCause int

const (
	Exited        ExitCause = iota // it ended by itself with ExitCode
	TimedOut                       // Limits.Time
	Killed                         // Kill, Signal, or the end of its context
	OutOfMemory                    // Limits.Memory
	OutOfCPU                       // Limits.CPU or Limits.Steps
	TooMuchOutput                  // Limits.Output
	Crashed                        // by a signal from elsewhere, or it broke the protocol
	Refused                        // the program never started; Err says what is missing
)

var causeText = []string{
	"exited", "timed out", "killed", "out of memory", "out of CPU time", "too much output", "crashed", "refused",
}

func (c ExitCause) String() string { return causeText[c] }

// Outcome says how an attempt ended. If Cause is Refused, ExitCode is 126 or 127, as in a shell, when a running sandbox
// reported the failure. Otherwise ExitCode is 1, for example if Python is missing, or no sandbox or worker starts.
type Outcome struct {
	Cause         ExitCause
	ExitCode      int             // 128 + the signal that ended it; 1 after an error in a function
	Signal        string          // the name of that signal, if the kernel has reported it
	Result        json.RawMessage // of Function
	Err           string          // the error of the program with its traceback, or the exceeded limit
	Runtime       string          // the runtime that ran it, which Auto chose
	LackedRuntime bool            // python3 is needed but cannot run here; another machine may try
	Evicted       bool            // the kernel killed it below its limit of memory; another attempt may succeed
	LostFiles     bool            // the program has succeeded, but its files are lost; another attempt would fail too
	Aborted       bool            // the program has asked Slurm for something that dfs cannot do, in any attempt
	Repeatable    bool            // the result depends only on program and arguments, and there was no other effect
	ReadStdin     *bool           // with Job.WatchStdin: the program has read its empty input; nil if that is not known
	CPU           time.Duration   // of all its processes
	MemoryPeak    int64           // bytes; for a reused worker, the peak since the worker started
	Notes         []string        // of dfs about the attempt, for people; each is one line
}
