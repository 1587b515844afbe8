//go:build !linux

package main

import "context"

// quitTests does nothing, so the watchdog aborts the whole run.
func quitTests(context.Context, int, string) {}
