//go:build !linux

package main

import "time"

// newDeadline returns nil, because only Linux has a timer that kills a process which hangs.
func newDeadline() (func(time.Duration), error) { return nil, nil }
