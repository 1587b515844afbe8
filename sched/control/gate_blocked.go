package control

import (
	"context"
	"time"

	"dfs/net/clock"
	"dfs/sched/plane"
)

// showWaitingAfter is how long a call must block before the process table shows the caller as WAITING.
const showWaitingAfter = 50 * time.Millisecond

// showWaiting is called before a call that may block. If the call takes longer than showWaitingAfter, the process table
// shows the calling process as WAITING. Calling done shows the process as RUNNING again. The function match selects the
// process in the table; if it selects none, nothing happens.
func (p *processHandler) showWaiting(ctx context.Context, match func(plane.Process) bool) (done func()) {
	ctx, cancel := context.WithCancel(ctx)
	waitingPID := make(chan uint64, 1)
	go func() { waitingPID <- p.markWaiting(ctx, match) }()
	return func() {
		cancel()
		if pid := <-waitingPID; pid != 0 {
			p.log.cleanUp(&plane.Processes{Do: plane.ProcessPause, PID: pid})
		}
	}
}

// markWaiting waits for showWaitingAfter, marks the process as WAITING, and returns its pid. It returns 0 if it has
// marked no process.
func (p *processHandler) markWaiting(ctx context.Context, match func(plane.Process) bool) uint64 {
	if !clock.Sleep(ctx, showWaitingAfter) {
		return 0
	}

	r, _, err := p.log.Ask(ctx, plane.Ask{What: plane.AskProcesses}, false)
	if err != nil {
		return 0
	}

	for _, process := range r.Processes {
		if !process.Alive() || !match(process) {
			continue
		}
		op := &plane.Processes{Do: plane.ProcessPause, PID: uint64(process.PID), Status: 1}
		// The op continues when ctx ends: otherwise nobody would know whether to show the process as RUNNING again.
		if _, err := p.log.propose(context.WithoutCancel(ctx), op); err != nil && !outcomeUnknown(err) {
			p.log.logger.Warn("cannot show that a process waits", "pid", process.PID, "err", err)
			return 0
		}
		return uint64(process.PID)
	}
	return 0
}
