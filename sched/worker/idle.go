package worker

import (
	"context"

	"dfs/net/clock"
)

// idleAfterReports is the number of reports without tasks after which the work loop sleeps. The last of them has the
// current mount point, although Options.Mount may remember one for a second.
const idleAfterReports = 3

// Changed tells the worker that the result of Options.Mount, Options.Gate or Admission.Users may have changed.
func (w *Worker) Changed() { clock.Wake(w.optionsChanged) }

// sleepUntilChange sleeps until something has changed. Meanwhile the daemon keeps this peer's report valid.
func (w *Worker) sleepUntilChange(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	restDone := make(chan struct{})
	report := w.capacityReport()
	go func() {
		defer close(restDone)
		_ = w.opts.Rest(ctx, report) // after an error the work loop reports every second again
	}()

	select {
	case <-restDone:
	case <-w.optionsChanged:
	case <-w.stepRequested:
		w.requestStep()
	case <-w.tasksChanged:
		w.requestStep()
	}

	cancel()
	<-restDone
	w.loadMeter.Restart() // the average of the whole sleep says nothing about the present load
}
