//go:build !linux

package runner

import (
	"os"

	"dfs/net/fault"
	"dfs/sched/runner/jail"
)

// NoSandboxMissing says why this machine cannot run jobs with NoSandbox.
func (r *Runner) NoSandboxMissing(bool) string { return "it needs Linux" }

func (r *Runner) endOldAttempts() (removeFiles func()) { return func() {} }

func (r *Runner) newDirectDir(*jail.Spec) (attemptDir, func(), error) {
	return "", nil, fault.Unsupported
}

func (attemptDir) handOver(*Identity) error { return fault.Unsupported }

func (*Job) useAccount() error { return fault.Unsupported }

func readBuffered(*os.File, []byte) int { return 0 }
