package sim

import (
	"bytes"
	"context"
	"math"
	"math/rand/v2"
	"testing"

	"dfs/fs/meta"
	"dfs/fs/writeback"
	"dfs/net/fault"
)

// A write covers old and appended bytes. The session ends, so the appended bytes need a commit of their own, and the
// daemon is killed before it. Only a close promises that the whole write survives.
func TestSplitWriteSurvivesKillWholeOnlyIfClosed(t *testing.T) {
	for closed, size := range map[bool]int64{false: 500, true: 600} {
		s := &sim{rng: rand.New(rand.NewPCG(0, 0)), disk: newExtentStore(), hash: func(string) {}}
		if err := s.begin(); err != nil {
			t.Fatal(err)
		}
		m := s.mounts[0]

		old := bytes.Repeat([]byte("o"), 500)
		appended := make([]byte, 100)
		overlapping := bytes.Repeat([]byte("n"), 100)
		m.file.Write(s.eventContext(m), 0, old)
		m.finishFlushes()
		s.model.restart(s.model.newest().write(0, old))
		m.file.Append(s.eventContext(m), appended)
		s.model.change(func(c fileContent) fileContent { return c.write(500, appended) })
		m.file.Write(s.eventContext(m), 450, overlapping)
		s.model.change(func(c fileContent) fileContent { return c.write(450, overlapping) })
		if closed {
			m.close(true)
		}
		want := s.model.newest().truncate(size)

		m.appendedInPlace = true
		m.renewSession()
		m.file.EndDelegation()
		for flush := m.flush(writeback.FlushOptions{}); !flush.ended; {
			m.stepFlush(flush)
		}

		m.killAndCompare()
		if got, _ := m.read(); s.fault != "" || got != want {
			t.Errorf("closed %v: the next daemon finds %v, want %v; %s", closed, got, want, s.fault)
		}
	}
}

// A closed file is overwritten, and the answer to that commit is lost. A third write waits while the commit is
// repeated. The next daemon must not replay the journal's older bytes over the committed ones.
func TestReplayAfterRepeatedCommitKeepsNewerBytes(t *testing.T) {
	s := &sim{rng: rand.New(rand.NewPCG(0, 0)), disk: newExtentStore(), hash: func(string) {}}
	if err := s.begin(); err != nil {
		t.Fatal(err)
	}
	m := s.mounts[0]

	write := func(off int64, text string) {
		m.file.Write(s.eventContext(m), off, []byte(text))
		s.model.change(func(c fileContent) fileContent { return c.write(off, []byte(text)) })
	}
	write(0, "closed")
	m.close(true)
	write(3, "committed")
	want := s.model.newest()

	notHappened := func(context.Context) (bool, uint64, error) { return false, 0, nil }
	for flush := m.flush(writeback.FlushOptions{}); !flush.ended; m.stepFlush(flush) {
		if _, ok := flush.action.(writeback.ProposeCommit); ok {
			flush.result = writeback.ProposeResult{Err: &meta.UnknownOutcome{Err: fault.Timeout, Outcome: notHappened}}
		}
	}

	flush := m.flush(writeback.FlushOptions{})
	write(20, "waiting")
	m.stepFlush(flush)
	flush.result = writeback.CommitOutcomeResult{Err: fault.Timeout}
	m.stepFlush(flush)
	for flush = m.flush(writeback.FlushOptions{}); !flush.ended; {
		m.stepFlush(flush)
	}

	m.killAndCompare()
	if got, _ := m.read(); s.fault != "" || got != want {
		t.Errorf("the next daemon finds %v, want %v; %s", got, want, s.fault)
	}
}

// A stale page is not merged during a conflict. Here that conflict belongs only to a commit whose answer was lost, and
// which turns out to have succeeded. The page must not be committed whole afterwards.
func TestUnmergedPageIsNotCommittedAfterConflictEnds(t *testing.T) {
	s := &sim{
		opts: Options{Shared: true, Mapped: true},
		rng:  rand.New(rand.NewPCG(0, 0)),
		disk: newExtentStore(),
		hash: func(string) {},
	}
	if err := s.begin(); err != nil {
		t.Fatal(err)
	}
	m, other := s.mounts[0], s.mounts[1]
	m.kernel.mayDivert = true

	m.file.Write(s.eventContext(m), writeback.PageBytes, []byte("m"))
	for flush := m.flush(writeback.FlushOptions{}); !flush.ended; m.stepFlush(flush) {
		if a, ok := flush.action.(writeback.ProposeCommit); ok {
			res, err := m.apply(a.Op)
			happened := func(context.Context) (bool, uint64, error) { return true, res.Index, err }
			flush.result = writeback.ProposeResult{Err: &meta.UnknownOutcome{Err: fault.Timeout, Outcome: happened}}
		}
	}

	other.catchUp(math.MaxUint64)
	other.file.Write(s.eventContext(other), 0, []byte("o"))
	other.file.Write(s.eventContext(other), writeback.PageBytes, []byte("o"))
	other.finishFlushes()
	m.catchUp(math.MaxUint64)

	stalePage := make([]byte, writeback.PageBytes)
	stalePage[1] = 'm'
	m.file.WriteMapped(s.eventContext(m), 0, stalePage)
	if _, merges := m.file.NextMerge(); merges {
		t.Fatal("the page is merged during the conflict")
	}
	m.finishFlushes()

	if got, _ := m.read(); s.fault != "" || got.data[0] != 'o' || s.report.Conflicts != 1 {
		t.Errorf("got %q and %d conflict copies, want the other mount's byte and one copy; %s", got.data[:2],
			s.report.Conflicts, s.fault)
	}
}
