package datadir

import (
	"errors"
	"log/slog"

	"dfs/cluster/identity/keylock"
	"dfs/net/fault"
)

// RefuseIfLeft returns the error with which a peer that has left its cluster does not start, or nil if the peer in data
// has not left.
func RefuseIfLeft(data string) error { return offlineDir(data).RefuseIfLeft() }

// FarewellText tells people that the peer in data has left its cluster, and what to do next. It returns "" for a
// member.
func FarewellText(data string) string {
	d := offlineDir(data)
	left := "the peer in " + data + " has left its cluster"
	switch err := d.RefuseIfLeft(); {
	case errors.Is(err, fault.Refused):
		return left + "\nto join a cluster again: " + fault.NextStep(err)
	case d.Departure() == Dismissed:
		return left + ": it asked to, and the others now refuse it\n" +
			"if dfsctl status on a member still lists it, correct the clocks and start it again\n" +
			"to join a cluster again: " + d.RejoinKeepingAdvice()
	}
	return ""
}

// RejoinAdvice is the advice to join a cluster again after the peer in data has left its own.
func RejoinAdvice(data string) string { return offlineDir(data).RejoinAdvice() }

// WasOnlyMember reports whether the peer in data was the only member of its cluster when it last wrote the list of
// members.
func WasOnlyMember(data string) bool { return len(offlineDir(data).ReadPeers()) == 1 }

// offlineDir gives access to the records of a peer that need not run.
func offlineDir(data string) *Dir {
	return New(data, keylock.Key{}, false, slog.New(slog.DiscardHandler))
}
