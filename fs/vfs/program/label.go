package program

import (
	"dfs/net/procname"
	"dfs/net/procstat"
)

// Label names a program in reports. The zero value is an unknown program.
type Label struct {
	Name string // of the process; always empty for a task, whose program may be confidential

	IsTask      bool
	TaskProcess uint32 // as in Program; 0 if it is unknown
}

// Label returns the label of a thread's process. It gives a name only if the process certainly belongs to no task.
func (c *Classifier) Label(thread uint32) Label {
	if thread == 0 {
		return Label{}
	}

	// The cache could have the name from before an execve. Threads may have names of their own.
	process := c.describe(thread)
	if process.ID != 0 && process.ID != thread {
		process = c.describe(process.ID)
	}
	if process.ID == 0 {
		return Label{}
	}

	lineage := []procstat.Process{process}
	hasSidecarName := false
	for _, ancestor := range procstat.Ancestry(process.Parent, c.describeCached) {
		lineage = append(lineage, ancestor)
		hasSidecarName = hasSidecarName || ancestor.Name == procname.Sidecar
		if ancestor.Parent <= 1 {
			break
		}
	}

	if taskProcess := c.childOfSidecar(lineage); taskProcess != 0 {
		return Label{IsTask: true, TaskProcess: taskProcess}
	}
	if hasSidecarName { // tasks outlast a reload, after which their sidecar takes a moment to connect again
		return Label{IsTask: true}
	}
	if isIncomplete(lineage) {
		return Label{}
	}
	return Label{Name: process.Name}
}

// isIncomplete reports whether a lineage ends at an ancestor that cannot be seen, and so may be part of a task. The
// first process of the machine is none.
func isIncomplete(lineage []procstat.Process) bool {
	last := len(lineage) - 1
	return lineage[last].ID == 0 && lineage[last-1].Parent != 1
}
