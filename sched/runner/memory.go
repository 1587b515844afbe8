package runner

// evictedText is the error of a program that the kernel has killed below its own limit of memory.
const evictedText = "the machine ran out of memory, and the kernel killed the task below its own limit"

// MemoryInUse returns the bytes that the kernel cannot take back from the attempt, or 0 if they are unknown.
func (p *Process) MemoryInUse() int64 {
	p.mu.Lock()
	procs, ok := p.procs.(interface{ MemoryInUse() int64 })
	p.mu.Unlock()
	if !ok {
		return 0
	}
	return procs.MemoryInUse()
}
