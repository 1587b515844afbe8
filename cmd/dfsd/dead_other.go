//go:build !linux

package main

// isDead returns false: on these systems dfs knows no mounts that outlive their daemon.
func isDead(string) bool { return false }
