package drive

import (
	"context"
	"math"

	"golang.org/x/sync/errgroup"

	"dfs/cluster/roster"
	"dfs/cluster/state"
	"dfs/fs/drive/message"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
	"dfs/net/progress"
	"dfs/net/wire"
)

// ConcurrentRecallsMax limits the concurrent recalls of one command.
const ConcurrentRecallsMax = 16

// Recaller asks other mounts to end their delegations.
type Recaller struct {
	Self   cluster.PeerID
	Net    *peer.Net
	Store  *MetaStore
	Roster *roster.Roster
}

// Recall implements vfs.Options.Recall. It sends the request to the peer whose session has the delegation. If that peer
// is silent, Recall sends the request through a third peer, in case only the direct connection is broken.
func (r *Recaller) Recall(ctx context.Context, session uint64, ino meta.Ino) error {
	return r.send(ctx, &message.RecallRequest{Session: session, Ino: ino})
}

// RecallTree implements delegate.TreeRecaller.Recall.
func (r *Recaller) RecallTree(ctx context.Context, session uint64, dir meta.Ino) error {
	return r.send(ctx, &message.RecallRequest{Session: session, Ino: dir, Tree: true})
}

func (r *Recaller) send(ctx context.Context, m *message.RecallRequest) error {
	to, err := r.peerOfSession(m.Session)
	if err != nil {
		return err
	}

	if r.Net.IsSilent(to) {
		if relay, ok := r.findRelay(to); ok {
			to = relay
			m.PassOn = true
		}
	}
	return r.Net.Call(ctx, to, m, &message.RecallReply{})
}

// drainCloses implements locking.Options.DrainCloses.
func (r *Recaller) drainCloses(ctx context.Context, session uint64, ino meta.Ino) error {
	to, err := r.peerOfSession(session)
	if err != nil || to == r.Self || r.Net.IsSilent(to) {
		return err
	}

	m := &message.RecallRequest{Session: session, Ino: ino, Closes: true}
	if err := r.Net.Call(ctx, to, m, &message.RecallReply{}); err != nil {
		return err
	}
	return r.Store.Barrier(ctx)
}

// findRelay returns a third peer through which the target may be reachable.
func (r *Recaller) findRelay(target cluster.PeerID) (cluster.PeerID, bool) {
	usable := func(id cluster.PeerID) bool { return id != target && id != r.Self && !r.Net.IsSilent(id) }
	if lead := r.Store.Group.Status().Leader; !lead.IsZero() && usable(lead) {
		return lead, true
	}
	for _, p := range r.Roster.View().Peers {
		if p.Seen == cluster.Alive && usable(p.ID) {
			return p.ID, true
		}
	}
	return cluster.PeerID{}, false
}

// peerOfSession returns the peer of a session.
func (r *Recaller) peerOfSession(session uint64) (peerID cluster.PeerID, err error) {
	err = r.Store.ReadFacts(func(v state.View) error {
		s, err := v.Session(session)
		peerID = s.Peer
		return err
	})
	return peerID, err
}

// ServeRecall answers another mount's recall.
func (d *Mount) ServeRecall(
	ctx context.Context, _ cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage,
) (wire.Message, error) {
	var m message.RecallRequest
	if err := body.DecodeInto(&m); err != nil {
		return nil, err
	}

	if m.PassOn {
		to, err := d.Recalls.peerOfSession(m.Session)
		if err != nil {
			return nil, err
		}

		// A request is passed on only once, so it cannot circle.
		if to != d.ID.ID() {
			m.PassOn = false
			return &message.RecallReply{}, d.Net.Call(ctx, to, &m, &message.RecallReply{})
		}
	}

	if m.Session != d.Store.Session.ID.Load() || d.FS == nil {
		return nil, fault.New("recall", fault.Stale, "session %x is not this daemon's", m.Session)
	}

	if m.Closes {
		d.FS.Locks().DrainCloses(ctx, m.Ino)
		return &message.RecallReply{}, nil
	}

	defer progress.Follow(ctx, d.Net.TransferCount)() // the file's bytes may wait behind those of others
	if m.Tree {
		return &message.RecallReply{}, d.answerTreeRecall(ctx, m.Ino)
	}
	if m.InUse {
		return &message.RecallReply{}, d.flushDelegated(ctx, m.Session)
	}
	return &message.RecallReply{}, d.FS.AnswerRecall(ctx, m.Ino)
}

// answerTreeRecall answers Recaller.RecallTree.
func (d *Mount) answerTreeRecall(ctx context.Context, dir meta.Ino) error {
	if !d.Started.Load() {
		return fault.New("recall", fault.Busy, "this daemon is starting or stopping")
	}
	if err := d.Store.Barrier(ctx); err != nil { // for the new rule, and the latest acquisitions
		return err
	}
	return d.Delegations.GiveUpTree(ctx, dir, d.FS.AnswerRecall)
}

// flushDelegated brings as much into the log as a recall of each delegation would, but keeps the idle ones.
func (d *Mount) flushDelegated(ctx context.Context, session uint64) error {
	if !d.Started.Load() {
		return fault.New("recall", fault.Busy, "this daemon is starting or stopping")
	}
	if err := d.FS.LogClosed(ctx); err != nil { // the state then lists the new files
		return err
	}

	v, err := d.Store.NewestFullView()
	if err != nil {
		return err
	}
	inos, err := v.DelegatedTo(session, 0, math.MaxInt) // fs/delegate limits their number
	v.Close()
	if err != nil {
		return err
	}

	var recalls errgroup.Group
	recalls.SetLimit(ConcurrentRecallsMax)
	for _, ino := range inos {
		if d.FS.InUse(ino) {
			recalls.Go(func() error { return d.FS.AnswerRecall(ctx, ino) })
		}
	}
	if err := recalls.Wait(); err != nil {
		return err
	}

	return d.FS.LogClosed(ctx) // files that were closed meanwhile
}
