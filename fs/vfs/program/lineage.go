package program

import (
	"slices"
	"strings"

	"dfs/net/guest"
	"dfs/net/procstat"
)

// Relation says whether the writes of a process count as a caller's own. A greater value is a closer relation.
type Relation int

const (
	Unrelated   Relation = iota
	PossiblyOwn          // one of the two is unknown, or the process is a file server, which works for many clients
	Own                  // the process is the caller or its ancestor
)

// Program is a caller as the mount saw it at the time of a call. It stays valid when its processes end, and never
// changes.
type Program struct {
	Process uint32 // 0: unknown
	Kind    Kind
	// TaskProcess is the sidecar's child from which the program descends. It is 0 unless Kind is Task or LogWriter.
	TaskProcess uint32

	lineage []procstat.Process // the process and its ancestors, as far as they can be seen
	unknown bool               // the thread cannot be seen, or it is one of the kernel's, which work for any program
}

// Identify returns the program of a thread.
func (c *Classifier) Identify(thread uint32) *Program {
	p := &Program{unknown: thread == 0}
	for id, process := range procstat.Ancestry(thread, c.describeCached) {
		if process.ID == 0 { // only its number is known
			p.unknown = p.unknown || id == thread
			process.ID = id
		} else if process.Parent == 0 && process.Name == "kthreadd" { // as for nfsd and ksmbd
			p.unknown = true
		}
		p.lineage = append(p.lineage, process)
	}

	if len(p.lineage) > 0 {
		p.Process = p.lineage[0].ID
	}
	p.Kind = c.Kind(thread)
	if p.Kind.OnlyTasks() {
		p.TaskProcess = c.childOfSidecar(p.lineage)
	}
	return p
}

func (c *Classifier) childOfSidecar(lineage []procstat.Process) uint32 {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, process := range lineage {
		if c.sidecars[process.Parent] > 0 {
			return process.ID
		}
	}
	return 0
}

// RelationTo returns the relation of p to a process. The number 0 stands for an unknown process.
func (p *Program) RelationTo(process uint32) Relation {
	i := slices.IndexFunc(p.lineage, func(other procstat.Process) bool { return other.ID == process })
	switch {
	case i >= 0 && !isFileServer(p.lineage[i].Name):
		return Own
	case i >= 0 || p.unknown || process == 0:
		return PossiblyOwn
	}
	return Unrelated
}

// MayDescendFrom reports whether p may be one of the processes, or a descendant of one. The number 0 stands for an
// unknown process.
func (p *Program) MayDescendFrom(processes []uint32) bool {
	return slices.ContainsFunc(processes, func(process uint32) bool { return p.RelationTo(process) != Unrelated })
}

// isFileServer reports whether a thread of this name belongs to Samba, to an NFS server or to a server of dfs.
func isFileServer(name string) bool {
	return name == "nfsd" || strings.HasPrefix(name, "smbd") || strings.HasPrefix(name, "ganesha") ||
		guest.MayServe(name)
}

// describeCached is Describe, but may use an answer that is up to cacheTime old.
func (c *Classifier) describeCached(thread uint32) procstat.Process {
	c.mu.Lock()
	t, isCached := c.threads[thread]
	c.mu.Unlock()
	if isCached && c.now().Sub(t.readAt) <= cacheTime {
		return t.Process
	}
	return c.Describe(thread)
}
