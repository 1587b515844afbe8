package runner

import (
	"fmt"
	"slices"
	"strings"

	"dfs/net/clock"
	"dfs/sched/runner/jail"
)

// An attempt lingers if its program has ended, but other processes of the program's group still run, such as the tee
// that writes its log.

// beginLinger gives these processes the grace of the job. After TERM they have a deadline already.
func (p *Process) beginLinger() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.termination != nil {
		return
	}

	now := p.wallTimeLocked()
	p.lingerEnd = now + max(0, min(p.job.Grace, p.job.Limits.Time-now)) // the sum cannot overflow
	clock.Wake(p.frozenChanged)
}

// endLinger kills the remaining processes. The outcome stays that of the program.
func (p *Process) endLinger() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lingerIsOver = true
	if p.procs != nil {
		p.procs.Kill()
	}
}

// noteKilledProcesses names the processes that have not ended by themselves, unless the whole attempt was stopped.
func (p *Process) noteKilledProcesses(exit jail.ExitInfo) {
	p.mu.Lock()
	wasStopped := p.killCause != Exited || p.termination != nil
	p.mu.Unlock()
	if wasStopped || len(exit.Killed) == 0 {
		return
	}

	const namesMax = 10
	names := slices.Compact(slices.Sorted(slices.Values(exit.Killed)))
	if len(names) > namesMax {
		names = append(names[:namesMax], "...")
	}

	advice := "let the program wait for them"
	if exit.GroupRemained && p.job.Grace > 0 { // the task has kept its CPU meanwhile
		advice += ", or end them at once with --grace 0"
	}
	p.note(fmt.Sprintf("the program left processes behind, which were killed (%s); %s",
		strings.Join(names, ", "), advice))
}
