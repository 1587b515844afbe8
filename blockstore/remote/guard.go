package remote

import (
	"context"

	"dfs/net/cluster"
	"dfs/net/peer"
	"dfs/net/wire"
)

// Guard returns h for peers of which some may not change the store. Each function returns the reason why a peer may not
// store extents, or not delete them, or nil.
func Guard(h peer.Handler, checkStore, checkDelete func(from cluster.PeerID) error) peer.Handler {
	return func(
		ctx context.Context, from cluster.PeerID, kind wire.Kind, body wire.UndecodedMessage,
	) (wire.Message, error) {
		var err error
		switch kind {
		case kindPut, kindPutSynced, kindPart, kindForward, kindPutParts, kindProbe:
			err = checkStore(from)
		case kindDelete:
			err = checkDelete(from)
		}
		if err != nil {
			body.Reuse()
			return nil, err
		}
		return h(ctx, from, kind, body)
	}
}
