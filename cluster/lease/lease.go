// Package lease decides when a mount may answer from its own replica.
//
// Every mount reads metadata from its own replica of the state, and lets its kernel cache the results. A change must
// not become visible on one mount while another kernel still answers with the old state. So a change needs two steps
// besides its commit. First, every mount acknowledges the change: it reports that its kernel has dropped the cached
// state of the changed objects. Then the leader releases the change, which allows all mounts to show it.
//
// A dead mount never acknowledges. So a mount may answer only while it has a lease from the leader, and the leader
// waits for a mount only until that lease has ended.
//
// Two types implement this. Both are pure: the caller passes in the time.
//
//   - A Holder (one for each peer) answers only while its lease lasts, and knows which log indexes the leader has
//     released.
//   - A HolderTable (the leader's, one for each term) releases an index only when every holder has acknowledged it, or
//     has certainly lost its lease.
//
// A Holder sends a HolderReport, which says which changes the kernel has acknowledged. Every 100 ms, a report
// also asks for a renewal of the lease. When a renewal has arrived, the leader asks a quorum to confirm that it still
// leads, and then answers with a Grant. The holder counts its lease from the moment it sent the renewal. The leader
// counts from the later moment at which the renewal arrived, and adds a margin (ClockSlack). So a lease always ends at
// the holder before it ends at the leader.
//
// A leader that was frozen for a while finds all leases expired. But the mounts may have new leases from its successor.
// So before the leader stops waiting for a mount with an expired lease, it asks a quorum whether it still leads.
//
// Each message carries the sender's whole set of acknowledged or released indexes, so the next message makes up for a
// lost one.
//
// The message EarlyInvalidationAck saves a round trip. With it, a mount acknowledges a change that is not committed
// yet. The mount must keep its kernel from caching the old state again. So it delays requests about the changed objects
// until the change is released, or until a new leader replaces the entry.
//
// A mount that is not used drops its caches and gives up its lease (Holder.EnterIdle). Its next request takes a new
// one.
//
// # Length of a lease
//
// A silent mount (its machine is frozen, or cut off) delays changes until its lease is over. That takes 0.83 s after
// its last renewal: the lease (0.7 s), the leader's margin (70 ms), one tick of the leader's clock (50 ms), and two
// trips over the network. docs/performance.md promises less than a second. A healthy mount can miss six renewals in a
// row before it loses its lease and must drop its caches.
//
// Normally the process dfs-guard expires the kernel's cache if the daemon freezes (fs/coherence). Without that guard,
// the kernel may cache an answer only for the rest of the lease. On average 0.6 s are left. With 1,000 names in use,
// the repeated look-ups cost 2 % of one core. A renewal costs two small messages to the leader. All mounts renew at
// about the same moment, so that their renewals share one round of heartbeats.
//
// If the leader dies, Raft elects a new one after 1 to 2 s. The new leader then waits until the old leases have ended.
// So changes stop for up to 3 s, and for 5 s if two candidates collide. Leases that outlast an election would let
// mounts keep their caches meanwhile. But then every silent mount would delay changes for seconds, so leases are short.
//
// A slow machine, or one with a slow link, could not keep such a lease. It gets a longer one, up to LengthMax. The log
// has a limit for all leases, so that a new leader knows how long to wait. DESIGN.md has the rules.
//
// Times are CLOCK_BOOTTIME readings, because a machine that was suspended must notice that its lease is over.
package lease

import (
	"cmp"
	"slices"
	"time"

	"dfs/net/wire"
)

const (
	Length        = 700 * time.Millisecond // of a lease on healthy machines and links, counted by the holder
	RenewInterval = 100 * time.Millisecond // between renewals
	// added by the leader, because clocks of two machines run at different speeds
	ClockSlack     = Length / 10
	ResendInterval = 100 * time.Millisecond // pause before an unanswered report, or request to a quorum, is repeated
	AckBudget      = 500 * time.Millisecond // a mount that needs longer to acknowledge a change gets no renewal

	aboveMax = 4096 // maximum indexes of LogIndexSet.Above in one message
	noteMax  = 48 << 10
)

// LogIndexSet is a set of log indexes. It contains all indexes up to Prefix, and those in the list Above. That list is
// sorted, and its indexes are larger than Prefix+1.
type LogIndexSet struct {
	Prefix uint64
	Above  []uint64
}

// Has reports whether index is in the set.
func (s LogIndexSet) Has(index uint64) bool {
	if index <= s.Prefix {
		return true
	}
	_, ok := slices.BinarySearch(s.Above, index)
	return ok
}

// union returns the indexes that are in s or in t.
func (s LogIndexSet) union(t LogIndexSet) LogIndexSet {
	all := append(slices.Clone(s.Above), t.Above...)
	slices.Sort(all)
	return NewLogIndexSet(max(s.Prefix, t.Prefix), slices.Compact(all))
}

// NewLogIndexSet returns the set of all indexes up to prefix, and of those in the slice. The slice must be sorted and
// without repeats. NewLogIndexSet takes ownership of it.
func NewLogIndexSet(prefix uint64, above []uint64) LogIndexSet {
	n := 0
	for n < len(above) && above[n] <= prefix+1 {
		prefix = max(prefix, above[n])
		n++
	}
	if above = above[n:]; len(above) == 0 {
		above = nil
	}
	return LogIndexSet{Prefix: prefix, Above: above}
}

// appendIndexSet encodes the set with at most aboveMax indexes beyond the prefix. A later message carries the remaining
// indexes.
func appendIndexSet(b []byte, s LogIndexSet) []byte {
	above := s.Above[:min(len(s.Above), aboveMax)]
	b = wire.AppendUint(b, s.Prefix)
	b = wire.AppendUint(b, uint64(len(above)))
	last := s.Prefix
	for _, i := range above {
		b = wire.AppendUint(b, i-last)
		last = i
	}
	return b
}

func indexSetField(f *wire.FieldCodec, s *LogIndexSet) {
	wire.Field(f, s, appendIndexSet, readIndexSet)
}

func readIndexSet(r *wire.Reader) LogIndexSet {
	s := LogIndexSet{Prefix: r.Uint()}
	n := r.Count(aboveMax)
	last := s.Prefix
	for range n {
		step := r.Uint()
		next := last + step
		if next <= last { // zero or overflow: the indexes must be sorted
			r.Fixed(r.Len() + 1) // makes r fail
			return LogIndexSet{Prefix: s.Prefix}
		}
		s.Above = append(s.Above, next)
		last = next
	}
	return s
}

// HolderReport is a holder's message to the leader.
type HolderReport struct {
	Lease   uint64      // number of the holder's lease; a new one starts each time the lease is lost. 0: none needed
	Seq     uint64      // number of a renewal; 0: no renewal
	Holding bool        // the kernel may still answer from caches of this lease
	Seen    LogIndexSet // changes that its kernel has acknowledged
	Note    []byte      // extra data for the leader, which this package does not read; empty: no change
	Batches bool        // the peer is idle, and needs the log only in batches; only from level.Safety on
	Standby bool        // with Batches: it reports only every StandbyReportInterval
	Eager   bool        // with Standby: it still needs each change within IdleReportInterval
}

// Grant answers a renewal.
type Grant struct {
	Lease, Seq uint64
	Refused    bool // this lease is over: drop every cache and begin a new lease
	Released   LogIndexSet
	Extra      time.Duration // by which the lease is longer than Length; only from level.Safety on
}

// AllAckedChangesNotice is the leader's message with the released changes: those that every holder has acknowledged.
type AllAckedChangesNotice struct{ Released LogIndexSet }

// EarlyInvalidationAck announces that the holder's kernel has acknowledged all entries up to Index, even if they are
// not committed yet. Term is the term of the entry at Index, so that the leader can check that its log has the same
// entries.
type EarlyInvalidationAck struct{ Lease, Index, Term uint64 }

// AllAckedChangesRequest asks the leader to send its released indexes at once.
type AllAckedChangesRequest struct{}

// Message kinds. Later versions may append fields to any message; Decode skips them.
const (
	KindReport   = wire.KindLease
	KindGrant    = wire.KindLease + 1
	KindRelease  = wire.KindLease + 2
	KindPrepared = wire.KindLease + 3
	KindHurry    = wire.KindLease + 4
)

func (*HolderReport) Kind() wire.Kind           { return KindReport }
func (*Grant) Kind() wire.Kind                  { return KindGrant }
func (*AllAckedChangesNotice) Kind() wire.Kind  { return KindRelease }
func (*EarlyInvalidationAck) Kind() wire.Kind   { return KindPrepared }
func (*AllAckedChangesRequest) Kind() wire.Kind { return KindHurry }

// Append implements wire.Message.
func (m *HolderReport) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }

// Decode implements wire.Message.
func (m *HolderReport) Decode(b []byte) error { return wire.ReadKnownFields(b, m.fields) }

func (m *HolderReport) fields(f *wire.FieldCodec) {
	wire.Uints(f, &m.Lease, &m.Seq)
	wire.Bools(f, &m.Holding)
	indexSetField(f, &m.Seen)
	wire.Bytes(f, &m.Note, noteMax)
	if f.More(m.Batches) {
		wire.Bools(f, &m.Batches)
		if f.More(m.Standby) {
			wire.Bools(f, &m.Standby, &m.Eager)
		}
	}
}

// Append implements wire.Message.
func (m *Grant) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }

// Decode implements wire.Message.
func (m *Grant) Decode(b []byte) error { return wire.ReadKnownFields(b, m.fields) }

func (m *Grant) fields(f *wire.FieldCodec) {
	wire.Uints(f, &m.Lease, &m.Seq)
	wire.Bools(f, &m.Refused)
	indexSetField(f, &m.Released)
	if f.More(m.Extra != 0) {
		extra := uint64(m.Extra)
		wire.Uints(f, &extra)
		m.Extra = time.Duration(min(extra, uint64(LengthMax-Length)))
	}
}

// Append implements wire.Message.
func (m *AllAckedChangesNotice) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }

// Decode implements wire.Message.
func (m *AllAckedChangesNotice) Decode(b []byte) error { return wire.ReadKnownFields(b, m.fields) }

func (m *AllAckedChangesNotice) fields(f *wire.FieldCodec) { indexSetField(f, &m.Released) }

// Append implements wire.Message.
func (m *EarlyInvalidationAck) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }

// Decode implements wire.Message.
func (m *EarlyInvalidationAck) Decode(b []byte) error { return wire.ReadKnownFields(b, m.fields) }

func (m *EarlyInvalidationAck) fields(f *wire.FieldCodec) { wire.Uints(f, &m.Lease, &m.Index, &m.Term) }

// Append implements wire.Message.
func (*AllAckedChangesRequest) Append(b []byte) []byte { return b }

// Decode implements wire.Message.
func (*AllAckedChangesRequest) Decode([]byte) error { return nil }

// minPrefix returns the smallest Prefix among the sets, but at most limit.
func minPrefix(sets []LogIndexSet, limit uint64) uint64 {
	if len(sets) == 0 {
		return limit
	}
	least := slices.MinFunc(sets, func(a, b LogIndexSet) int { return cmp.Compare(a.Prefix, b.Prefix) })
	return min(least.Prefix, limit)
}
