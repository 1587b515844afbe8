package ledger

import "math/bits"

// RequestInbox receives the first bytes of a request straight from the kernel. The kernel never repeats a RELEASE, a
// FLUSH or the WRITE of mapped pages, so this is the only trace of one that a dying daemon has read.
type RequestInbox [64]byte

const inboxCount = 64 // the bits of Ledger.lentInboxes

// BorrowInbox returns an empty inbox. If all are in use, it returns nil, and records that a request may leave no trace.
// In both cases the caller must pass the loan to ReturnInbox.
func (l *Ledger) BorrowInbox() (_ *RequestInbox, loan uint64) {
	for l != nil {
		lent := l.lentInboxes.Load()
		i := bits.TrailingZeros64(^lent)
		if i == inboxCount {
			l.readerRecord.AddCount(1)
			break
		}
		if l.lentInboxes.CompareAndSwap(lent, lent|1<<i) {
			return &l.inboxes[i], 1 << i
		}
	}
	return nil, 0
}

// ReturnInbox ends a loan, when a crash can no longer lose its request.
func (l *Ledger) ReturnInbox(loan uint64) {
	switch {
	case l == nil:
	case loan == 0:
		l.readerRecord.AddCount(-1)
	default:
		clear(l.inboxes[bits.TrailingZeros64(loan)][:])
		l.lentInboxes.And(^loan)
	}
}

// Inboxes returns the inboxes themselves, which change at any moment.
func (l *Ledger) Inboxes() []RequestInbox { return l.inboxes[:] }

// UnfinishedRequests has the requests that earlier daemons have read and not carried out.
type UnfinishedRequests struct {
	Inboxes  []RequestInbox // some may be empty
	Untraced bool           // further requests had no inbox
}

// UnfinishedRequests returns the content of the inboxes.
func (l *Ledger) UnfinishedRequests() UnfinishedRequests {
	m := UnfinishedRequests{Inboxes: l.inboxes[:]}
	for _, e := range l.All(Reader) {
		m.Untraced = m.Untraced || e.Count > 0
	}
	return m
}

// BeginReading discards the UnfinishedRequests. Call it before BorrowInbox.
func (l *Ledger) BeginReading() {
	clear(l.inboxes[:])
	for r := range l.All(Reader) {
		l.Remove(r)
	}
	l.readerRecord = l.Add(RecordContent{Kind: Reader})
}
