package segment

import (
	"context"
	"errors"
	"fmt"
	"time"

	"dfs/blockstore/kv"
	"dfs/net/fault"
	"dfs/net/wire"
)

const (
	reportInterval = time.Second      // between two calls of Options.OnReplay
	saveInterval   = 15 * time.Second // a replay logs its progress, and saves its position at the next segment
)

// ErrStopped is the error of an opening that Options.OnReplay has stopped.
var ErrStopped = fault.New("segment open", fault.Canceled, "the index is not rebuilt yet")

// ReplayProgress says how far an opening has got with the records that the index lacks.
type ReplayProgress struct {
	Done, Total int64         // bytes of segments; Done includes the work of earlier openings
	Left        time.Duration // 0: not known yet
}

// String returns a text such as "12 %, about 3 min left".
func (p ReplayProgress) String() string {
	text := fmt.Sprintf("%d %%", p.Done*100/max(p.Total, 1))
	switch minutes := p.Left.Round(time.Minute) / time.Minute; {
	case p.Left == 0:
		return text
	case minutes < 2:
		return fmt.Sprintf("%s, about %d s left", text, p.Left/time.Second+1)
	default:
		return fmt.Sprintf("%s, about %d min left", text, minutes)
	}
}

// replayMeter reports the progress of one replay.
type replayMeter struct {
	opts                            *Options
	initialDoneBytes, totalBytes    int64 // bytes that were done before, and all bytes
	startedAt, reportedAt, loggedAt time.Time
}

// newReplayMeter returns the meter of a replay from a position. A rebuild is reported at once, others only if they
// last.
func (s *Store) newReplayMeter(from appendLogPosition) *replayMeter {
	now := time.Now()
	m := &replayMeter{opts: &s.opts, totalBytes: s.diskBytes, startedAt: now, reportedAt: now}
	for n, seg := range s.segments {
		if n < from.segment {
			m.initialDoneBytes += seg.size
		} else if n == from.segment {
			m.initialDoneBytes += from.offset
		}
	}
	if s.hasReplayKey || (from == (appendLogPosition{}) && len(s.segments) > 1) {
		m.reportedAt = time.Time{}
	}
	return m
}

// advance records the number of bytes that are done. It returns ErrStopped if the replay must stop.
func (m *replayMeter) advance(done int64) error {
	if time.Since(m.reportedAt) < reportInterval {
		return nil
	}

	m.reportedAt = time.Now()
	p := ReplayProgress{Done: done, Total: m.totalBytes}
	if spent := time.Since(m.startedAt); done > m.initialDoneBytes && spent >= reportInterval {
		p.Left = time.Duration(min(float64(spent)/float64(done-m.initialDoneBytes)*float64(m.totalBytes-done), 1<<62))
	}

	if time.Since(m.loggedAt) >= saveInterval {
		m.loggedAt = m.reportedAt
		m.opts.Log.Info("segment: rebuilding the index", "progress", p.String())
	}
	if m.opts.OnReplay != nil && !m.opts.OnReplay(p) {
		return ErrStopped
	}
	return nil
}

// replayKey has the findings of an unfinished replay that matter at its end: the position that the stream is known to
// have reached, and the number of unreadable pages.
var replayKey = []byte("r")

// saveReplay makes the index durable with all records before at, so that the next opening continues there. The
// inventory shows that opening whether an earlier segment has come back.
func (s *Store) saveReplay(at, knownEnd appendLogPosition) error {
	var encoded []byte
	for _, n := range []uint64{knownEnd.segment, uint64(knownEnd.offset), knownEnd.seq, uint64(s.unreadPages)} {
		encoded = wire.AppendUint(encoded, n)
	}

	s.hasReplayKey = true
	err := s.commitToIndex(func(txn kv.Txn) error { return txn.Set(replayKey, encoded) })
	if err == nil {
		err = s.diffInventory()
	}
	if err == nil {
		err = s.flushIndex(s.pendingUpdates, at, s.compactingSegment)
	}
	if err == nil {
		s.pendingUpdates = pendingIndexUpdates{}
		err = s.persistReplay()
	}
	return ignoreNoSpace(err)
}

// resumeReplay takes over the findings of an unfinished replay. It returns how far the stream is known to have reached.
func (s *Store) resumeReplay(from appendLogPosition) (appendLogPosition, error) {
	r := s.index.At(newestVersion)
	defer r.Close()
	note, found, err := r.Get(replayKey)
	if err != nil || !found {
		return from, err
	}
	d := wire.NewReader(note)
	knownEnd := appendLogPosition{d.Uint(), int64(d.Uint()), d.Uint()}
	unread := d.Uint32()
	if err := d.Done(); err != nil {
		return from, fault.WrapKind("segment index", fault.Corrupt, err)
	}
	s.hasReplayKey = true
	s.unreadPages = int(unread)
	if knownEnd.seq < from.seq {
		return from, nil
	}
	return knownEnd, nil
}

// endReplay removes the note of saveReplay.
func (s *Store) endReplay() error {
	if !s.hasReplayKey {
		return nil
	}
	s.opts.Log.Info("segment: the index is rebuilt")
	return ignoreNoSpace(s.commitToIndex(func(x kv.Txn) error { return x.Delete(replayKey) }))
}

func (s *Store) persistReplay() error {
	if index, ok := s.index.(kv.Flusher); ok {
		return index.Flush(context.Background())
	}
	return nil
}

func (s *Store) commitToIndex(change func(kv.Txn) error) error {
	txn := s.index.Begin(s.index.Newest() + 1)
	defer txn.Close()
	if err := change(txn); err != nil {
		return err
	}
	return txn.Commit()
}

// ignoreNoSpace drops the error of an index without room. The store must open all the same.
func ignoreNoSpace(err error) error {
	if errors.Is(err, fault.NoSpace) {
		return nil
	}
	return err
}
