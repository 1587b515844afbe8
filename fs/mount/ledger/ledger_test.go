package ledger

import (
	"maps"
	"testing"

	"dfs/net/testenv"
)

// Each daemon finds exactly the records that the last one has left, and uses the free ones again.
func TestRecordsOutliveTheirDaemon(t *testing.T) {
	const room = 50
	rng := testenv.PCG(t, 1, 1)
	memory := make([]byte, SizeFor(room))
	l := New(memory, MountTerms{Sum: [32]byte{7}})
	want := map[*Record]RecordContent{}

	for range 100 {
		for r, e := range l.All(Lock) {
			e.Count = rng.Uint64()
			if e.Count%3 == 0 {
				l.Remove(r)
				delete(want, r)
				continue
			}
			on, off := RecordFlags(rng.Uint32()), RecordFlags(rng.Uint32())
			r.SetCount(e.Count)
			r.SetFlags(on, true)
			r.SetFlags(off, false)
			e.Flags = (e.Flags | on) &^ off
			want[r] = e
		}

		first := l.FirstNumber()
		if l = Open(memory); !maps.Equal(maps.Collect(l.All(Lock)), want) || l.FirstNumber() <= first ||
			l.Terms().Sum[0] != 7 {
			t.Fatalf("%v, want %v", maps.Collect(l.All(Lock)), want)
		}

		for len(want) < room {
			e := RecordContent{Lock, RecordFlags(rng.Uint32()), rng.Uint32(), rng.Uint64(), rng.Uint64(), rng.Uint64(),
				rng.Uint64()}
			want[l.Add(e)] = e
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
	if again, _ := l.BorrowInbox(); len(loans) != inboxCount || again != &l.inboxes[5] {
		t.Errorf("%d loans", len(loans))
	}
}
