//go:build !linux && !windows

package suspend

import "context"

// Watch does nothing on this operating system.
func Watch(context.Context, SleepWakeListener) error { return nil }
