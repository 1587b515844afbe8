package upkeep

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/caps"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/plural"
	"dfs/net/wire"
)

// KindSuspect is the kind of reports about bad replicas.
const KindSuspect = wire.KindAdmin + 8

// suspectRequest tells a peer that one of its replicas may be bad. The peer verifies the replica itself.
type suspectRequest struct{ Extent blockstore.ID }

// suspectReply acknowledges a suspectRequest.
type suspectReply struct{}

func (*suspectRequest) Kind() wire.Kind             { return KindSuspect }
func (m *suspectRequest) Append(b []byte) []byte    { return wire.AppendFields(b, m.fields) }
func (*suspectReply) Kind() wire.Kind               { return KindSuspect }
func (*suspectReply) Append(b []byte) []byte        { return b }
func (*suspectReply) Decode(b []byte) error         { return wire.NewReader(b).Done() }
func (m *suspectRequest) Decode(b []byte) error     { return wire.ReadFields(b, m.fields) }
func (m *suspectRequest) fields(f *wire.FieldCodec) { wire.Fixed(f, m.Extent[:]) }

// ServeSuspect handles a suspectRequest.
func (sm *StoreMaintainer) ServeSuspect(
	_ context.Context, _ cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage,
) (wire.Message, error) {
	var m suspectRequest
	if err := body.DecodeInto(&m); err != nil {
		return nil, err
	}
	sm.Healer.Suspect(m.Extent, 0)
	return &suspectReply{}, nil
}

// newHealer returns the healer of this peer's own replicas.
func (sm *StoreMaintainer) newHealer() *repair.LocalReplicaRepairer {
	return &repair.LocalReplicaRepairer{
		Self:         sm.ID.ID(),
		Store:        failedDiskSalvageStore{sm.Blocks, sm},
		Read:         sm.readFromMembers,
		IntactBlocks: sm.IntactBlocks,
		LatestView: func(ctx context.Context) (*meta.StateView, error) {
			if !sm.Started.Load() {
				return nil, fault.New("heal", fault.Busy, "starting")
			}
			ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
			defer cancel()
			_, v, err := sm.latestView(ctx)
			return v, err
		},
		Members:         sm.Roster.View,
		Propose:         sm.Store.Apply,
		MoveShard:       sm.MoveShard,
		ExistsElsewhere: sm.MissingDetector.ExistsElsewhere,
		RequestSurvey:   sm.MissingDetector.RequestSurvey,
		Log:             sm.Log,
		OnEvent:         sm.reportBadReplica,
	}
}

// readFromMembers reads a span, skipping holders that were removed from the cluster. They would never answer, so the
// healer could never conclude that the data is lost.
func (sm *StoreMaintainer) readFromMembers(
	ctx context.Context, s blockstore.Span, l placement.ExtentLocation, p []byte,
) error {
	l.Peers = slices.Clone(l.Peers)
	for i, id := range l.Peers {
		if _, isMember := sm.Roster.Member(id); !isMember {
			l.Peers[i] = cluster.PeerID{}
		}
	}
	if !l.IsStriped() {
		l.Peers = slices.DeleteFunc(l.Peers, cluster.PeerID.IsZero)
		if len(l.Peers) == 0 {
			return fault.New("heal", fault.Damaged, "no other member has %v", s.Extent)
		}
	}
	return sm.Pool.ReadStored(ctx, s, l, p)
}

// reportBadReplica records an event about one of this peer's replicas.
func (sm *StoreMaintainer) reportBadReplica(event repair.BadReplicaEvent) {
	if sm.delayedEvents.tryDelay(event) {
		return
	}
	blocks := plural.Count(event.Blocks, "block", "blocks")
	text := fmt.Sprintf("%s of inode %d at %d", blocks, event.Ino, event.Off)
	switch event.Ino {
	case meta.Striped:
		text = fmt.Sprintf("%s of shard %v at %d", blocks, event.Extent, event.Off)
	case meta.InPack:
		text = fmt.Sprintf("%s of the small files in extent %v at %d", blocks, event.Extent, event.Off)
	}
	sm.Events.Add("replica "+string(event.State), text,
		"ino", event.Ino, "extent", event.Extent, "offset", event.Off, "blocks", event.Blocks)
}

// reportsMax bounds the queue of reports. A bad replica whose report is dropped is found again by the next read or
// scrub.
var reportsMax = caps.New("reports to other peers", 4096, 2)

const reportInterval = 5 * time.Second // minimum time between two reports of one replica

// replicaKey identifies one peer's replica of an extent.
type replicaKey struct {
	peer   cluster.PeerID
	extent blockstore.ID
}

// badReplicaReports queues reports about other peers' bad replicas, each replica at most once in reportInterval.
type badReplicaReports struct {
	queue chan replicaKey

	mu         sync.Mutex
	reportedAt map[replicaKey]time.Time
}

func newBadReplicaReports() *badReplicaReports {
	return &badReplicaReports{queue: make(chan replicaKey, reportsMax.Max()), reportedAt: map[replicaKey]time.Time{}}
}

// shouldReport reports whether r is due for a report, and if so records now as its time.
func (q *badReplicaReports) shouldReport(r replicaKey, now time.Time) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if now.Sub(q.reportedAt[r]) < reportInterval {
		return false
	}
	if reportsMax.Full(len(q.reportedAt)) {
		maps.DeleteFunc(q.reportedAt, func(_ replicaKey, at time.Time) bool { return now.Sub(at) >= reportInterval })
		if reportsMax.Full(len(q.reportedAt)) {
			return false
		}
	}
	q.reportedAt[r] = now
	return true
}

// OnBad implements pool.Options.OnBad. The pool calls it when a read finds a replica missing or corrupt.
func (sm *StoreMaintainer) OnBad(p cluster.PeerID, s blockstore.Span, kind fault.Kind) {
	r := replicaKey{p, s.Extent}
	if !sm.badReports.shouldReport(r, time.Now()) {
		return
	}
	sm.Log.Debug("replica is bad", "peer", p.Short(), "extent", s.Extent, "kind", kind)
	sm.SuspectAt(p, s.Extent)
}

// SuspectAt asks a peer to verify one of its replicas. It does not block, and drops the request if the queue is full.
func (sm *StoreMaintainer) SuspectAt(p cluster.PeerID, id blockstore.ID) {
	r := replicaKey{p, id}
	if p == sm.ID.ID() {
		sm.Healer.Suspect(id, 0)
		return
	}
	select {
	case sm.badReports.queue <- r:
	default:
	}
}

// sendBadReplicaReports sends the queued reports until ctx ends.
func (sm *StoreMaintainer) sendBadReplicaReports(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case r := <-sm.badReports.queue:
			callCtx, cancel := context.WithTimeout(ctx, time.Second)
			if err := sm.Net.Call(callCtx, r.peer, &suspectRequest{r.extent}, &suspectReply{}); err != nil {
				sm.Log.Debug("cannot report a bad replica to its peer", "peer", r.peer.Short(), "err", err)
			}
			cancel()
		}
	}
}
