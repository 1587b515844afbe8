package runner

import (
	"os"
	"path"
	"slices"
	"strings"

	"dfs/sched/runner/jail"
	"dfs/sched/slurm"
	"dfs/sched/slurm/jobcmd"
)

// addSlurmCommands lets a job script find srun and its relatives, which binary implements. It comes after all else that
// sets spec.Env.
func (p *Process) addSlurmCommands(spec *jail.Spec, binary string) error {
	spec.Helper = binary
	if binary == "/proc/self/exe" { // a task needs the path of the file
		var err error
		if spec.Helper, err = os.Executable(); err != nil {
			return err
		}
	}

	root := spec.Bare + "/"
	dir := path.Join(root, "task-bin")
	profile := path.Join(root, "etc/profile.d/slurm.sh")
	job := jobcmd.Job{
		CPUs:      max(spec.CPUs, 1),
		Cards:     p.job.Cards,
		StateDir:  path.Join(spec.Home(), ".srun"),
		AbortFile: path.Join(spec.Home(), jail.AbortFile),
	}

	spec.Scripts = map[string][]byte{profile: slurm.Profile(dir)}
	for _, name := range slurm.Commands {
		spec.Scripts[path.Join(dir, name)] = job.Script(spec.HelperPath(), name)
	}
	spec.OnAbort = p.abort

	// Of two values of a variable, the later counts. So the user's BASH_ENV stays.
	searchPath := ""
	for _, v := range spec.Env {
		if value, ok := strings.CutPrefix(v, "PATH="); ok {
			searchPath = value
		}
	}
	spec.Env = slices.Concat([]string{"BASH_ENV=" + profile}, spec.Env, []string{"PATH=" + dir + ":" + searchPath})

	if spec.Bare == "" {
		return nil
	}
	if err := os.MkdirAll(spec.Home(), 0o700); err != nil { // a direct attempt has it only for these commands
		return err
	}
	for name, text := range spec.Scripts {
		if err := os.MkdirAll(path.Dir(name), 0o700); err != nil {
			return err
		}
		if err := writeProgram(name, text); err != nil {
			return err
		}
	}
	return nil
}

// abort kills the attempt at the request of one of its processes.
func (p *Process) abort(reason string) {
	p.mu.Lock()
	if p.killCause == Exited && p.termination == nil {
		p.abortReason = oneLine(reason)
	}
	p.mu.Unlock()
	p.kill(Killed, reason)
}

// reportAbort makes an aborted attempt fail, whatever its program has returned.
func (p *Process) reportAbort(out Outcome) Outcome {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.abortReason != "" {
		out.Cause = Exited
		out.ExitCode = 1
		out.Err = p.abortReason
		out.Aborted = true
	}
	return out
}
