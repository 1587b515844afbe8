package runner

import "dfs/sched/runner/jail"

// ResidentMemory is like MemoryInUse, but also has a figure for an attempt without a control group: the resident bytes
// of its processes. It returns 0 if neither is known.
func (p *Process) ResidentMemory() int64 {
	if bytes := p.MemoryInUse(); bytes > 0 {
		return bytes
	}

	p.mu.Lock()
	procs := p.procs
	p.mu.Unlock()
	if procs == nil {
		return 0
	}
	return jail.ResidentMemory(procs.PID())
}
