package loss

import (
	"testing"

	"dfs/fs/ledger"
	"dfs/fs/meta"
	"dfs/net/fault"
)

const ino = 7

// startTracker returns the Tracker of a new daemon, and its handle of the file.
func startTracker(memory []byte) (*Tracker, *HandleErrors) {
	l := ledger.Open(memory)
	h := &HandleErrors{}
	tracker := New(l, nil, func(meta.Ino, bool) {})
	for r, e := range l.All(ledger.Handle) {
		tracker.Open(h, r, e)
	}
	return tracker, h
}

func ledgerWith(entries ...ledger.RecordContent) []byte {
	memory := make([]byte, 1<<20)
	l := ledger.New(memory, ledger.MountTerms{})
	for _, e := range entries {
		l.Add(e)
	}
	return memory
}

func TestRecordedErrorsSurviveACrash(t *testing.T) {
	calls := [...]ReportingCall{Close, Close, Sync, Sync}
	for effect, want := range map[FailingCallMask][len(calls)]bool{
		FailOnce:     {true},
		FailForGood:  {true, true, true, true},
		FailNextSync: {2: true},
		FailDirSync:  {},
		Pages:        {},
	} {
		for _, crashes := range []bool{false, true} {
			memory := ledgerWith(ledger.RecordContent{Kind: ledger.Handle, Ino: ino})
			tracker, h := startTracker(memory)
			tracker.Record(ino, effect, fault.Quota)
			tracker.Record(ino+1, FailOnce|FailForGood|FailNextSync, fault.Quota)

			for i, call := range calls {
				if crashes {
					tracker, h = startTracker(memory)
				}
				if err := tracker.Report(call, ino, h, nil); (err != nil) != want[i] {
					t.Errorf("effect %d, crashes %v: call %d returns %v", effect, crashes, i, err)
				}
			}
		}
	}
}
