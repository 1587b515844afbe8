package control

import (
	"cmp"
	"context"

	"dfs/net/fault"
	"dfs/sched/plane"
)

// bankersAlgorithmJSONAPI requests resources of the bank, and checks for deadlocks.
type bankersAlgorithmJSONAPI struct {
	log       stateClient
	bank      *bankersAlgorithmHandler
	deadlocks *deadlockHandler
}

func (b bankersAlgorithmJSONAPI) handlers() map[string]jsonRequestHandlerFunc {
	return map[string]jsonRequestHandlerFunc{
		"REQUEST_RESOURCE": b.request,
		"RELEASE_RESOURCE": b.release,
		"SET_RESOURCE":     b.set,
		"LIST_RESOURCES":   b.list,
		"DEADLOCK_CHECK":   b.check,
	}
}

// request requests units of a resource. An unknown process is registered first, with max or the requested amount as its
// claim. If it is the connection, the claim ends with that.
func (b bankersAlgorithmJSONAPI) request(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
	process := f.caller()
	resource := f.text("resource")
	amount := int64(f.unsigned("amount", 1))
	req := BankAsk{
		Process: process,
		Amounts: map[string]int64{resource: amount},
		Try:     !f.boolean("wait", false),
		Timeout: f.seconds("timeout"),
	}
	claim := BankAsk{Process: process, Amounts: claimOf(f, resource, amount)}
	if f.err != nil {
		return nil, f.err
	}

	if !req.Try {
		defer f.showWaiting(ctx, process)()
	}

	doc, err := b.bank.request(ctx, req)
	if fault.KindOf(err) == fault.NotExist {
		if f.values["process"] == nil {
			id, err := f.conn.session(ctx, process)
			if err != nil {
				return nil, err
			}
			claim.Hold = &Hold{session: id}
		}
		if _, err = b.bank.register(ctx, claim); err == nil {
			doc, err = b.bank.request(ctx, req)
		}
	}

	answer := map[string]any{
		"type":     "REQUEST_RESOURCE",
		"process":  process,
		"resource": resource,
		"granted":  err == nil,
		"outcome":  doc.Outcome,
	}
	if fault.KindOf(err) == fault.Refused {
		answer["outcome"] = "denied"
		answer["reason"] = fault.Text(err)
		err = nil
	}
	return answer, err
}

// claimOf returns the claim in the field max: a number for the requested resource, or an object with one for each.
func claimOf(f *jsonRequestFieldReader, resource string, amount int64) map[string]int64 {
	perResource, ok := f.values["max"].(map[string]any)
	if !ok {
		return map[string]int64{resource: int64(f.unsigned("max", uint64(amount)))}
	}
	claim := map[string]int64{resource: amount}
	for name, n := range perResource {
		one := jsonRequestFieldReader{values: map[string]any{"max." + name: n}}
		claim[name] = int64(one.unsigned("max."+name, 0))
		f.err = cmp.Or(f.err, one.err)
	}
	return claim
}

func (b bankersAlgorithmJSONAPI) release(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
	req := BankAsk{Process: f.caller()}
	if resource := field[string](f, "resource", false); resource != "" {
		req.Amounts = map[string]int64{resource: int64(f.unsigned("amount", 1))}
	} else {
		req.All = true
	}
	if f.err != nil {
		return nil, f.err
	}
	doc, err := b.bank.release(ctx, req)
	return map[string]any{"type": "RELEASE_RESOURCE", "process": doc.Process}, err
}

func (b bankersAlgorithmJSONAPI) set(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
	op := &plane.SetResource{Name: f.text("resource"), Total: int64(f.unsigned("total", 1))}
	if f.err != nil {
		return nil, f.err
	}
	_, err := b.log.propose(ctx, op)
	return map[string]any{"type": "SET_RESOURCE", "resource": op.Name, "total": op.Total}, err
}

func (b bankersAlgorithmJSONAPI) list(ctx context.Context, _ *jsonRequestFieldReader) (map[string]any, error) {
	doc, err := b.bank.state(ctx, BankAsk{})
	return map[string]any{
		"type":          "LIST_RESOURCES",
		"resources":     doc.Resources,
		"processes":     doc.Processes,
		"waiting":       doc.Waiting,
		"safe":          doc.Safe,
		"safe_sequence": doc.SafeSequence,
	}, err
}

func (b bankersAlgorithmJSONAPI) check(ctx context.Context, _ *jsonRequestFieldReader) (map[string]any, error) {
	doc, err := b.deadlocks.check(ctx, struct{}{})
	return map[string]any{
		"type":      "DEADLOCK_CHECK",
		"deadlock":  len(doc.Deadlocked) > 0,
		"processes": doc.Deadlocked,
		"cycles":    doc.Cycles,
	}, err
}
