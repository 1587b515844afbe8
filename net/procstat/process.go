package procstat

import (
	"cmp"
	"iter"
)

// Process describes the process of a thread. Threads that cannot be seen all have the zero Process.
type Process struct {
	ID, Parent uint32
	Name       string // of the thread
	IsTrusted  bool   // its real user is root or the user of this process
}

// ancestryMax ends a walk through a cycle, which reused PIDs can form.
const ancestryMax = 256

// Ancestry yields a thread and then the ancestors of its process, nearest first, each with its description. One that
// cannot be seen has the zero Process, and is the last. The thread 0 yields nothing.
//
// describe is Describe or a cache of it. It is called once for each step that the caller takes.
func Ancestry(thread uint32, describe func(thread uint32) Process) iter.Seq2[uint32, Process] {
	return func(yield func(uint32, Process) bool) {
		for depth, id := 0, thread; depth < ancestryMax && id != 0; depth++ {
			p := describe(id)
			if !yield(id, p) {
				return
			}
			id = p.Parent
		}
	}
}

// Lineage returns the PIDs of a thread's process and of its ancestors, as far as they can be seen.
func Lineage(thread uint32) (pids []uint32) {
	for _, p := range Ancestry(thread, Describe) {
		if p.ID != 0 {
			pids = append(pids, p.ID)
		}
	}
	return pids
}

// ProcessOf returns the PID of a thread's process. A thread that cannot be seen counts as a process.
func ProcessOf(thread uint32) uint32 {
	if thread == 0 {
		return 0
	}
	return cmp.Or(Describe(thread).ID, thread)
}

// Inspector answers questions about the processes that use the mount at Point.
type Inspector struct{ Point string }
