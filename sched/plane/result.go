package plane

import (
	"dfs/net/wire"
	"dfs/osmodel/kv"
)

// Outcome is the result of a request that might not be granted at once.
type Outcome uint8

// The outcomes.
const (
	Done   Outcome = iota // or granted
	Waits                 // it has a place in the queue
	Empty                 // there is nothing to receive
	Denied                // it would make the state unsafe; nothing has changed
	Repeat                // it was done before, and was not done again
	More                  // a part is done: repeat the op
)

// Result is the answer to an op. The comment of each op says which fields it sets.
type Result struct {
	Index    uint64 // of the op in the log
	Stopped  string // the reason why the plane has stopped
	ID       uint64 // session, message, token of a grant, receipt
	Outcome  Outcome
	Revision uint64      // of the shared memory
	KV       *kv.Outcome // of Commit; without its events
	Message  *Message    // of Receive
	Gone     []uint64    // of Renew: sessions that have ended
	Count    int64       // number of copies or units, an address, or a TTL
	Names    []string    // names of processes, such as a safe sequence
	Tokens   []uint64    // of Take: one for each task, 0 if it was not taken
}

func (r *Result) fields(f *wire.FieldCodec) {
	wire.Uints(f, &r.Index)
	wire.String(f, &r.Stopped, stopReasonMax)
	wire.Uints(f, &r.ID)
	wire.Byte(f, &r.Outcome)
	wire.Uints(f, &r.Revision)
	optionalField(f, &r.KV, func(o *kv.Outcome) {
		wire.Bools(f, &o.Held)
		wire.List(f, &o.Found, StepsMax,
			func(e **kv.Entry) { optionalField(f, e, func(e *kv.Entry) { (*kvEntry)(e).fields(f) }) })
	})
	optionalField(f, &r.Message, func(m *Message) { m.fields(f) })
	wire.List(f, &r.Gone, idsPerOpMax, func(v *uint64) { wire.Uints(f, v) })
	wire.Ints(f, &r.Count)
	wire.List(f, &r.Names, HoldersMax, func(s *string) { wire.String(f, s, NameMax) })
	wire.List(f, &r.Tokens, idsPerOpMax, func(v *uint64) { wire.Uints(f, v) })
}
