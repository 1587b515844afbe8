package driveadmin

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

var _ echo.CloseChecker = (*FileAdminService)(nil)

// ClosedFiles implements echo.CloseChecker.
func (svc *FileAdminService) ClosedFiles(
	ctx context.Context, w echo.FileWriterSessions, inos []meta.Ino,
) ([]meta.Ino, uint64, error) {
	peer, err := svc.sessionPeer(w.Session)
	peers := []cluster.PeerID{peer}
	if err == nil && w.Others {
		if err = svc.Store.Barrier(ctx); err == nil {
			peers, err = svc.Flushes.PossibleWriters()
		}
	}
	if err != nil || slices.ContainsFunc(peers, svc.isSilent) { // other events would wait for its answer
		return nil, 0, err
	}

	openForWrite, silentPeers, err := svc.queryWritersOn(ctx, peers, inos)
	closed := slices.DeleteFunc(slices.Clone(inos), func(ino meta.Ino) bool { return openForWrite[ino] })
	if err != nil || len(silentPeers) > 0 || len(closed) == 0 {
		return nil, 0, err
	}

	redoCount, err := svc.queryRedoCount(ctx, peer)
	if err != nil {
		return nil, 0, err
	}

	if err := svc.Store.Barrier(ctx); err != nil {
		return nil, 0, err
	}
	// A peer that has just had a power cut reports no writer either.
	if _, err := svc.sessionPeer(w.Session); err != nil {
		return nil, 0, err
	}
	return closed, redoCount, nil
}

func (svc *FileAdminService) isSilent(p cluster.PeerID) bool {
	return p != svc.ID.ID() && svc.Net.IsSilent(p)
}

// queryRedoCount returns another peer's drive.Mount.Redone.
func (svc *FileAdminService) queryRedoCount(ctx context.Context, peer cluster.PeerID) (uint64, error) {
	if peer.IsZero() || peer == svc.ID.ID() {
		return 0, nil
	}
	var reply writersQuery
	errs := svc.Flushes.ForEachPeer(ctx, []cluster.PeerID{peer}, func(ctx context.Context, p cluster.PeerID) error {
		return svc.Net.Call(ctx, p, &writersQuery{}, &reply)
	})
	return reply.Redone, errs[0]
}

// sessionPeer returns the peer of a session, or fault.Ended. The session 0 has no peer, and never ends.
func (svc *FileAdminService) sessionPeer(session uint64) (peer cluster.PeerID, err error) {
	if session == 0 {
		return peer, nil
	}
	err = svc.Store.ReadFacts(func(v state.View) error {
		s, err := v.Session(session)
		peer = s.Peer
		return err
	})
	if errors.Is(err, fault.NotExist) {
		err = fault.New("writers", fault.Ended, "session %x", session)
	}
	return peer, err
}
