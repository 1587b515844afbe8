//go:build !linux

package echo

import "dfs/net/fault"

// Main returns fault.Unsupported on this system.
func Main() error { return CheckSupport() }

// CheckSupport returns an error, because this system has no events.
func CheckSupport() error { return fault.New("echo", fault.Unsupported, "inotify needs Linux") }
