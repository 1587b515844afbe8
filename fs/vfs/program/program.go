// Package program tells a mount which of its callers belong to tasks. The mount needs that after an outage: only the
// failures of tasks restart tasks, and the conflict copies of tasks go into lost+found.
//
// The programs of tasks are the descendants of the sidecar. None can leave that tree, because the first process of a
// sandbox adopts its orphans. So /proc has the answer, and the mount never asks the sidecar.
package program

import (
	"maps"
	"sync"
	"time"

	"dfs/fs/history/trash/origin"
	"dfs/net/procname"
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

const (
	cacheTime = 2 * time.Second // the numbers of threads are used again
	depthMax  = 64              // of the tree of processes
)

// Classifier finds the kinds of threads. It is safe for concurrent use.
type Classifier struct {
	now      func() time.Time
	describe func(thread uint32) origin.Process

	mu        sync.Mutex
	sidecars  map[uint32]int // the number of calls of AddSidecar that have not ended
	threads   map[uint32]cachedThread
	lastSweep time.Time
}

type cachedThread struct {
	origin.Process
	kind   Kind // 0 until it is known
	readAt time.Time
}

// NewClassifier returns a Classifier. describe works like origin.Describe.
func NewClassifier(now func() time.Time, describe func(thread uint32) origin.Process) *Classifier {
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
func (c *Classifier) Describe(thread uint32) origin.Process {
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
func (c *Classifier) Kind(thread uint32) Kind { return c.kindAt(thread, 0) }

func (c *Classifier) kindAt(thread uint32, depth int) Kind {
	c.mu.Lock()
	hasSidecar := len(c.sidecars) > 0
	t, isCached := c.threads[thread]
	c.mu.Unlock()

	switch {
	case !hasSidecar || thread == 0 || depth > depthMax:
		return Unknown
	case !isCached || c.now().Sub(t.readAt) > cacheTime:
		t = cachedThread{Process: c.Describe(thread)}
	case t.kind != 0:
		return t.kind
	}

	kind := c.classify(thread, t.Process, depth)

	c.mu.Lock()
	defer c.mu.Unlock()
	if kind == Unknown { // its parent may have ended since it was read
		delete(c.threads, thread)
	} else if cached := c.threads[thread]; cached.Process == t.Process {
		cached.kind = kind
		c.threads[thread] = cached
	}
	return kind
}

// classify returns the kind of a thread of the process p.
func (c *Classifier) classify(thread uint32, p origin.Process, depth int) Kind {
	c.mu.Lock()
	isSidecar := c.sidecars[p.ID] > 0
	isSidecarChild := c.sidecars[p.Parent] > 0
	c.mu.Unlock()

	switch {
	case p.ID == 0:
		return Unknown
	case isSidecar: // some of its calls are on behalf of a program
		return Unknown
	case isSidecarChild && thread != p.ID: // the main thread has the name
		return c.kindAt(p.ID, depth+1)
	case isSidecarChild && p.Name == procname.LogWriter:
		return LogWriter
	case isSidecarChild:
		return Task
	case p.Parent == 0 && p.Name == "kthreadd": // threads of the kernel work for any program, as that of a loop device
		return Unknown
	case p.Parent <= 1:
		return Other
	}
	return c.kindAt(p.Parent, depth+1)
}
