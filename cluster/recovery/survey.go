package recovery

import (
	"context"
	"errors"
	"sync"
	"time"

	"dfs/cluster/raft"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

const (
	KindLogSummary = wire.KindAdmin + 16
	surveyTimeout  = 3 * time.Second
)

// logSummary is a member's description of its log. It is used when a person looks for the best survivor of a lost
// majority.
type logSummary struct {
	tail         raft.LogTail
	leader       string // name of the leader that it knows, or ""
	logLost      bool   // its log was deleted
	stateMissing bool   // it has no state
	heldBack     bool   // it opens no log, because of a recovery without it or a different history
}

// newerThan reports whether w has changes that other lacks. A peer without a log knows only the index of its state.
func (w logSummary) newerThan(other logSummary) bool {
	if w.logLost || other.logLost || w.tail.Term == other.tail.Term {
		return w.tail.Last > other.tail.Last
	}
	return w.tail.Term > other.tail.Term
}

type logSummaryRequest struct{}

func (*logSummaryRequest) Kind() wire.Kind        { return KindLogSummary }
func (*logSummaryRequest) Append(b []byte) []byte { return b }
func (*logSummaryRequest) Decode(b []byte) error  { return nil } // a later version may send more

func (*logSummary) Kind() wire.Kind          { return KindLogSummary }
func (w *logSummary) Append(b []byte) []byte { return wire.AppendFields(b, w.fields) }
func (w *logSummary) Decode(b []byte) error  { return wire.ReadKnownFields(b, w.fields) }

func (w *logSummary) fields(f *wire.FieldCodec) {
	written := w.tail.Written.UnixNano()
	wire.Uints(f, &w.tail.Last, &w.tail.Term)
	wire.Ints(f, &written)
	wire.String(f, &w.leader, 300)
	wire.Bools(f, &w.logLost, &w.stateMissing, &w.heldBack)
	if f.Reading() {
		w.tail.Written = time.Unix(0, written)
	}
}

// ownLogSummary returns this peer's description.
func (e *EpochManager) ownLogSummary() logSummary {
	st := e.State.Group.Status()
	hasDrive, err := HasDrive(e.State.Machine, e.State.Group)
	if err != nil {
		// the recovery checks this again, and refuses.
		e.Log.Warn("cannot tell whether this peer has a state", "err", err)
	}

	summary := logSummary{
		tail:     e.State.Group.Tail(),
		logLost:  e.OwnLog.Lost.Load(),
		heldBack: len(e.refuserNames()) > 0 || e.Histories.Stopped(),
	}
	if summary.logLost { // its state has all that it knows
		summary.tail = raft.LogTail{Last: e.State.Machine.Applied()}
	}
	// An empty state is no loss while the log begins with its first entry.
	summary.stateMissing = (err == nil && !hasDrive) || (e.State.Machine.Applied() == 0 && st.First > 1)
	if !st.Leader.IsZero() {
		summary.leader = e.nameOf(st.Leader)
	}
	return summary
}

// ServeLogSummary describes this peer's log to a peer that looks for the best survivor.
func (e *EpochManager) ServeLogSummary(
	context.Context, cluster.PeerID, wire.Kind, wire.UndecodedMessage,
) (wire.Message, error) {
	summary := e.ownLogSummary()
	return &summary, nil
}

// survey asks all other members at the same time.
func (e *EpochManager) survey(ctx context.Context, v cluster.View) (self surveyedMember, others []surveyedMember) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()

	var calls sync.WaitGroup
	others = make([]surveyedMember, 0, len(v.Peers))
	// A peer that starts without a leader may not know yet that it was admitted.
	self = surveyedMember{id: e.ID.ID(), name: e.Name, responded: true, logSummary: e.ownLogSummary()}
	for _, p := range v.Peers {
		if p.ID == self.id {
			self.name = p.Name
			self.voter = p.Voter
			continue
		}
		others = append(others, surveyedMember{id: p.ID, name: p.Name, voter: p.Voter})
	}

	for i := range others {
		calls.Go(func() {
			o := &others[i]
			err := e.Net.Call(ctx, o.id, &logSummaryRequest{}, &o.logSummary)
			o.responded = err == nil
			if errors.Is(err, fault.Unsupported) {
				o.responded = true
				o.tooOld = true
			}
		})
	}
	calls.Wait()
	return self, others
}
