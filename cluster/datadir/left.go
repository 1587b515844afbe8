package datadir

import (
	"errors"
	"os"
	"strings"

	"dfs/blockstore/disk"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// leftFile marks the data directory of a peer that has left its cluster.
const leftFile = "left"

// MarkLeft records that this peer is no member any more, so that its next start says so.
func (d *Dir) MarkLeft() error {
	return fault.Wrap("leave", disk.Replace(d.Path, leftFile, []byte(d.id.Name+"\n")))
}

// RefuseIfLeft refuses the data directory of a peer that has left its cluster.
func (d *Dir) RefuseIfLeft() error {
	name, err := os.ReadFile(d.PartPath(leftFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return oserr.Wrap("data directory", err)
	}
	if d.hasJournal() || d.Departure() == Removed {
		return fault.Advise(fault.New("start", fault.Refused, "the peer in %s has left cluster %s, and may have "+
			"unsent files or last copies", d.Path, strings.TrimSpace(string(name))), "%s", d.RejoinKeepingAdvice())
	}
	return fault.Advise(fault.New("start", fault.Refused,
		"the peer in %s has left cluster %s; its data is with the others",
		d.Path, strings.TrimSpace(string(name))), "%s", d.RejoinAdvice())
}

// hasJournal reports whether a mount has left anything in the journal, whose records go once they are sent.
func (d *Dir) hasJournal() bool {
	entries, _ := os.ReadDir(d.PartPath("journal")) // a peer without a mount has none
	return len(entries) > 0
}

// leavingFile holds a ClusterLeaveStage. Unlike leftFile, it does not prevent a start.
const leavingFile = "leaving"

// ClusterLeaveStage is the progress of this peer's own request to leave. The others may complete it while this peer is
// down.
type ClusterLeaveStage string

const (
	Staying   ClusterLeaveStage = ""
	Requested ClusterLeaveStage = "requested" // the request is in the log
	// the members refused the last start since; a wrong clock can also cause that
	Dismissed ClusterLeaveStage = "dismissed"
	// the others removed it unasked, so it may have the last copies of some data
	Removed ClusterLeaveStage = "removed"
)

// Departure returns the recorded progress, or Staying if none can be read.
func (d *Dir) Departure() ClusterLeaveStage {
	text, _ := os.ReadFile(d.PartPath(leavingFile))
	return ClusterLeaveStage(text)
}

// SetDeparture records the progress. A failure is only logged, because no data depends on the record.
func (d *Dir) SetDeparture(to ClusterLeaveStage) {
	if d.Departure() == to {
		return
	}
	if err := disk.Replace(d.Path, leavingFile, []byte(to)); err != nil {
		d.log.Warn("cannot record whether this peer is leaving", "err", err)
	}
}
