//go:build !linux

package echo

import "dfs/net/fault"

// Main returns fault.Unsupported on this system.
func Main() error { return Check() }

// Check returns an error, because this system has no events.
func Check() error { return fault.New("echo", fault.Unsupported, "inotify needs Linux") }
