package drive

import (
	"context"
	"errors"
	"sync"
	"time"

	"dfs/cluster/state"
	"dfs/cluster/statelog"
	"dfs/cluster/suspend"
	"dfs/fs/coherence"
	"dfs/net/clock"
	"dfs/net/fault"
)

// logind waits for five seconds by default. Other programs use that time too, and one of them turns the network off.
const (
	sleepFlushTimeout = 3 * time.Second // limit for the flush, and for requests to end by themselves
	sleepReplyTimeout = time.Second     // then the limit for the replies to the requests that were ended
	sleepPoll         = 20 * time.Millisecond

	// Afterwards the machine may be frozen at any moment. New requests may wait for these times, with a lease and
	// without one.
	leasedWait   = time.Second
	unleasedWait = 100 * time.Millisecond

	skipLeaseWaitFor = 500 * time.Millisecond // renewed at each poll
	suspendGapMin    = 500 * time.Millisecond // if the two clocks differ by more, the machine was suspended
	freezeGapMin     = 10 * time.Second       // a longer pause is a failed suspension: the kernel gives up after 20 s
)

// blockedRequestAborter is an OSMountFrontend whose waiting requests keep the machine awake.
type blockedRequestAborter interface {
	EndWaits(before time.Time) (waiting int)
}

// SuspendHandler prepares a mount for suspensions. It does not make the mount count as cut off, because that would also
// refuse writes that need not wait. Call Wake at the end.
type SuspendHandler struct {
	Mounted *Mount

	stopAborting context.CancelFunc // ends abortBlockedRequests; nil before the first Sleep
	aborterDone  sync.WaitGroup
}

var _ suspend.SleepWakeListener = (*SuspendHandler)(nil)

// Sleep implements suspend.SleepWakeListener. It flushes, and makes waiting requests fail until the machine is
// suspended.
func (s *SuspendHandler) Sleep(ctx context.Context) {
	s.Wake()
	d := s.Mounted
	front := d.front()
	flushCtx, cancel := context.WithTimeout(ctx, sleepFlushTimeout)
	defer cancel()
	if front == nil {
		d.promiseNoWriters(flushCtx)
		return
	}

	d.Log.Info("this machine is about to be suspended")
	flushed := make(chan struct{})
	readyToSleep := make(chan struct{})
	if e, ok := front.(blockedRequestAborter); ok {
		ctx, s.stopAborting = context.WithTimeout(ctx, suspend.SleepTimeout)
		s.aborterDone.Go(func() {
			d.abortBlockedRequests(ctx, e, flushed, sync.OnceFunc(func() { close(readyToSleep) }))
		})
	} else {
		close(readyToSleep)
	}

	d.flushBeforeSleep(flushCtx)
	d.endReservations(flushCtx)
	d.promiseNoWriters(flushCtx)
	if err := d.Journal.Sync(); err != nil { // the battery may run out
		d.Log.Warn("cannot sync the journal", "err", err)
	}

	close(flushed)
	<-readyToSleep
}

// Wake implements suspend.SleepWakeListener.
func (s *SuspendHandler) Wake() {
	if s.stopAborting != nil {
		s.stopAborting()
	}
	s.aborterDone.Wait()
}

func (d *Mount) flushBeforeSleep(ctx context.Context) {
	if !d.Started.Load() || !d.hasUnsent() {
		return
	}

	err := d.Driver.Ready(ctx) // a hopeless flush would only give the file's next close an error
	if err == nil {
		err = d.FS.LogAll(ctx)
	}
	if err != nil {
		d.Log.Warn("some changes stay on this machine while it is suspended", "bytes", d.FS.DirtyBytes(), "err", err)
	}
}

// endReservations spares other machines the wait for locks that no program here has.
func (d *Mount) endReservations(ctx context.Context) {
	if !d.Started.Load() || !d.Driver.Serves() {
		return
	}
	if err := d.FS.Locks().EndEarned(ctx); err != nil {
		d.Log.Info("cannot end the reservations of files", "err", err)
	}
}

// promiseNoWriters spares the synced folders of other machines the wait for this one.
func (d *Mount) promiseNoWriters(ctx context.Context) {
	var err error
	switch {
	case !d.Started.Load():
	case d.FS == nil:
		err = d.Store.setNoWriters(ctx, true)
	case d.Driver.Serves():
		err = d.FS.PromiseNoWriters(ctx, d.hasUnsent)
	}
	if err != nil {
		d.Log.Info("cannot tell the others that no file is open for writing", "err", err)
	}
}

// setNoWriters implements vfs.Options.SetNoWriters.
func (s *MetaStore) setNoWriters(ctx context.Context, on bool) error {
	ctx, end, err := s.CutOff.Context(ctx)
	if err != nil {
		return err
	}
	defer end()
	if _, err = s.Propose(ctx, state.SetNoOpenWritersFlag{On: on}); errors.Is(err, fault.Ended) {
		err = s.Session.Wait(ctx, s.Client) // a new session has promised nothing
	}
	return statelog.CutOffCause(ctx, err)
}

// abortBlockedRequests ends waiting requests until ctx ends or the machine has slept. Programs run again before logind
// says so, and must then wait for the network as usual. abortBlockedRequests calls ready when the machine may be
// suspended.
func (d *Mount) abortBlockedRequests(
	ctx context.Context, front blockedRequestAborter, flushed <-chan struct{}, ready func(),
) {
	defer ready()
	defer d.Driver.SkipLeaseWait(0)
	began := time.Now()
	beganBoot := clock.Boot()
	for lastPoll, readyCalled := began, false; clock.Sleep(ctx, sleepPoll); {
		now := time.Now()
		elapsed := now.Sub(began)

		// The boot clock goes on during a suspension, and the monotonic clock does not.
		if clock.Boot()-beganBoot-time.Since(began) > suspendGapMin || now.Sub(lastPoll) > freezeGapMin {
			return
		}

		lastPoll = now
		d.Driver.SkipLeaseWait(skipLeaseWaitFor)
		var abortCutoff time.Time
		switch {
		case WhenCutOff(d.Config.WhenCutOff) == coherence.Wait, !readyCalled && elapsed < sleepFlushTimeout:
		case d.Driver.Serves() || d.cutOffElapsed(): // no request waits for the lease
			abortCutoff = now.Add(-leasedWait)
		default:
			abortCutoff = now.Add(-unleasedWait)
		}

		waiting := front.EndWaits(abortCutoff)
		if readyCalled || (waiting > 0 && elapsed < sleepFlushTimeout+sleepReplyTimeout) {
			continue
		}

		select {
		case <-flushed:
			if waiting > 0 {
				d.Log.Warn("programs wait for the drive, and may keep this machine awake", "requests", waiting)
			}
			readyCalled = true
			ready()
		default:
		}
	}
}
