package raft

import (
	"sync/atomic"

	"dfs/net/wire"

	pb "go.etcd.io/raft/v3/raftpb"
)

// CatchUpProgress is the progress of a replica that lacks many committed entries.
type CatchUpProgress struct {
	Active      bool
	Done, Total uint64 // entries, or bytes of a snapshot; Total is an estimate, 0: unknown
}

// Percent returns the finished share, which is at most 99. ok is false if the total is unknown.
func (c CatchUpProgress) Percent() (percent int, ok bool) {
	if c.Total == 0 {
		return 0, false
	}
	return int(min(100*float64(c.Done)/float64(c.Total), 99)), true
}

// lagTracker measures a replica's progress towards the newest entry that it knows to be committed.
type lagTracker struct {
	active                  bool
	startIndex, targetIndex uint64 // the applied index when the catch-up began, and the newest committed one
}

// observe records the applied and the committed index. A catch-up begins when more than catchUpLagMax entries are
// missing, and ends when few are. It does not wait for zero, because a busy log always grows.
func (l *lagTracker) observe(applied, committed uint64) {
	l.targetIndex = max(l.targetIndex, committed)
	missing := l.targetIndex - min(applied, l.targetIndex)
	if !l.active && missing > catchUpLagMax {
		l.active = true
		l.startIndex = applied
	}
	l.active = l.active && missing > catchUpLagMax/10
}

// progress returns the progress in entries, or the zero value if the replica is not catching up.
func (l *lagTracker) progress(applied uint64) CatchUpProgress {
	if !l.active {
		return CatchUpProgress{}
	}
	return CatchUpProgress{
		Active: true,
		Done:   applied - min(l.startIndex, applied),
		Total:  l.targetIndex - l.startIndex,
	}
}

// pullProgress counts the bytes of a snapshot that is being installed. It is safe for concurrent use.
type pullProgress struct {
	active                atomic.Bool
	doneBytes, totalBytes atomic.Int64 // total is an estimate, 0: unknown
}

func (p *pullProgress) begin() {
	p.doneBytes.Store(0)
	p.active.Store(true)
}

func (p *pullProgress) end() { p.active.Store(false) }

func (p *pullProgress) progress() CatchUpProgress {
	return CatchUpProgress{
		Active: p.active.Load(),
		Done:   uint64(p.doneBytes.Load()),
		Total:  uint64(p.totalBytes.Load()),
	}
}

// setSnapshotSize adds the approximate size of a snapshot to the message that offers it. It uses the field Context,
// which the library leaves empty in such a message.
func setSnapshotSize(m *pb.Message, bytes int64) { m.Context = wire.AppendUint(nil, uint64(bytes)) }

// snapshotSize returns the size that setSnapshotSize has added to m, or 0 if there is none.
func snapshotSize(m *pb.Message) int64 {
	r := wire.NewReader(m.GetContext())
	if n := r.Uint(); r.Done() == nil {
		return int64(min(n, 1<<62))
	}
	return 0
}
