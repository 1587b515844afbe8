package ledger

import (
	"maps"
	"testing"

	"dfs/net/testenv"
)

// Each daemon finds exactly the records of its predecessor, and reuses the free slots.
func TestRecordsOutliveTheirDaemon(t *testing.T) {
	const capacity = 50
	rng := testenv.PCG(t, 1, 1)
	memory := make([]byte, SizeFor(capacity))
	l := New(memory, MountTerms{Sum: [32]byte{7}})
	want := map[*Record]RecordContent{}

	for range 100 {
		for record, content := range l.All(Lock) {
			content.Count = rng.Uint64()
			if content.Count%3 == 0 {
				l.Remove(record)
				delete(want, record)
				continue
			}
			setFlags, clearFlags := RecordFlags(rng.Uint32()), RecordFlags(rng.Uint32())
			record.SetCount(content.Count)
			record.SetFlags(setFlags, true)
			record.SetFlags(clearFlags, false)
			content.Flags = (content.Flags | setFlags) &^ clearFlags
			want[record] = content
		}

		firstNumber := l.FirstNumber()
		if l = Open(memory); !maps.Equal(maps.Collect(l.All(Lock)), want) || l.FirstNumber() <= firstNumber ||
			l.Terms().Sum[0] != 7 {
			t.Fatalf("%v, want %v", maps.Collect(l.All(Lock)), want)
		}

		for len(want) < capacity {
			content := RecordContent{Lock, RecordFlags(rng.Uint32()), rng.Uint32(),
				rng.Uint64(), rng.Uint64(), rng.Uint64(), rng.Uint64()}
			want[l.Add(content)] = content
		}
	}

	if l.Add(RecordContent{Kind: Inode}) != nil || Open(memory).Valid() {
		t.Error("a ledger that lacks a record is taken over")
	}
}

func TestInboxIsLentToOneBorrowerAtATime(t *testing.T) {
	l := New(make([]byte, SizeFor(1)), MountTerms{})
	loans := map[*RequestInbox]uint64{}
	for inbox, loan := l.BorrowInbox(); inbox != nil; inbox, loan = l.BorrowInbox() {
		loans[inbox] = loan
	}
	l.ReturnInbox(loans[&l.inboxes[5]])
	if reborrowed, _ := l.BorrowInbox(); len(loans) != inboxCount || reborrowed != &l.inboxes[5] {
		t.Errorf("%d loans", len(loans))
	}
}
