package cli

import (
	"context"
	"os"
	"os/signal"
	"syscall"
)

// EndSignals returns the signals that tell this process to end: Ctrl-C, SIGTERM, and SIGHUP, which comes when its
// terminal is closed. SIGHUP is left out if the process was started with that signal ignored, as by nohup.
func EndSignals() []os.Signal {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) {
		signals = append(signals, syscall.SIGHUP)
	}
	return signals
}

// UntilSignal returns a context that ends with the first of EndSignals.
//
// A failed write to the log does not end the process. The reader of the log may be gone, as with `dfsd up | tee log` in
// a closed terminal. Without this, SIGPIPE would kill a daemon that must still flush.
func UntilSignal(parent context.Context) (ctx context.Context, stop func()) {
	// Use Notify, not Ignore, because child processes would inherit that.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	return signal.NotifyContext(parent, EndSignals()...)
}
