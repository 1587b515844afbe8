package inspect

import (
	"context"
	"errors"
	"slices"

	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/fs/mount/echo"
	"dfs/net/cluster"
	"dfs/net/fault"
)

var _ echo.Writers = (*Inspector)(nil)

// Closed implements echo.Writers.
func (in *Inspector) Closed(ctx context.Context, w echo.Writer, inos []meta.Ino) ([]meta.Ino, error) {
	peer, err := in.peerOf(w.Session)
	if err != nil || in.Net.Silent(peer) { // other events would wait for its answer
		return nil, err
	}
	peers := []cluster.PeerID{peer}
	if w.Others {
		if peers, err = in.Flushes.Running(); err != nil {
			return nil, err
		}
	}
	written, silent, err := in.writtenOn(ctx, peers, inos)
	closed := slices.DeleteFunc(slices.Clone(inos), func(ino meta.Ino) bool { return written[ino] })
	if err != nil || len(silent) > 0 || len(closed) == 0 {
		return nil, err
	}
	if err := in.Store.Barrier(ctx); err != nil {
		return nil, err
	}
	if _, err := in.peerOf(w.Session); err != nil { // a peer that has just had a power cut reports no writer either
		return nil, err
	}
	return closed, nil
}

// peerOf returns the peer of a session, or fault.Ended.
func (in *Inspector) peerOf(session uint64) (peer cluster.PeerID, err error) {
	err = in.Store.Facts(func(v state.View) error {
		s, err := v.Session(session)
		peer = s.Peer
		return err
	})
	if errors.Is(err, fault.NotExist) {
		err = fault.New("writers", fault.Ended, "session %x", session)
	}
	return peer, err
}
