package drive

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// sealAfter counts from the request to stop. Programs have two seconds until the unmount, and the daemon may be killed
// after five.
const sealAfter = 2500 * time.Millisecond

// UnsentAtStop describes the changes of a stopping mount that the other peers lack.
type UnsentAtStop struct {
	Bytes   int64 // of closed files in the journal
	Changes int   // records in the journal, also of names and attributes
	Sealed  bool  // the next start sends both, also after a restart of the machine
	Lost    int   // files with changes that no journal has
}

// stopState is the state of a mount after the request to stop.
type stopState struct {
	refusesChanges atomic.Bool

	mu            sync.Mutex
	inProgress    bool // the stop has begun, and the state is still open
	ended         bool
	droppedBefore []uint64 // files that had lost bytes before the stop
	lastUnsent    UnsentAtStop
}

var errStopping = fault.New("change", fault.ReadOnly, "this peer is stopping")

// leavingErr implements vfs.Options.Leaving.
func (d *Mount) leavingErr() error {
	if d.stop.refusesChanges.Load() {
		return errStopping
	}
	return d.Members.ReadOnlyErr()
}

// SealInTime seals the journal sealAfter after the end of ctx, whatever the rest of the stop waits for. Call end when
// the peer has stopped, before Close.
func (d *Mount) SealInTime(ctx context.Context) (end func()) {
	if d.FS == nil {
		return func() {}
	}

	runningCtx, cancel := context.WithCancel(context.Background())
	var sealing sync.WaitGroup
	sealing.Go(func() {
		select {
		case <-ctx.Done():
		case <-runningCtx.Done():
		}

		dropped, _ := d.Journal.Dropped(time.Time{})
		d.stop.mu.Lock()
		d.stop.inProgress = true
		d.stop.droppedBefore = dropped
		d.stop.mu.Unlock()

		if clock.Sleep(runningCtx, sealAfter) {
			d.stop.refusesChanges.Store(true)
			if err := d.Journal.Seal(); err != nil {
				d.Log.Error("cannot seal the journal", "err", err)
			}
		}
	})

	return func() {
		cancel()
		sealing.Wait()
		d.UnsentAtStop()
		d.stop.mu.Lock()
		defer d.stop.mu.Unlock()
		d.stop.inProgress = false
		d.stop.ended = true
	}
}

// UnsentAtStop returns the outcome that the stop would have if the daemon ended now, and marks the files that would
// lose bytes.
func (d *Mount) UnsentAtStop() UnsentAtStop {
	s := &d.stop
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.inProgress {
		bytes, atRisk := d.FS.Unsent()
		queued := d.Delegations.Status()
		bytes += queued.Bytes
		s.lastUnsent = UnsentAtStop{Bytes: bytes, Changes: max(d.Journal.Live(), queued.Queue)}
		if !d.Early.Replayed() {
			u := d.Unsent()
			s.lastUnsent.Bytes = max(bytes, u.Bytes)
			s.lastUnsent.Changes += int(u.Ops + u.Files)
		}

		dropped, _ := d.Journal.Dropped(time.Time{})
		for _, ino := range dropped {
			if !slices.Contains(s.droppedBefore, ino) && !slices.Contains(atRisk, meta.Ino(ino)) {
				atRisk = append(atRisk, meta.Ino(ino))
			}
		}
		atRisk = slices.DeleteFunc(atRisk, d.isTemporary)
		s.lastUnsent.Lost = len(atRisk) + len(d.FS.PendingCopies())
		d.markAtRisk(atRisk, true)
	}

	s.lastUnsent.Sealed = d.FS == nil || d.Journal.Sealed() ||
		(s.ended && s.lastUnsent.Changes == 0 && s.lastUnsent.Bytes == 0)
	return s.lastUnsent
}

// isTemporary reports whether a file would have ended with the mount anyway.
func (d *Mount) isTemporary(ino meta.Ino) bool {
	v, err := d.Delegations.At(0)
	if err != nil {
		return false
	}
	defer v.Close()
	st, err := v.Stat(ino)
	return (err == nil && st.Nlink == 0) || (errors.Is(err, fault.NotExist) && v.Index() > 0)
}

// FlushToLeave sends the mount's changes. It returns fault.Refused if bytes remain that only the journal has.
func (d *Mount) FlushToLeave(ctx context.Context) error {
	if d.FS == nil {
		if d.Unsent().Any() {
			return fault.Advise(fault.New("leave", fault.Refused, "an earlier mount here may have unsent changes"),
				"start the peer with --mount, which sends them; then try again")
		}
		return nil
	}

	d.FS.FlushAll(ctx)
	what := d.DescribeUnrescued()
	if bytes, _ := d.FS.Unsent(); bytes > 0 {
		what = cluster.FormatBytes(bytes) + " of closed files"
	} else if files := d.describeStuckFiles(); files != "" {
		what = "the last writes to " + files
	} else if what == "" {
		return nil
	}
	return fault.Advise(fault.New("leave", fault.Refused, "%s are only on this machine", what),
		"dfsctl status shows whether the drive lacks peers or free space; then try again")
}
