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

// lostLogRecord is the content of LostFile.
type lostLogRecord struct {
	Schema int       `json:"schema"`
	Since  time.Time `json:"since"`
	Why    string    `json:"why"`
	Rejoin bool      `json:"rejoin,omitempty"` // a person moved the log aside, to rejoin a recovered cluster
}

// Awaits describes the event that a peer without a log waits for.
func (l lostLogRecord) Awaits() string {
	if l.Rejoin {
		return "this peer rejoins: it waits for the state of the recovered cluster"
	}
	return "its log is lost; it waits for the others to admit it again"
}

// NoteLost makes the next start put the log aside.
func (d *Dir) NoteLost(cause error) error { return d.writeLost(lostLogRecord{Why: cause.Error()}) }

// NoteRejoin is NoteLost for a log that was moved aside.
func (d *Dir) NoteRejoin(cause error) error {
	return d.writeLost(lostLogRecord{Why: cause.Error(), Rejoin: true})
}

func (d *Dir) writeLost(l lostLogRecord) error {
	l.Schema = 1
	l.Since = time.Now().UTC()
	text, err := json.Marshal(l)
	if err != nil {
		return err
	}
	return disk.Replace(d.Path, LostFile, append(text, '\n'))
}

// LostNote reads the reason why the log was lost. If the note cannot be read, it returns the zero value.
func (d *Dir) LostNote() (l lostLogRecord) {
	text, err := os.ReadFile(d.At(LostFile))
	if err != nil || json.Unmarshal(text, &l) != nil {
		return lostLogRecord{}
	}
	return l
}

// ForgetLost records that this peer has a log again.
func (d *Dir) ForgetLost() error {
	return fault.Wrap("data directory", disk.RemoveSynced(d.At(LostFile)))
}

// Recovered is called when the cluster has restarted from this peer. Metadata that was put aside may have changes that
// the recovered cluster lacks, so it stays.
func (d *Dir) Recovered() error {
	for _, part := range []string{"log", "state", CheckpointDir} {
		if err := disk.KeepQuarantined(d.At(part)); err != nil {
			return err
		}
	}
	return d.ForgetLost()
}
