package sim

import (
	"bytes"
	"context"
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
