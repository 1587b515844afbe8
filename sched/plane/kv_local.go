package plane

import (
	"errors"
	"sync"

	"dfs/net/fault"
	"dfs/osmodel/kv"
)

// Local is the memory of keys and values of a single peer. It is not replicated and ends with the process. Safe for
// concurrent use.
type Local struct {
	mu    sync.Mutex
	store *kv.Store
}

// NewLocal makes an empty memory.
func NewLocal() *Local { return &Local{store: kv.NewStore(kv.Options{})} }

// Do carries out a Commit. Leases and fences are fault.Unsupported.
func (l *Local) Do(o *Commit) (Result, error) {
	if err := o.check(); err != nil {
		return Result{}, err
	}
	for _, s := range append(o.Then[:len(o.Then):len(o.Then)], o.Else...) {
		if s.Lease != 0 || len(o.Fences) > 0 {
			return Result{}, fault.New("kv", fault.Unsupported, "a peer's own memory knows no leases and no fences")
		}
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	outcome, err := l.store.Commit(o.Txn)
	if err != nil {
		return Result{}, fault.New("kv", fault.Quota, "%v", err)
	}

	outcome.Events = nil
	outcome.Found = answerEntries(o.Txn, outcome)
	return Result{KV: &outcome, Revision: l.store.Revision()}, nil
}

// Answer answers AskEntry, AskList and AskSince.
func (l *Local) Answer(ask Ask) (reply Reply, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	reply.Revision = l.store.Revision()

	switch ask.What {
	case AskEntry:
		e, ok := l.store.Get(ask.Name)
		if !ok {
			return reply, fault.New("kv get", fault.NotExist, "%s", ask.Name)
		}
		reply.Entries = []kv.Entry{e}
	case AskList:
		reply.Entries, reply.More = limitList(l.store.List(ask.Name, ask.After, ask.limit()+1), ask.limit(),
			func(e kv.Entry) int {
				return len(e.Key) + len(e.Value)
			})
	case AskSince:
		reply.Events, err = l.store.Since(ask.From, ask.limit())
		if errors.Is(err, kv.ErrCompacted) {
			err = fault.New("kv watch", fault.Stale, "revision %d: the history no longer reaches back so far", ask.From)
		}
	default:
		err = fault.New("kv", fault.Unsupported, "a peer's own memory has only keys and values")
	}
	return reply, err
}

// EncodeResult encodes a result of Local. ResultOf decodes results of the log.
func EncodeResult(r Result) []byte { return encode(&r) }

// DecodeResult is the inverse of EncodeResult. Its error is of kind fault.Invalid.
func DecodeResult(b []byte) (r Result, err error) { return r, decode(b, &r) }
