package runner

import (
	"os"

	"dfs/net/fault"
)

// A direct attempt is one with Job.NoSandbox.

// DefaultScratch is the default of Options.Scratch.
const DefaultScratch = "/var/tmp"

// checkNoSandbox returns an error if job cannot run outside the sandbox here. The job has its defaults already.
func (r *Runner) checkNoSandbox(job Job, runtime string) error {
	switch {
	case runtime != Native:
		return fault.New("runner", fault.Invalid, "%s programs run only in the sandbox", runtime)
	case os.Getuid() == 0 && job.As == nil && !job.Trusted:
		return fault.New("runner", fault.Permission, "tasks of root run only in the sandbox")
	}

	if missing := r.NoSandboxMissing(job.Trusted); missing != "" {
		return fault.New("runner", fault.Unsupported, "no task can run outside the sandbox here: %s", missing)
	}
	return nil
}
