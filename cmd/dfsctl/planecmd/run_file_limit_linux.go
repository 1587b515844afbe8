package planecmd

import (
	"sync"
	"syscall"

	"dfs/sched/plane"
)

// fileLimit returns the limit on open files with which this process was started.
//
// Go raises the soft limit before main, and has no function that returns the old one. But Exec restores it, also if it
// then fails.
var fileLimit = sync.OnceValue(func() plane.FileLimit {
	var raised, original syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &raised) != nil {
		return plane.FileLimit{}
	}

	_ = syscall.Exec("", nil, nil)                          // no program has that name
	_ = syscall.Getrlimit(syscall.RLIMIT_NOFILE, &original) // after an error, tasks get the usual limit
	_ = syscall.Setrlimit(syscall.RLIMIT_NOFILE, &raised)   // it has had that value before
	return plane.FileLimit{Soft: original.Cur, Hard: original.Max}
})
