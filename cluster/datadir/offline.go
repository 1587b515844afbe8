package datadir

import (
	"errors"
	"log/slog"

	"dfs/cluster/identity/keylock"
	"dfs/net/fault"
)

// Left returns the error with which a peer that has left its cluster does not start, or nil if the peer in data has not
// left.
func Left(data string) error { return offline(data).HasLeft() }

// Farewell tells people that the peer in data has left its cluster, and what to do next. It returns "" for a member.
func Farewell(data string) string {
	d := offline(data)
	left := "the peer in " + data + " has left its cluster"
	switch err := d.HasLeft(); {
	case errors.Is(err, fault.Refused):
		return left + "\nto join a cluster again: " + fault.NextStep(err)
	case d.Departure() == Dismissed:
		return left + ": it asked to, and the others now refuse it\n" +
			"if dfsctl status on a member still lists it, correct the clocks and start it again\n" +
			"to join a cluster again: " + d.StartOverKeeping()
	}
	return ""
}

// StartOver is the advice to join a cluster again after the peer in data has left its own.
func StartOver(data string) string { return offline(data).StartOver() }

// Alone reports whether the peer in data was the only member of its cluster when it last wrote the list of members.
func Alone(data string) bool { return len(offline(data).ReadPeers()) == 1 }

// offline gives access to the records of a peer that need not run.
func offline(data string) *Dir {
	return New(data, keylock.Key{}, false, slog.New(slog.DiscardHandler))
}
