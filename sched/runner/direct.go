package runner

// DefaultScratch is the default of Options.Scratch.
const DefaultScratch = "/var/tmp"

// NoSandboxMissing says why this machine cannot run jobs with NoSandbox; "" if it can. Trusted jobs need no control
// group.
func (r *Runner) NoSandboxMissing(trusted bool) string {
	return "this version cannot run tasks outside the sandbox"
}
