package runner

import "regexp"

// sandboxRefusal matches the words with which programs report that the sandbox has refused them a system call, a write
// or a device. The kernel does not count such refusals.
var sandboxRefusal = regexp.MustCompile(`(?i)operation not permitted|function not implemented|read-only file system|` +
	`LeakSanitizer has encountered a fatal error|user namespace|(no|with the) NVIDIA driver`)

// noteSandboxRefusal names the way out of the sandbox, if the last words of a failed program suggest a refusal.
func (p *Process) noteSandboxRefusal(out Outcome) {
	if p.job.MayLeaveSandbox && !p.job.NoSandbox && out.Cause == Exited && out.ExitCode != 0 &&
		sandboxRefusal.MatchString(string(p.lastOutput)+out.Err) {
		p.note("the sandbox may have refused something that the task needs; " +
			"--no-sandbox runs it as an ordinary process, on machines that allow that")
	}
}
