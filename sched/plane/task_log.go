package plane

import (
	"dfs/net/wire"
	"dfs/sched/slurm"
)

// LogMode says how an attempt treats Spec.Log and Spec.ErrorLog. With the zero value, it appends to them.
type LogMode struct {
	Patterns bool // both names are of the type slurm.Pattern; see Task.LogFiles

	EmptyLog      bool // each attempt empties the file first
	EmptyErrorLog bool

	DiscardOutput bool // the stream goes nowhere, and does not count against Spec.Output
	DiscardErrors bool
}

func (m *LogMode) fields(f *wire.FieldCodec) {
	wire.Bools(f, &m.Patterns, &m.EmptyLog, &m.EmptyErrorLog, &m.DiscardOutput, &m.DiscardErrors)
}

// LogFiles returns Log and ErrorLog with the facts that the submitter could not know: the ids, and the peer.
func (t *Task) LogFiles() (log, errorLog string) {
	if !t.LogMode.Patterns {
		return t.Log, t.ErrorLog
	}
	return t.fillPattern(t.Log), t.fillPattern(t.ErrorLog)
}

// OutDir is like LogFiles, for Out.
func (t *Task) OutDir() string {
	if !t.OutPattern {
		return t.Out
	}
	return t.fillPattern(t.Out)
}

func (t *Task) fillPattern(name string) string {
	p := slurm.Pattern(name).WithNumber(slurm.JobID, t.ID).WithNumber(slurm.ArrayID, t.Batch)
	if t.Peer != "" {
		p = p.WithText(slurm.Node, t.Peer)
	}
	return p.Text()
}
