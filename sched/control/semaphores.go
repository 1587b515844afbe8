package control

import (
	"context"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"dfs/net/fault"
	"dfs/sched/plane"
)

// SemaphoreAsk is the question of all semaphore verbs; each uses the fields that it needs.
type SemaphoreAsk struct {
	Name    string        `json:"name"`
	Permits uint64        `json:"permits,omitempty"` // of create, wait and signal; default 1
	Binary  bool          `json:"binary,omitempty"`
	Force   bool          `json:"force,omitempty"`
	Try     bool          `json:"try,omitempty"`
	Avoid   bool          `json:"refuse_deadlock,omitempty"`
	Timeout time.Duration `json:"timeout_ns,omitempty"`
	Hold    Hold          `json:"hold"`
	Token   uint64        `json:"token,omitempty"` // of signal
	Add     bool          `json:"add,omitempty"`   // of signal: add a permit that nobody held

	Consume bool `json:"consume,omitempty"` // of wait: use the permits up, so that they never return
}

// Grant is the result of a successful wait.
type Grant struct {
	Schema  int    `json:"schema"`
	Name    string `json:"name"`
	Token   uint64 `json:"token"`   // fencing token: it grows with every grant in the cluster
	Session uint64 `json:"session"` // the grant ends with it
	Process string `json:"process"` // the holder in the wait-for graph, "" if it has no name
}

// SemaphoreInfo describes a semaphore.
type SemaphoreInfo struct {
	Schema  int        `json:"schema,omitempty"`
	Name    string     `json:"name"`
	Permits uint64     `json:"permits"`
	Free    uint64     `json:"value"`
	Binary  bool       `json:"binary"`
	Holders []Claimant `json:"holders"`
	Waiters []Claimant `json:"waiters"`
}

// Claimant holds permits or waits for them.
type Claimant struct {
	Process string `json:"process"`
	Session uint64 `json:"session"`
	Permits uint64 `json:"permits"`
	Token   uint64 `json:"token,omitempty"`
}

// Semaphores is a list of semaphores.
type Semaphores struct {
	Schema     int             `json:"schema"`
	Semaphores []SemaphoreInfo `json:"semaphores"`
}

// semaphoreHandler serves the semaphores of the cluster.
type semaphoreHandler struct {
	log         stateClient
	topics      *topicWatcher
	sessions    *sessionRenewer
	waiterReads *readCoalescer // shared by the calls that wait
}

func (s *semaphoreHandler) registerRoutes(mux *http.ServeMux) {
	handleOp(s.log, mux, "sem/create", func(a SemaphoreAsk) (plane.Op, string) {
		return &plane.CreateSemaphore{Name: a.Name, Permits: a.Permits, Binary: a.Binary}, a.Name
	})
	handleOp(s.log, mux, "sem/delete", func(a SemaphoreAsk) (plane.Op, string) {
		return &plane.DeleteSemaphore{Name: a.Name, Force: a.Force}, a.Name
	})
	handle(mux, "sem/wait", s.wait)
	handle(mux, "sem/signal", s.signal)
	handle(mux, "sem/info", s.info)
	handle(mux, "sem/list", s.list)
}

// wait waits for permits. If the client gives up, permits that were granted meanwhile are given back.
func (s *semaphoreHandler) wait(ctx context.Context, req SemaphoreAsk) (Grant, error) {
	grant := Grant{Schema: Schema, Name: req.Name, Process: req.Hold.Owner}
	if grant.Process == "" && req.Hold.PID != 0 {
		grant.Process = processName(s.log.Self(), req.Hold.PID)
	}

	openCtx, cancel := withTimeoutOrDefault(ctx, 0)
	id, renewed, err := s.sessions.sessionFor(openCtx, req.Hold)
	cancel()
	if err != nil {
		return grant, err
	}

	grant.Session = id
	op := &plane.Wait{
		Name:    req.Name,
		Session: id,
		Ask:     rand.Uint64(),
		Permits: max(req.Permits, 1),
		Try:     req.Try,
		Avoid:   req.Avoid,
	}
	waitCtx, cancel := withClientTimeout(ctx, req.Timeout)
	defer cancel()
	var mayBeLogged bool
	grant.Token, mayBeLogged, err = s.awaitGrant(waitCtx, op)

	// The wait may still be in the log, and would then be granted to nobody.
	if ctx.Err() != nil || (err != nil && (mayBeLogged || outcomeUnknown(err) || fault.KindOf(err) == fault.Canceled)) {
		grant.Token, err = s.cancelWait(ctx, op, err)
	}

	if err == nil && req.Consume {
		err = s.consume(ctx, op, grant.Token)
	}

	// A session that nobody renews was opened for this wait alone, and now holds nothing.
	if (err != nil || req.Consume) && !renewed {
		s.log.cleanUp(&plane.Close{Session: id})
	}
	return grant, err
}

// consume uses up the permits of a grant. If the client has gone meanwhile, it adds them again for the next consumer.
func (s *semaphoreHandler) consume(ctx context.Context, op *plane.Wait, token uint64) error {
	opCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), opTimeout)
	defer cancel()
	_, repeated, err := s.log.proposeRepeatedly(opCtx, &plane.UseUp{Name: op.Name, Token: token})
	if repeated && fault.KindOf(err) == fault.Stale {
		// The grant has ended with an earlier try whose answer was lost, unless it has ended with its session.
		if _, sessionErr := s.log.askFresh(opCtx,
			plane.Ask{What: plane.AskSession, Number: op.Session}); sessionErr == nil {
			err = nil
		}
	}

	switch {
	case err != nil:
		s.log.cleanUp(&plane.Signal{Name: op.Name, Token: token})
		if repeated { // adding permits on a guess could let two consumers take one item
			return fault.Advise(fault.New("sem wait", fault.Unreachable,
				"the cluster did not confirm the wait, so the permit of %s may be used up", op.Name),
				"dfsctl sem info %s", op.Name)
		}
		return err
	case ctx.Err() != nil:
		s.log.cleanUp(&plane.Signal{Name: op.Name, Permits: op.Permits})
		return waitError(ctx)
	}
	return nil
}

// awaitGrant returns the token once the wait is granted. mayBeLogged means that the op may still be carried out.
func (s *semaphoreHandler) awaitGrant(ctx context.Context, op *plane.Wait) (token uint64, mayBeLogged bool, err error) {
	res, mayBeLogged, err := s.log.proposeRepeatedly(ctx, op)
	if err != nil || res.Outcome != plane.Waits {
		return res.ID, mayBeLogged, err
	}

	err = s.topics.waitUntil(ctx, plane.TopicSemaphore(op.Name), func(ctx context.Context) (bool, error) {
		ask := plane.Ask{What: plane.AskSemaphore, Name: op.Name}
		r, err := s.waiterReads.ask(ctx, plane.TopicSemaphore(op.Name), ask)
		if err != nil {
			return false, err
		}
		isOwn := func(c plane.Claimant) bool { return c.Session == op.Session && c.Ask == op.Ask }
		if i := slices.IndexFunc(r.Semaphores[0].Holders, isOwn); i >= 0 {
			token = r.Semaphores[0].Holders[i].Token
			return true, nil
		}
		if !slices.ContainsFunc(r.Semaphores[0].Waiters, isOwn) {
			return false, fault.New("sem wait", fault.Stale, "the session that waited has ended")
		}
		return false, nil
	})
	return token, mayBeLogged, err
}

// cancelWait cancels a wait that has failed with the error cause. The wait may have been granted in the meantime. In
// that case a client that is still connected gets the grant; otherwise the grant is given back.
func (s *semaphoreHandler) cancelWait(ctx context.Context, op *plane.Wait, cause error) (uint64, error) {
	cancelCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	res, err := s.log.proposeUntilKnown(cancelCtx, &plane.CancelWait{Name: op.Name, Session: op.Session, Ask: op.Ask})
	switch {
	case err != nil || res.Outcome == plane.Waits:
		if fault.KindOf(cause) == fault.Timeout {
			cause = fault.Advise(fault.New("sem wait", fault.Timeout, "%s", op.Name), "dfsctl sem info %s", op.Name)
		}
		return 0, cause
	case ctx.Err() != nil:
		s.log.cleanUp(&plane.Signal{Name: op.Name, Token: res.ID})
		return 0, waitError(ctx)
	}
	return res.ID, nil
}

// signal gives back the grant with the token, or without a token the newest grant of the client's process.
func (s *semaphoreHandler) signal(ctx context.Context, req SemaphoreAsk) (SemaphoreInfo, error) {
	op := &plane.Signal{Name: req.Name, Token: req.Token}
	if req.Add {
		op.Permits = max(req.Permits, 1)
	} else if req.Token == 0 {
		info, err := s.info(ctx, req)
		if err != nil {
			return info, err
		}

		caller := req.Hold.Owner
		if caller == "" {
			caller = processName(s.log.Self(), req.Hold.PID)
		}
		for _, h := range info.Holders {
			if h.Process == caller {
				op.Token = max(op.Token, h.Token)
			}
		}
		if op.Token == 0 {
			err := fault.New("sem signal", fault.Refused, "%s holds nothing of %s", caller, req.Name)
			return info, fault.Advise(err, "dfsctl sem signal %s --token TOKEN, or --add to add a permit", req.Name)
		}
	}

	if _, err := s.log.propose(ctx, op); err != nil {
		return SemaphoreInfo{}, err
	}
	return s.info(ctx, req)
}

func (s *semaphoreHandler) info(ctx context.Context, req SemaphoreAsk) (SemaphoreInfo, error) {
	r, err := s.log.askFresh(ctx, plane.Ask{What: plane.AskGraph})
	if err != nil {
		return SemaphoreInfo{}, err
	}
	for _, sem := range r.Semaphores {
		if sem.Name == req.Name {
			info := semaphoreInfo(sem, r)
			info.Schema = Schema
			return info, nil
		}
	}
	return SemaphoreInfo{}, fault.Advise(fault.New("semaphore", fault.NotExist, "%s", req.Name), "dfsctl sem list")
}

func (s *semaphoreHandler) list(ctx context.Context, _ struct{}) (Semaphores, error) {
	r, err := s.log.askFresh(ctx, plane.Ask{What: plane.AskGraph})
	doc := Semaphores{Schema: Schema, Semaphores: []SemaphoreInfo{}}
	for _, sem := range r.Semaphores {
		doc.Semaphores = append(doc.Semaphores, semaphoreInfo(sem, r))
	}
	return doc, err
}

func semaphoreInfo(sem plane.Semaphore, r plane.Reply) SemaphoreInfo {
	claimants := func(stored []plane.Claimant) []Claimant {
		out := []Claimant{}
		for _, c := range stored {
			claimant := Claimant{Session: c.Session, Permits: c.Permits, Token: c.Token}
			for _, s := range r.Sessions {
				if s.ID == c.Session {
					claimant.Process = s.Process()
				}
			}
			out = append(out, claimant)
		}
		return out
	}
	return SemaphoreInfo{
		Name:    sem.Name,
		Permits: sem.Permits,
		Free:    sem.Free(),
		Binary:  sem.Binary,
		Holders: claimants(sem.Holders),
		Waiters: claimants(sem.Waiters),
	}
}
