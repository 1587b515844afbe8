package loss

import (
	"testing"

	"dfs/fs/meta"
	"dfs/fs/mount/ledger"
	"dfs/net/fault"
)

const ino = 7

// start returns the book of a new daemon, and its handle of the file.
func start(memory []byte) (*Tracker, *HandleErrors) {
	l := ledger.Open(memory)
	h := &HandleErrors{}
	b := New(l, nil, func(meta.Ino, bool) {})
	for r, e := range l.All(ledger.Handle) {
		b.Open(h, r, e)
	}
	return b, h
}

func ledgerWith(entries ...ledger.RecordContent) []byte {
	memory := make([]byte, 1<<20)
	l := ledger.New(memory, ledger.MountTerms{})
	for _, e := range entries {
		l.Add(e)
	}
	return memory
}

func TestEffectsOutliveTheirDaemon(t *testing.T) {
	calls := [...]ReportingCall{Close, Close, Sync, Sync}
	for effect, want := range map[FailingCallMask][len(calls)]bool{
		FailOnce: {true}, FailForGood: {true, true, true, true}, FailNextSync: {2: true}, FailDirSync: {}, Pages: {},
	} {
		for _, crashes := range []bool{false, true} {
			memory := ledgerWith(ledger.RecordContent{Kind: ledger.Handle, Ino: ino})
			b, h := start(memory)
			b.Record(ino, effect, fault.Quota)
			b.Record(ino+1, FailOnce|FailForGood|FailNextSync, fault.Quota)

			for i, call := range calls {
				if crashes {
					b, h = start(memory)
				}
				if err := b.Report(call, ino, h, nil); (err != nil) != want[i] {
					t.Errorf("effect %d, crashes %v: call %d returns %v", effect, crashes, i, err)
				}
			}
		}
	}
}

func TestCountedErrorsOfAReleaseAreReportedOnce(t *testing.T) {
	for reported, fails := range map[uint64]bool{1: true, 2: false} {
		memory := ledgerWith(ledger.RecordContent{Kind: ledger.Handle, Ino: ino, Count: reported},
			ledger.RecordContent{Kind: ledger.File, Ino: ino, Count: 2})
		for _, want := range []bool{fails, false} {
			if b, h := start(memory); (b.Report(Close, ino, h, nil) != nil) != want {
				t.Errorf("with %d of 2 errors reported, the close should fail: %v", reported, want)
			}
		}
	}
}
