package plane

import (
	"dfs/net/fault"
	"dfs/net/wire"
)

// The ops in this file combine many submissions or ends of tasks, because one large op costs less than many small ones.

// FinishAll reports the ends of several attempts. Result.Gone lists the tasks whose ends were refused as stale.
type FinishAll struct{ Ends []Finish }

func (o *FinishAll) fields(f *wire.FieldCodec) {
	wire.List(f, &o.Ends, TogetherMax, func(e *Finish) { e.fields(f) })
}
func (*FinishAll) check() error { return nil }

func (o *FinishAll) apply(m *stateMutator) (res Result, err error) {
	schedule := m.loadSchedule()
	m.cachedProcesses = m.loadProcesses()
	for i := range o.Ends {
		switch err := o.Ends[i].recordEnd(m, schedule); {
		case fault.KindOf(err) == fault.Stale:
			res.Gone = append(res.Gone, o.Ends[i].ID)
		case err != nil:
			return Result{}, err
		}
	}
	if m.cachedProcesses.hasEndedProcess {
		m.saveProcesses(m.cachedProcesses)
	}
	m.saveSchedule(schedule)
	return res, nil
}

// SubmitAll applies several Submit ops, none of which may have a Key. If one is refused, all are. Result.Tokens has the
// id of the first task of each Submit.
type SubmitAll struct{ All []Submit }

func (o *SubmitAll) fields(f *wire.FieldCodec) {
	wire.List(f, &o.All, TogetherMax, func(s *Submit) { s.fields(f) })
}

func (o *SubmitAll) check() error {
	for i := range o.All {
		if o.All[i].Key != "" {
			return fault.New("task submit", fault.Invalid, "tasks with an idempotency key are submitted alone")
		}
		if err := o.All[i].check(); err != nil {
			return err
		}
	}
	return nil
}

func (o *SubmitAll) apply(m *stateMutator) (res Result, err error) {
	for i := range o.All {
		submitResult, err := o.All[i].apply(m)
		if err != nil {
			return Result{}, err
		}
		res.Tokens = append(res.Tokens, submitResult.ID)
	}
	return res, nil
}

// CancelAll cancels several tasks at once, so that none of them starts in the place of another. It skips tasks that
// have ended or are forgotten.
type CancelAll struct{ IDs []uint64 }

func (o *CancelAll) fields(f *wire.FieldCodec) {
	wire.List(f, &o.IDs, TasksAtOnce, func(v *uint64) { wire.Uints(f, v) })
}
func (*CancelAll) check() error { return nil }

func (o *CancelAll) apply(m *stateMutator) (Result, error) {
	m.deferPruning = true
	for _, id := range o.IDs {
		if _, err := (&Cancel{ID: id}).apply(m); err != nil && fault.KindOf(err) != fault.NotExist {
			return Result{}, err
		}
	}
	schedule := m.loadSchedule()
	m.pruneEnded(schedule)
	m.saveSchedule(schedule)
	m.notifyTopic(TopicTasks)
	return Result{}, nil
}
