//go:build !linux && !windows

package jail

import (
	"os"
	"os/exec"
	"time"

	"dfs/net/fault"
	"dfs/sched/runner/prereq"
)

const unsupportedText = "programs run on peers with Linux or Windows"

// WorkerMissing says why this machine cannot have workers.
func WorkerMissing() string { return unsupportedText }

// SandboxMissing says which layer this machine lacks.
func SandboxMissing(string, bool) prereq.MissingSandboxFeature {
	return prereq.MissingSandboxFeature{Problem: unsupportedText}
}

// Worker does not exist on this system.
type Worker struct{}

func (*Worker) Freeze() error               { return fault.Unsupported }
func (*Worker) Thaw() error                 { return fault.Unsupported }
func (*Worker) CPU() (time.Duration, error) { return 0, fault.Unsupported }
func (*Worker) Close()                      {}

// StartWorker returns an error.
func StartWorker(*exec.Cmd) (*Worker, error) {
	return nil, fault.New("jail", fault.Unsupported, unsupportedText)
}

// Confine returns an error.
func Confine([]Bind, int64, *Identity, *uint32) error {
	return fault.New("jail", fault.Unsupported, unsupportedText)
}

// YieldMemory does nothing on this system.
func YieldMemory() {}

// Peak is unknown on this system.
func Peak(*os.ProcessState) int64 { return 0 }

// PeakSelf is unknown on this system.
func PeakSelf() int64 { return 0 }

// Sandbox does not exist on this system.
type Sandbox struct{}

func (*Sandbox) Wait() ExitInfo      { return ExitInfo{} }
func (*Sandbox) Kill()               {}
func (*Sandbox) Signal(string) error { return fault.Unsupported }
func (*Sandbox) Terminate() error    { return fault.Unsupported }
func (*Sandbox) Freeze() error       { return fault.Unsupported }
func (*Sandbox) Thaw() error         { return fault.Unsupported }
func (*Sandbox) PID() int            { return 0 }
func (*Sandbox) CPU() time.Duration  { return 0 }

// Start returns an error.
func Start(string, Spec, Pipes) (*Sandbox, error) {
	return nil, fault.New("jail", fault.Unsupported, unsupportedText)
}
