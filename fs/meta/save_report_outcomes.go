package meta

import "dfs/net/wire"

// ReportFileSaveOutcomes reports how saves have ended. A complete save deletes the fallback of its file. But a closed
// file that is shorter than before keeps it as SaveDoubtful, because a killed program closes its files too. The op
// skips the saves of other peers, and those that began after the log index Seen.
type ReportFileSaveOutcomes struct {
	Saves []FileSaveOutcome // at most SaveOutcomesMax
	Seen  uint64
	Time  Time
}

// FileSaveOutcome is the state that the save of one file has reached.
type FileSaveOutcome struct {
	File  Ino
	State SaveState
}

// SaveOutcomesMax is the most saves in a ReportFileSaveOutcomes. It is part of the format.
const SaveOutcomesMax = 256

func (ReportFileSaveOutcomes) kind() *opDescriptor { return reportFileSaveOutcomesOp }

var reportFileSaveOutcomesOp = registerOp(opSpec[ReportFileSaveOutcomes]{
	number:   160,
	name:     "end saves",
	OpTraits: upkeepTraits,
	sender:   users,
	fields: func(f *wire.FieldCodec, o *ReportFileSaveOutcomes) {
		wire.List(f, &o.Saves, SaveOutcomesMax, func(s *FileSaveOutcome) {
			wire.Uints(f, &s.File)
			wire.Byte(f, &s.State)
		})
		wire.Uints(f, &o.Seen)
		wire.Ints(f, &o.Time)
	},
	apply: withoutResult(func(a *opApplier, o ReportFileSaveOutcomes) error {
		for _, s := range o.Saves {
			if err := a.applySaveOutcome(s, o); err != nil {
				return err
			}
		}
		return nil
	}),
})

func (a *opApplier) applySaveOutcome(s FileSaveOutcome, op ReportFileSaveOutcomes) error {
	// The report is outdated if another save has begun since, or if the save has ended already.
	fallback, err := getFallback(a.tx, s.File)
	if err != nil || fallback == nil || fallback.State != SaveRuns || fallback.Peer != a.proposal.Peer ||
		fallback.Index > op.Seen {
		return err
	}
	if s.State == SaveRefused {
		return a.holdVersions(fallback)
	}

	file, err := a.peekInode(s.File)
	if err != nil {
		return err
	}
	keepsHold, err := a.keepsHold(fallback, file.Size)
	if err != nil {
		return err
	}

	// A save without an error ends the hold, if it is long enough. It ends the fallback too, unless the file has
	// shrunk.
	if s.State == SaveClosed && !keepsHold {
		if file.Size >= fallback.Bytes {
			return a.deleteFallback(fallback)
		}
		if err := a.releaseHeldVersions(fallback); err != nil {
			return err
		}
	}

	fallback.State = SaveDoubtful
	fallback.Index = a.proposal.Index
	fallback.Time = op.Time
	if s.State == SaveFailed {
		fallback.State = SaveFailed
	}
	return a.putFallback(fallback)
}
