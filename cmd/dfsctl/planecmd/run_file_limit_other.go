//go:build !linux

package planecmd

import "dfs/sched/plane"

// fileLimit returns no limit, so tasks get the usual one.
func fileLimit() plane.FileLimit { return plane.FileLimit{} }
