package control

import (
	"context"
	"time"

	"dfs/net/fault"
	"dfs/osmodel/kv"
	"dfs/sched/plane"
)

// KVTxn is a transaction: Then if all conditions of If hold, otherwise Else. TTL binds the keys that it sets to a new
// lease that is not renewed, Hold to the lease of a process, Lease to an existing one.
type KVTxn struct {
	Owner   string        `json:"owner,omitempty"` // the user whose quota counts the keys
	Peer    *string       `json:"peer,omitempty"`
	If      []KVIf        `json:"if,omitempty"`
	Then    []KVStep      `json:"then,omitempty"`
	Else    []KVStep      `json:"else,omitempty"`
	Fences  []KVFence     `json:"fences,omitempty"`
	TTL     time.Duration `json:"ttl_ns,omitempty"`
	Hold    *Hold         `json:"hold,omitempty"`
	Lease   uint64        `json:"lease,omitempty"`
	Timeout time.Duration `json:"timeout_ns,omitempty"`
}

// KVIf is a condition. Field is value, version, created or modified; Is is one of = != < >.
type KVIf struct {
	Key    string `json:"key"`
	Field  string `json:"field,omitempty"`
	Is     string `json:"is,omitempty"`
	Number uint64 `json:"number,omitempty"`
	Value  []byte `json:"bytes,omitempty"`
	Absent bool   `json:"absent,omitempty"`
}

// KVStep is get, set or delete.
type KVStep struct {
	Do    string `json:"do"`
	Key   string `json:"key"`
	Value []byte `json:"bytes,omitempty"`
}

// KVFence is the condition that a grant of a semaphore still holds.
type KVFence struct {
	Semaphore string `json:"semaphore"`
	Token     uint64 `json:"token"`
}

// Committed is the result of a transaction. Found has one item for each step: the entry that get found, or the entry
// that set and delete replaced (without its value); null if there was none.
type Committed struct {
	Schema    int      `json:"schema"`
	Succeeded bool     `json:"succeeded"`
	Revision  uint64   `json:"revision"`
	Lease     uint64   `json:"lease,omitempty"`
	Found     []*Entry `json:"found"`
}

func (k *kvHandler) txn(ctx context.Context, req KVTxn) (doc Committed, err error) {
	op, err := req.toOp()
	if err != nil {
		return doc, err
	}

	opCtx, cancel := withTimeoutOrDefault(ctx, req.Timeout)
	defer cancel()
	doc.Schema = Schema
	if req.Peer != nil {
		if req.TTL > 0 || req.Hold != nil {
			return doc, fault.New("kv", fault.Unsupported, "the memory of a single peer has no leases")
		}
		res, err := k.log.ProposeAt(opCtx, *req.Peer, op)
		return doc.withResult(res), err
	}

	if err := k.matchStoredText(opCtx, op.If); err != nil {
		return doc, err
	}

	doc.Lease, err = k.leaseFor(opCtx, req)
	if err != nil {
		return doc, err
	}
	for _, steps := range [][]kv.Step{op.Then, op.Else} {
		for i := range steps {
			if steps[i].Do == kv.Set {
				steps[i].Lease = doc.Lease
			}
		}
	}

	res, err := k.log.Propose(opCtx, op)
	if doc.Lease != 0 && req.TTL > 0 && !outcomeUnknown(err) && (err != nil || !res.KV.Held) {
		k.log.cleanUp(&plane.Close{Session: doc.Lease}) // no key is bound to it
		doc.Lease = 0
	}
	return doc.withResult(res), err
}

// leaseFor returns the lease to which a transaction binds its new values; 0: none.
func (k *kvHandler) leaseFor(ctx context.Context, req KVTxn) (uint64, error) {
	if req.TTL <= 0 && req.Hold == nil {
		return req.Lease, nil
	}
	hold := Hold{TTL: req.TTL}
	if req.Hold != nil {
		hold = *req.Hold
	}
	id, _, err := k.sessions.sessionFor(ctx, hold)
	return id, err
}

// withResult returns c with the result of the op filled in.
func (c Committed) withResult(res plane.Result) Committed {
	c.Revision = res.Revision
	c.Found = []*Entry{}
	if res.KV == nil {
		return c
	}
	c.Succeeded = res.KV.Held
	for _, e := range res.KV.Found {
		if e == nil {
			c.Found = append(c.Found, nil)
			continue
		}
		entry := entryOf(*e)
		c.Found = append(c.Found, &entry)
	}
	return c
}

var (
	fieldNames = map[string]kv.Field{
		"":         kv.Value,
		"value":    kv.Value,
		"version":  kv.Version,
		"created":  kv.Created,
		"modified": kv.Modified,
	}
	relationNames = map[string]kv.Relation{"": kv.Equal, "=": kv.Equal, "!=": kv.Unequal, "<": kv.Less, ">": kv.Greater}
	actionNames   = map[string]kv.Action{"get": kv.Get, "set": kv.Set, "delete": kv.Delete}
)

// toOp translates the names of a transaction.
func (q KVTxn) toOp() (op *plane.Commit, err error) {
	op = &plane.Commit{User: q.Owner}
	for _, c := range q.If {
		field, fieldKnown := fieldNames[c.Field]
		relation, relationKnown := relationNames[c.Is]
		if !fieldKnown || !relationKnown {
			return nil, fault.New("kv", fault.Invalid,
				"a condition on %q that is %q: value, version, created or modified; = != < >", c.Field, c.Is)
		}
		op.If = append(op.If, kv.Condition{
			Key:    c.Key,
			Field:  field,
			Is:     relation,
			Number: c.Number,
			Value:  c.Value,
			Absent: c.Absent,
		})
	}

	op.Then, err = stepsOf(q.Then)
	if err != nil {
		return nil, err
	}
	op.Else, err = stepsOf(q.Else)
	if err != nil {
		return nil, err
	}

	for _, f := range q.Fences {
		op.Fences = append(op.Fences, plane.Fence{Semaphore: f.Semaphore, Token: f.Token})
	}
	return op, nil
}

func stepsOf(requested []KVStep) (steps []kv.Step, err error) {
	for _, step := range requested {
		action, known := actionNames[step.Do]
		if !known {
			return nil, fault.New("kv", fault.Invalid, "%q is not one of get, set, delete", step.Do)
		}
		steps = append(steps, kv.Step{Do: action, Key: step.Key, Value: step.Value})
	}
	return steps, nil
}
