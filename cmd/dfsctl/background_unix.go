//go:build unix

package main

import (
	"os/signal"
	"syscall"
)

// allowBackgroundReads lets a command read its terminal also as a background job: the read fails, instead of stopping
// the whole process.
func allowBackgroundReads() { signal.Ignore(syscall.SIGTTIN) }
