//go:build !linux

package worker

import "dfs/sched/plane"

// asUser calls fn. On this system all tasks have the rights of the daemon.
func asUser(_ *plane.Identity, mount string, _ bool, fn func(string) error) error { return fn(mount) }
