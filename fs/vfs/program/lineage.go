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

// Lineage is the process of a thread and its ancestors.
type Lineage struct {
	processes []procstat.Process
	unknown   bool // the thread cannot be seen, or it is one of the kernel's, which work for any program
}

// Lineage returns the lineage of a thread, as far as it can be seen.
func (c *Classifier) Lineage(thread uint32) Lineage {
	l := Lineage{unknown: thread == 0}
	for id, p := range procstat.Ancestry(thread, c.describeCached) {
		if p.ID == 0 { // only its number is known
			l.unknown = l.unknown || id == thread
			p.ID = id
		} else if p.Parent == 0 && p.Name == "kthreadd" { // as for nfsd and ksmbd
			l.unknown = true
		}
		l.processes = append(l.processes, p)
	}
	return l
}

// RelationTo returns the relation of the lineage's thread to a process. The number 0 stands for an unknown process.
func (l Lineage) RelationTo(process uint32) Relation {
	i := slices.IndexFunc(l.processes, func(p procstat.Process) bool { return p.ID == process })
	switch {
	case i >= 0 && !isFileServer(l.processes[i].Name):
		return Own
	case i >= 0 || l.unknown || process == 0:
		return PossiblyOwn
	}
	return Unrelated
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
