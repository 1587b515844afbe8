package control

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"time"

	"dfs/net/fault"
	"dfs/sched/plane"
)

// BankAsk is the question of all bank verbs; each uses the fields that it needs.
type BankAsk struct {
	Process string           `json:"process,omitempty"`
	Amounts map[string]int64 `json:"amounts,omitempty"`
	All     bool             `json:"all,omitempty"` // of release: everything, and the registration
	Try     bool             `json:"try,omitempty"`
	Timeout time.Duration    `json:"timeout_ns,omitempty"`
	Hold    *Hold            `json:"hold,omitempty"` // of register: its end gives everything back
}

// BankDone answers register, request and release.
type BankDone struct {
	Schema  int      `json:"schema"`
	Process string   `json:"process"`
	Outcome string   `json:"outcome"`           // granted, waits, denied, done
	Granted []string `json:"granted,omitempty"` // of release: the processes whose requests it granted
}

// BankState is the state of the bank.
type BankState struct {
	Schema       int        `json:"schema"`
	Resources    []Resource `json:"resources"`
	Processes    []Banker   `json:"processes"`
	Waiting      []BankWait `json:"waiting"`
	Safe         bool       `json:"safe"`
	SafeSequence []string   `json:"safe_sequence"`
}

// Resource is a type of resource and its units.
type Resource struct {
	Name      string `json:"name"`
	Total     int64  `json:"total"`
	Available int64  `json:"available"`
}

// Banker is a process with a claim.
type Banker struct {
	Process   string           `json:"process"`
	Claim     map[string]int64 `json:"claim"`
	Allocated map[string]int64 `json:"allocated"`
}

// BankWait is a request that waits.
type BankWait struct {
	Process string           `json:"process"`
	Want    map[string]int64 `json:"want"`
}

// bankersAlgorithmHandler serves resources that are granted by the banker's algorithm.
type bankersAlgorithmHandler struct {
	log      stateClient
	topics   *topicWatcher
	sessions *sessionRenewer
}

func (b *bankersAlgorithmHandler) registerRoutes(mux *http.ServeMux) {
	handle(mux, "bank/resource", b.setResource)
	handle(mux, "bank/register", b.register)
	handle(mux, "bank/request", b.request)
	handle(mux, "bank/release", b.release)
	handle(mux, "bank/state", b.state)
}

// sortedAmounts returns the amounts of m, sorted by resource.
func sortedAmounts(m map[string]int64) (list []plane.Amount) {
	for _, name := range slices.Sorted(maps.Keys(m)) {
		list = append(list, plane.Amount{Resource: name, N: m[name]})
	}
	return list
}

// setResource sets how many units there are.
func (b *bankersAlgorithmHandler) setResource(ctx context.Context, req BankAsk) (BankState, error) {
	for _, amount := range sortedAmounts(req.Amounts) {
		if _, err := b.log.propose(ctx, &plane.SetResource{Name: amount.Resource, Total: amount.N}); err != nil {
			return BankState{}, err
		}
	}
	return b.state(ctx, req)
}

func (b *bankersAlgorithmHandler) register(ctx context.Context, req BankAsk) (BankDone, error) {
	op := &plane.Register{Name: req.Process, Claim: sortedAmounts(req.Amounts)}
	if req.Hold != nil {
		openCtx, cancel := withTimeoutOrDefault(ctx, 0)
		defer cancel()
		var err error
		op.Session, _, err = b.sessions.sessionFor(openCtx, *req.Hold)
		if err != nil {
			return BankDone{}, err
		}
	}

	_, err := b.log.propose(ctx, op)
	return BankDone{Schema: Schema, Process: req.Process, Outcome: "done"}, err
}

// request asks for more units and waits until they are available.
func (b *bankersAlgorithmHandler) request(ctx context.Context, req BankAsk) (BankDone, error) {
	doc := BankDone{Schema: Schema, Process: req.Process, Outcome: "granted"}
	res, err := b.log.propose(ctx,
		&plane.RequestUnits{Name: req.Process, Want: sortedAmounts(req.Amounts), Try: req.Try})
	if err != nil {
		return doc, err
	}

	switch res.Outcome {
	case plane.Denied:
		err := fault.New("bank request", fault.Refused,
			"granting it to %s would be unsafe: there may be no order in which all can finish", req.Process)
		return doc, fault.Advise(err, "ask again when others have released something; dfsctl bank safe")
	case plane.Waits:
		waitCtx, cancel := withClientTimeout(ctx, req.Timeout)
		defer cancel()
		err = b.awaitGrant(waitCtx, req.Process)
	}

	if err == nil || (!outcomeUnknown(err) && fault.KindOf(err) != fault.Canceled) {
		return doc, err
	}

	// The request may still wait in the log, where it would later be granted to nobody.
	return doc, b.cancelRequest(ctx, req.Process, err)
}

// awaitGrant returns when the request of process no longer waits, that is when it was granted.
func (b *bankersAlgorithmHandler) awaitGrant(ctx context.Context, process string) error {
	return b.topics.waitUntil(ctx, plane.TopicBank, func(ctx context.Context) (bool, error) {
		r, _, err := b.log.Ask(ctx, plane.Ask{What: plane.AskBank}, false)
		if err != nil {
			return false, err
		}
		if !slices.ContainsFunc(r.Bank.Processes, func(p plane.Banker) bool { return p.Name == process }) {
			return false, fault.New("bank request", fault.Stale, "%s is not registered any more", process)
		}
		return !slices.ContainsFunc(r.Bank.Waiting, func(w plane.BankWait) bool { return w.Name == process }), nil
	})
}

// cancelRequest cancels a request that failed with cause. If no request waits any more it was granted, and
// cancelRequest returns nil.
func (b *bankersAlgorithmHandler) cancelRequest(ctx context.Context, process string, cause error) error {
	cancelCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	res, err := b.log.proposeUntilKnown(cancelCtx, &plane.CancelRequest{Name: process})
	if err == nil && res.Outcome == plane.Empty && ctx.Err() == nil {
		return nil
	}

	if fault.KindOf(cause) == fault.Timeout {
		return fault.Advise(fault.New("bank request", fault.Timeout, "%s still waited", process), "dfsctl bank state")
	}
	return cause
}

func (b *bankersAlgorithmHandler) release(ctx context.Context, req BankAsk) (BankDone, error) {
	res, err := b.log.propose(ctx,
		&plane.ReleaseUnits{Name: req.Process, Give: sortedAmounts(req.Amounts), All: req.All})
	return BankDone{Schema: Schema, Process: req.Process, Outcome: "done", Granted: res.Names}, err
}

func (b *bankersAlgorithmHandler) state(ctx context.Context, _ BankAsk) (BankState, error) {
	reply, err := b.log.askFresh(ctx, plane.Ask{What: plane.AskBank})
	doc := BankState{
		Schema:       Schema,
		Resources:    []Resource{},
		Processes:    []Banker{},
		Waiting:      []BankWait{},
		Safe:         true,
		SafeSequence: []string{},
	}
	if err != nil || len(reply.Bank.Types) == 0 {
		return doc, err
	}

	model, err := reply.Bank.Model()
	if err != nil {
		return doc, err
	}

	available := model.Available()
	byResource := func(v []int64) map[string]int64 {
		m := map[string]int64{}
		for i, n := range v {
			m[reply.Bank.Types[i]] = n
		}
		return m
	}

	for i, name := range reply.Bank.Types {
		doc.Resources = append(doc.Resources, Resource{name, reply.Bank.Total[i], available[i]})
	}
	for _, p := range reply.Bank.Processes {
		doc.Processes = append(doc.Processes, Banker{p.Name, byResource(p.Claim), byResource(p.Allocated)})
	}
	for _, w := range reply.Bank.Waiting {
		doc.Waiting = append(doc.Waiting, BankWait{w.Name, byResource(w.Want)})
	}

	if order, safe := model.Safe(); safe {
		doc.SafeSequence = order
	} else {
		doc.Safe = false
	}
	return doc, nil
}
