// Package upsocket has the messages of the socket on which `dfsd up` answers, and the client of a reload. Package
// supervisor has the server. The two sides may be different versions, so the fields keep their names.
package upsocket

import (
	"context"
	"time"

	"dfs/cmd/internal/host/peerconf"
	"dfs/net/clock"
	"dfs/net/localrpc"
)

// Times for those who wait for a peer.
const (
	ReadyPollInterval = 50 * time.Millisecond // between two checks whether it is ready
	RequestTimeout    = 10 * time.Second      // limit for a simple request
	ReloadTimeout     = 140 * time.Second     // limit for a whole reload
)

// IsListening reports whether `dfsd up` has its socket. That is missing for a moment at the start, and in a reload.
func IsListening(ctx context.Context, data string) bool {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	for {
		if c, err := localrpc.Dial(ctx, data, peerconf.UpSocket); err == nil {
			return c.Close() == nil
		}
		if !clock.Sleep(ctx, ReadyPollInterval) {
			return false
		}
	}
}
