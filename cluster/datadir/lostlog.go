package datadir

import (
	"encoding/json"
	"os"
	"time"

	"dfs/blockstore/disk"
	"dfs/net/fault"
)

// LostFile records that this peer's log was put aside, and that the peer is not readmitted yet.
const LostFile = "log.lost"

// lostRaftLogMarker is the content of LostFile.
type lostRaftLogMarker struct {
	Schema int       `json:"schema"`
	Since  time.Time `json:"since"`
	Why    string    `json:"why"`
	Rejoin bool      `json:"rejoin,omitempty"` // a person moved the log aside, to rejoin a recovered cluster
}

// WaitReason describes the event that a peer without a log waits for.
func (l lostRaftLogMarker) WaitReason() string {
	if l.Rejoin {
		return "this peer rejoins: it waits for the state of the recovered cluster"
	}
	return "its log is lost; it waits for the others to admit it again"
}

// MarkLogLost makes the next start put the log aside.
func (d *Dir) MarkLogLost(cause error) error {
	return d.writeLostLog(lostRaftLogMarker{Why: cause.Error()})
}

// MarkRejoin is MarkLogLost for a log that was moved aside.
func (d *Dir) MarkRejoin(cause error) error {
	return d.writeLostLog(lostRaftLogMarker{Why: cause.Error(), Rejoin: true})
}

func (d *Dir) writeLostLog(l lostRaftLogMarker) error {
	l.Schema = 1
	l.Since = time.Now().UTC()
	text, err := json.Marshal(l)
	if err != nil {
		return err
	}
	return disk.Replace(d.Path, LostFile, append(text, '\n'))
}

// ReadLostLog reads the reason why the log was lost. If the record cannot be read, it returns the zero value.
func (d *Dir) ReadLostLog() (l lostRaftLogMarker) {
	text, err := os.ReadFile(d.PartPath(LostFile))
	if err != nil || json.Unmarshal(text, &l) != nil {
		return lostRaftLogMarker{}
	}
	return l
}

// ClearLogLost records that this peer has a log again.
func (d *Dir) ClearLogLost() error {
	return fault.Wrap("data directory", disk.RemoveSynced(d.PartPath(LostFile)))
}

// FinishRecovery is called when the cluster has restarted from this peer. Metadata that was put aside may have changes
// that the recovered cluster lacks, so it stays.
func (d *Dir) FinishRecovery() error {
	for _, part := range []string{"log", "state", CheckpointDir} {
		if err := disk.KeepQuarantined(d.PartPath(part)); err != nil {
			return err
		}
	}
	return d.ClearLogLost()
}
