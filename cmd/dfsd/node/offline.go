package node

import (
	"log/slog"

	"dfs/cluster/identity/keylock"
	"dfs/cluster/state"
)

// Left returns the error with which a peer that has left its cluster does not start, or nil if the peer in data has not
// left.
func Left(data string) error { return offline(data).hasLeft() }

// StartOver is the advice to join a cluster again after the peer in data has left its own.
func StartOver(data string) string { return offline(data).startOver() }

// Alone reports whether the peer in data was the only member of its cluster when it last wrote the list of members.
func Alone(data string) bool { return len(offline(data).readPeers()) == 1 }

// StateParts returns the parts of the replicated state, for a program that applies the log of a stopped peer.
func StateParts() map[byte]state.Part { return stateParts(slog.New(slog.DiscardHandler)) }

// offline gives access to the records of a peer that need not run.
func offline(data string) *directory {
	return newDirectory(data, keylock.Key{}, false, slog.New(slog.DiscardHandler))
}
