package testenv

import (
	"os"
	"os/signal"
	"syscall"
)

// DefaultSignals lets SIGHUP and SIGINT end the programs that tests start. A program inherits an ignored signal, and
// nohup ignores the first, while a shell script ignores the second for its background jobs. A signal that is caught is
// not inherited, so this process catches them and goes on as if it ignored them.
//
// TestMain calls it if tests send these signals, after it has ruled out that this process is itself such a program.
func DefaultSignals() {
	for _, s := range []os.Signal{syscall.SIGHUP, syscall.SIGINT} {
		if signal.Ignored(s) {
			signal.Notify(make(chan os.Signal, 1), s)
		}
	}
}
