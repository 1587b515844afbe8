package fstest

import (
	"context"

	"dfs/net/procname"
	"dfs/net/procstat"
)

// The processes of a machine that Describe makes up. Each has one thread.
const (
	Sidecar uint32 = 100 + iota
	Task
	LogWriter
	Person
	Ended // it cannot be described
)

// Describe is a vfs.Options.Describe for those processes.
func Describe(thread uint32) procstat.Process {
	switch thread {
	case Sidecar, Person:
		return procstat.Process{ID: thread, Parent: 1}
	case Task:
		return procstat.Process{ID: thread, Parent: Sidecar}
	case LogWriter:
		return procstat.Process{ID: thread, Parent: Sidecar, Name: procname.LogWriter}
	}
	return procstat.Process{}
}

// ContextOfThread returns the context of a thread's call.
func ContextOfThread(thread uint32) context.Context {
	return threadContext{context.Background(), thread}
}

type threadContext struct {
	context.Context
	thread uint32
}

func (c threadContext) Thread() uint32 { return c.thread }
