package member

import (
	"fmt"

	"dfs/cluster/raft"
	"dfs/net/cluster"
)

// catchUpText describes the progress of a peer that lacks much of the log: after it joined, was away, or started with
// an old state. Otherwise it returns "".
func (mb *Membership) catchUpText() string { return CatchUpText(mb.State.Group.Status().CatchUp) }

// CatchUpText describes the progress of catching up for people, or returns "" if there is none.
func CatchUpText(c raft.CatchUpProgress) string {
	if !c.Active {
		return ""
	}
	if percent, known := c.Percent(); known {
		return fmt.Sprintf("catching up, %d %%", percent)
	}
	return "catching up, " + cluster.FormatBytes(int64(c.Done)) + " so far"
}

// CatchUpPercent returns the same as a number for programs, or nil if it is unknown.
func CatchUpPercent(c raft.CatchUpProgress) *int {
	if percent, known := c.Percent(); c.Active && known {
		return &percent
	}
	return nil
}
