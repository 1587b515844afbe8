// Package program tells a mount how its callers are related, and which of them belong to tasks. The mount needs the
// first to keep the writes of a program in order with its names and locks. It needs the second after an outage: only
// the failures of tasks restart tasks, and the conflict copies of tasks go into lost+found.
//
// The programs of tasks are the descendants of the sidecar. None can leave that tree, because the first process of a
// sandbox adopts its orphans. So /proc has the answer, and the mount never asks the sidecar.
package program

import (
	"cmp"
	"maps"
	"sync"
	"time"

	"dfs/net/procname"
	"dfs/net/procstat"
)

// Kind is the kind of one program, or the set of the kinds of several. The zero value is the empty set.
type Kind uint8

const (
	Task      Kind = 1 << iota // a process of a task
	LogWriter                  // the process that appends the output of a task to its log
	Other                      // it certainly does not work for the sidecar
	Unknown
)

// MayBeTask reports whether a task's program may be among k.
func (k Kind) MayBeTask() bool { return k&(Task|Unknown) != 0 }

// OnlyTasks reports whether k is not empty, and all its programs certainly write for tasks.
func (k Kind) OnlyTasks() bool { return k != 0 && k&(Other|Unknown) == 0 }

// cacheTime is short, because the numbers of threads are used again.
const cacheTime = 2 * time.Second

// Classifier finds the kinds of threads. It is safe for concurrent use.
type Classifier struct {
	now      func() time.Time
	describe func(thread uint32) procstat.Process

	mu        sync.Mutex
	sidecars  map[uint32]int // the number of calls of AddSidecar that have not ended
	threads   map[uint32]cachedThread
	lastSweep time.Time
}

type cachedThread struct {
	procstat.Process
	kind   Kind // 0 until it is known
	readAt time.Time
}

// NewClassifier returns a Classifier. describe works like procstat.Describe.
func NewClassifier(now func() time.Time, describe func(thread uint32) procstat.Process) *Classifier {
	return &Classifier{now: now, describe: describe, sidecars: map[uint32]int{}, threads: map[uint32]cachedThread{}}
}

// AddSidecar makes a process count as the sidecar, until remove is called. Without a sidecar, all threads are Unknown.
func (c *Classifier) AddSidecar(process uint32) (remove func()) {
	c.countSidecar(process, 1)
	return func() { c.countSidecar(process, -1) }
}

func (c *Classifier) countSidecar(process uint32, delta int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sidecars[process] += delta
	if c.sidecars[process] == 0 {
		delete(c.sidecars, process)
	}
	clear(c.threads)
}

// Describe describes a thread anew. It remembers the answer, so that a following Kind need not read it again.
func (c *Classifier) Describe(thread uint32) procstat.Process {
	p := c.describe(thread)
	now := c.now()

	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Sub(c.lastSweep) > cacheTime {
		c.lastSweep = now
		maps.DeleteFunc(c.threads, func(_ uint32, t cachedThread) bool { return now.Sub(t.readAt) > cacheTime })
	}
	c.threads[thread] = cachedThread{Process: p, readAt: now}
	return p
}

// Kind returns the kind of a thread. That is Unknown for the number 0, and for a thread that has ended.
func (c *Classifier) Kind(thread uint32) Kind {
	c.mu.Lock()
	hasSidecar := len(c.sidecars) > 0
	t := c.threads[thread]
	c.mu.Unlock()

	switch {
	case !hasSidecar:
		return Unknown
	case t.kind != 0 && c.now().Sub(t.readAt) <= cacheTime:
		return t.kind
	}

	var kind Kind
	visited := map[uint32]procstat.Process{}
	for id, p := range procstat.Ancestry(thread, c.describeCached) {
		visited[id] = p
		if kind = c.classify(id, p); kind != 0 {
			break
		}
	}
	kind = cmp.Or(kind, Unknown)

	c.mu.Lock()
	defer c.mu.Unlock()
	for id, p := range visited {
		if kind == Unknown { // its parent may have ended since it was read
			delete(c.threads, id)
		} else if cached := c.threads[id]; cached.Process == p {
			cached.kind = kind
			c.threads[id] = cached
		}
	}
	return kind
}

// classify returns the kind of a thread of the process p, or 0 if it has the kind of p's parent.
func (c *Classifier) classify(thread uint32, p procstat.Process) Kind {
	c.mu.Lock()
	isSidecar := c.sidecars[p.ID] > 0
	isSidecarChild := c.sidecars[p.Parent] > 0
	known := c.threads[thread].kind
	c.mu.Unlock()

	if known != 0 {
		return known
	}
	if isSidecarChild && thread != p.ID { // the main thread has the name
		p = c.describeCached(p.ID)
	}

	switch {
	case p.ID == 0:
		return Unknown
	case isSidecar: // some of its calls are on behalf of a program
		return Unknown
	case isSidecarChild && p.Name == procname.LogWriter:
		return LogWriter
	case isSidecarChild:
		return Task
	case p.Parent == 0 && p.Name == "kthreadd": // threads of the kernel work for any program, as that of a loop device
		return Unknown
	case p.Parent <= 1:
		return Other
	}
	return 0
}
