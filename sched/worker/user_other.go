//go:build !linux

package worker

import "dfs/sched/plane"

// asUser calls fn. On this system all tasks have the rights of the daemon.
func asUser(_ *plane.Identity, fn func() error) error { return fn() }
