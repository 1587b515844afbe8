package control

import (
	"context"

	"dfs/net/fault"
	"dfs/sched/plane"
)

// semaphoreJSONAPI waits for semaphores and signals them.
type semaphoreJSONAPI struct {
	log        stateClient
	semaphores *semaphoreHandler
}

func (s semaphoreJSONAPI) handlers() map[string]jsonRequestHandlerFunc {
	return map[string]jsonRequestHandlerFunc{
		"CREATE_SEMAPHORE": s.create,
		"WAIT_SEMAPHORE":   s.wait,
		"SIGNAL_SEMAPHORE": s.signal,
		"LIST_SEMAPHORES":  s.list,
	}
}

// create makes a semaphore. If it is there it stays as it is, because signals may have changed its permits.
func (s semaphoreJSONAPI) create(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
	op := &plane.CreateSemaphore{
		Name:    f.text("name"),
		Permits: f.unsigned("value", 1),
		Binary:  f.boolean("binary", false),
	}
	if f.err != nil {
		return nil, f.err
	}
	res, err := s.log.propose(ctx, op)
	existed := res.Outcome == plane.Repeat || fault.KindOf(err) == fault.Exist
	if existed {
		err = nil
	}
	return map[string]any{"type": "CREATE_SEMAPHORE", "name": op.Name, "existed": existed}, err
}

// wait waits for a permit. The grant is given back if the answer cannot be written.
func (s semaphoreJSONAPI) wait(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
	req := SemaphoreAsk{Name: f.text("name"), Timeout: f.seconds("timeout"), Consume: !f.boolean("undo", true)}
	caller := f.caller()
	var err error
	req.Hold, err = f.hold(ctx, caller)
	if err != nil {
		return nil, err
	}

	done := f.showWaiting(ctx, caller)
	grant, err := s.semaphores.wait(ctx, req)
	done()
	if err != nil {
		return nil, err
	}

	undoOp := &plane.Signal{Name: req.Name, Token: grant.Token}
	if req.Consume {
		undoOp = &plane.Signal{Name: req.Name, Permits: 1}
	}
	f.onWritten = func(ok bool) {
		if !ok {
			s.log.cleanUp(undoOp)
		}
	}
	return map[string]any{"type": "WAIT_SEMAPHORE", "name": req.Name, "grant": grant.Token}, nil
}

// signal gives back a grant, or else the newest grant of the caller. A caller that has none adds a permit.
func (s semaphoreJSONAPI) signal(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
	name := f.text("name")
	grant := f.unsigned("grant", 0)
	caller := f.caller()
	if f.err != nil {
		return nil, f.err
	}

	var res plane.Result
	var err error
	if grant != 0 {
		res, err = s.log.propose(ctx, &plane.Signal{Name: name, Token: grant})
	} else {
		res.Count, err = s.signalAs(ctx, name, caller)
	}
	return map[string]any{"type": "SIGNAL_SEMAPHORE", "name": name, "value": res.Count}, err
}

// signalAs carries out a signal without a grant, and returns the number of free permits. It starts again if another
// signal has changed the semaphore between the read and the op.
func (s semaphoreJSONAPI) signalAs(ctx context.Context, name, caller string) (int64, error) {
	for {
		info, err := s.semaphores.info(ctx, SemaphoreAsk{Name: name})
		if err != nil {
			return 0, err
		}

		op := &plane.Signal{Name: name, Token: info.grantToRelease(caller)}
		if op.Token == 0 && info.Binary && info.Permits > 0 {
			return int64(info.Free), nil
		}
		if op.Token == 0 {
			op.Permits = 1
		}

		res, err := s.log.propose(ctx, op)
		if kind := fault.KindOf(err); kind != fault.Stale && (kind != fault.Quota || !info.Binary) {
			return res.Count, err
		}
	}
}

// grantToRelease returns the grant that a signal of a caller gives back, 0 if it adds a permit. A binary semaphore has
// one permit and no owner, so that a signal of anybody frees it.
func (s *SemaphoreInfo) grantToRelease(caller string) (grant uint64) {
	for _, h := range s.Holders {
		if h.Process == caller {
			grant = max(grant, h.Token)
		}
	}
	if grant == 0 && s.Binary && len(s.Holders) > 0 {
		grant = s.Holders[0].Token
	}
	return grant
}

func (s semaphoreJSONAPI) list(ctx context.Context, _ *jsonRequestFieldReader) (map[string]any, error) {
	doc, err := s.semaphores.list(ctx, struct{}{})
	return map[string]any{"type": "LIST_SEMAPHORES", "semaphores": doc.Semaphores}, err
}
