package mount

import (
	"fmt"
	"log/slog"
	"os"
	"runtime/debug"
)

// crashCode is the exit code of a Go program that panics.
const crashCode = 2

// Crash ends the process after a request has panicked with this value. Call it from the deferred function that has
// recovered, so that the stack shows the cause.
//
// The FUSE libraries would answer EIO and go on, although the request may have left locks held and changes half made.
// An orderly end would wait for those locks, or store those changes. So the daemon ends as after any other panic, and
// `dfsd up` starts the next one.
func Crash(log *slog.Logger, value any) {
	log.Error("a request to the mount panicked: this is a bug in dfs, please report it with the stack below",
		"panic", fmt.Sprint(value))
	fmt.Fprintf(os.Stderr, "panic: %v\n\n%s", value, debug.Stack())
	os.Exit(crashCode)
}
