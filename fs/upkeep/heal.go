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
	"dfs/net/wire"
)

// KindSuspect is the kind of reports about bad replicas.
const KindSuspect = wire.KindAdmin + 8

// suspect tells a peer that an extent in its store may be bad. The peer checks that itself.
type suspect struct{ Extent blockstore.ID }

// suspected is its answer.
type suspected struct{}

func (*suspect) Kind() wire.Kind             { return KindSuspect }
func (m *suspect) Append(b []byte) []byte    { return wire.AppendFields(b, m.fields) }
func (*suspected) Kind() wire.Kind           { return KindSuspect }
func (*suspected) Append(b []byte) []byte    { return b }
func (*suspected) Decode(b []byte) error     { return wire.NewReader(b).Done() }
func (m *suspect) Decode(b []byte) error     { return wire.ReadFields(b, m.fields) }
func (m *suspect) fields(f *wire.FieldCodec) { wire.Fixed(f, m.Extent[:]) }

// ServeSuspect answers KindSuspect.
func (u *Upkeep) ServeSuspect(_ context.Context, _ cluster.PeerID, _ wire.Kind, body wire.Body) (wire.Message, error) {
	var m suspect
	if err := body.Into(&m); err != nil {
		return nil, err
	}
	u.Healer.Suspect(m.Extent, 0)
	return &suspected{}, nil
}

// newHealer returns the healer of this peer's own replicas.
func (u *Upkeep) newHealer() *repair.Healer {
	return &repair.Healer{
		Self:   u.ID.ID(),
		Store:  rescuing{u.Blocks, u},
		Read:   u.readFromMembers,
		Intact: u.Intact,
		Latest: func(ctx context.Context) (*meta.Image, error) {
			if !u.Started.Load() {
				return nil, fault.New("heal", fault.Busy, "starting")
			}
			ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
			defer cancel()
			_, v, err := u.latest(ctx)
			return v, err
		},
		Members:   u.Roster.View,
		Propose:   u.Store.Apply,
		MoveShard: u.MoveShard,
		Elsewhere: u.Claims.Elsewhere,
		Survey:    u.Claims.Survey,
		Log:       u.Log,
		Told:      u.toldOfReplica,
	}
}

// readFromMembers reads without the holders that were removed. They never answer, so no damage would be certain.
func (u *Upkeep) readFromMembers(ctx context.Context, s blockstore.Span, l placement.Location, p []byte) error {
	l.Peers = slices.Clone(l.Peers)
	for i, id := range l.Peers {
		if _, is := u.Roster.Member(id); !is {
			l.Peers[i] = cluster.PeerID{}
		}
	}
	if !l.Striped() {
		l.Peers = slices.DeleteFunc(l.Peers, cluster.PeerID.IsZero)
		if len(l.Peers) == 0 {
			return fault.New("heal", fault.Damaged, "no other member has %v", s.Extent)
		}
	}
	return u.Pool.ReadStored(ctx, s, l, p)
}

// toldOfReplica records an event about one of this peer's replicas.
func (u *Upkeep) toldOfReplica(f repair.Finding) {
	if u.held.hold(f) {
		return
	}
	text := fmt.Sprintf("%d blocks of inode %d at %d", f.Blocks, f.Ino, f.Off)
	switch f.Ino {
	case meta.Striped:
		text = fmt.Sprintf("%d blocks of shard %v at %d", f.Blocks, f.Extent, f.Off)
	case meta.InPack:
		text = fmt.Sprintf("%d blocks of the small files in extent %v at %d", f.Blocks, f.Extent, f.Off)
	}
	u.Events.Add("replica "+string(f.State), text,
		"ino", f.Ino, "extent", f.Extent, "offset", f.Off, "blocks", f.Blocks)
}

// Reports beyond tellMax are left to the next read or scrub.
var tellMax = caps.New("reports to other peers", 4096, 2)

const tellAgain = 5 * time.Second // time between two reports of one replica

// replica is a peer's copy of an extent.
type replica struct {
	peer   cluster.PeerID
	extent blockstore.ID
}

// badReplicaReports queues reports about other peers' bad replicas, each replica at most once in tellAgain.
type badReplicaReports struct {
	queue chan replica

	mu   sync.Mutex
	told map[replica]time.Time
}

func newBadReplicaReports() *badReplicaReports {
	return &badReplicaReports{queue: make(chan replica, tellMax.Max()), told: map[replica]time.Time{}}
}

// fresh reports whether r was not reported lately.
func (t *badReplicaReports) fresh(r replica, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now.Sub(t.told[r]) < tellAgain {
		return false
	}
	if tellMax.Full(len(t.told)) {
		maps.DeleteFunc(t.told, func(_ replica, at time.Time) bool { return now.Sub(at) >= tellAgain })
		if tellMax.Full(len(t.told)) {
			return false
		}
	}
	t.told[r] = now
	return true
}

// OnBad is the pool's OnBad: a read found a replica missing or rotten.
func (u *Upkeep) OnBad(p cluster.PeerID, s blockstore.Span, k fault.Kind) {
	r := replica{p, s.Extent}
	if !u.tellers.fresh(r, time.Now()) {
		return
	}
	u.Log.Debug("replica is bad", "peer", p.Short(), "extent", s.Extent, "kind", k)
	u.SuspectAt(p, s.Extent)
}

// SuspectAt asks a peer to check one of its replicas.
func (u *Upkeep) SuspectAt(p cluster.PeerID, id blockstore.ID) {
	r := replica{p, id}
	if p == u.ID.ID() {
		u.Healer.Suspect(id, 0)
		return
	}
	select {
	case u.tellers.queue <- r:
	default:
	}
}

// tell sends reports about bad replicas to their peers.
func (u *Upkeep) tell(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case r := <-u.tellers.queue:
			call, cancel := context.WithTimeout(ctx, time.Second)
			if err := u.Net.Call(call, r.peer, &suspect{r.extent}, &suspected{}); err != nil {
				u.Log.Debug("cannot report a bad replica to its peer", "peer", r.peer.Short(), "err", err)
			}
			cancel()
		}
	}
}
