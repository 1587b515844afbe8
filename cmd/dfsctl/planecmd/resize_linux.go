package planecmd

import (
	"os"
	"os/signal"
	"syscall"
)

// notifyResize sends to its channel when the terminal changes its size, until stop is called.
func notifyResize() (changed <-chan os.Signal, stop func()) {
	ch := make(chan os.Signal, 1)
	signal.Notify(ch, syscall.SIGWINCH)
	return ch, func() { signal.Stop(ch) }
}
