package inspect

import (
	"context"
	"errors"
	"slices"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/fs/mount/echo"
	"dfs/net/cluster"
	"dfs/net/fault"
)

var _ echo.CloseChecker = (*Inspector)(nil)

// Closed implements echo.CloseChecker.
func (in *Inspector) Closed(
	ctx context.Context, w echo.FileWriterSessions, inos []meta.Ino,
) ([]meta.Ino, uint64, error) {
	if in.Machine.Level() < level.Programs {
		return nil, 0, fault.New("writers", fault.Ended, "older peers cannot tell which writers have died")
	}

	peer, err := in.sessionPeer(w.Session)
	peers := []cluster.PeerID{peer}
	if err == nil && w.Others {
		if err = in.Store.Barrier(ctx); err == nil {
			peers, err = in.Flushes.PossibleWriters()
		}
	}
	if err != nil || slices.ContainsFunc(peers, in.isSilent) { // other events would wait for its answer
		return nil, 0, err
	}

	written, silent, err := in.writtenOn(ctx, peers, inos)
	closed := slices.DeleteFunc(slices.Clone(inos), func(ino meta.Ino) bool { return written[ino] })
	if err != nil || len(silent) > 0 || len(closed) == 0 {
		return nil, 0, err
	}

	redone, err := in.redoneOn(ctx, peer)
	if err != nil {
		return nil, 0, err
	}

	if err := in.Store.Barrier(ctx); err != nil {
		return nil, 0, err
	}
	// A peer that has just had a power cut reports no writer either.
	if _, err := in.sessionPeer(w.Session); err != nil {
		return nil, 0, err
	}
	return closed, redone, nil
}

func (in *Inspector) isSilent(p cluster.PeerID) bool { return p != in.ID.ID() && in.Net.IsSilent(p) }

// redoneOn returns another peer's drive.Mount.Redone.
func (in *Inspector) redoneOn(ctx context.Context, peer cluster.PeerID) (uint64, error) {
	if peer.IsZero() || peer == in.ID.ID() {
		return 0, nil
	}
	var reply writersMessage
	errs := in.Flushes.ForEachPeer(ctx, []cluster.PeerID{peer}, func(ctx context.Context, p cluster.PeerID) error {
		return in.Net.Call(ctx, p, &writersMessage{}, &reply)
	})
	return reply.Redone, errs[0]
}

// sessionPeer returns the peer of a session, or fault.Ended. The session 0 has no peer, and never ends.
func (in *Inspector) sessionPeer(session uint64) (peer cluster.PeerID, err error) {
	if session == 0 {
		return peer, nil
	}
	err = in.Store.ReadFacts(func(v state.View) error {
		s, err := v.Session(session)
		peer = s.Peer
		return err
	})
	if errors.Is(err, fault.NotExist) {
		err = fault.New("writers", fault.Ended, "session %x", session)
	}
	return peer, err
}
