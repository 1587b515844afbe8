package plane

import (
	"slices"

	"dfs/net/fault"
	"dfs/net/wire"
	"dfs/osmodel/kv"
)

// kvEntry and kvEvent are the types of the model with an encoding.
type (
	kvEntry kv.Entry
	kvEvent kv.Event
)

func (e *kvEntry) fields(f *wire.FieldCodec) {
	wire.String(f, &e.Key, KeyMax)
	wire.CopiedBytes(f, &e.Value, ValueMax)
	wire.Uints(f, &e.Created)
	wire.Uints(f, &e.Modified)
	wire.Uints(f, &e.Version)
	wire.Uints(f, &e.Lease)
}

func (e *kvEvent) fields(f *wire.FieldCodec) {
	(*kvEntry)(&e.Entry).fields(f)
	wire.Bools(f, &e.Deleted)
}

// ownedEntry is a stored entry with the user and the peer that set it last. It counts for their quotas.
type ownedEntry struct {
	kvEntry
	User, Peer string
}

func (e *ownedEntry) fields(f *wire.FieldCodec) {
	e.kvEntry.fields(f)
	wire.String(f, &e.User, OwnerMax)
	wire.String(f, &e.Peer, OwnerMax)
}

// Fence is a condition: the grant of a semaphore with this token has not ended.
type Fence struct {
	Semaphore string
	Token     uint64
}

// Commit carries out a transaction on the shared memory. Fences are additional conditions. Result: KV and Revision.
type Commit struct {
	kv.Txn
	Fences []Fence
	User   string // the user whose quota counts the keys; "": none
	Peer   string // the peer whose quota counts them
}

func (o *Commit) fields(f *wire.FieldCodec) {
	wire.List(f, &o.If, StepsMax, func(c *kv.Condition) {
		wire.String(f, &c.Key, KeyMax+1) // one byte more, so that check can report a key that is too long
		wire.Byte(f, &c.Field)
		wire.Byte(f, &c.Is)
		wire.Uints(f, &c.Number)
		wire.CopiedBytes(f, &c.Value, ValueMax+1)
		wire.Bools(f, &c.Absent)
	})
	for _, steps := range []*[]kv.Step{&o.Then, &o.Else} {
		wire.List(f, steps, StepsMax, func(s *kv.Step) {
			wire.Byte(f, &s.Do)
			wire.String(f, &s.Key, KeyMax+1)
			wire.CopiedBytes(f, &s.Value, ValueMax+1)
			wire.Uints(f, &s.Lease)
		})
	}
	wire.List(f, &o.Fences, StepsMax, func(c *Fence) {
		wire.String(f, &c.Semaphore, NameMax)
		wire.Uints(f, &c.Token)
	})
	wire.String(f, &o.User, OwnerMax)
	wire.String(f, &o.Peer, OwnerMax)
}

func (o *Commit) check() error {
	if len(o.If) > StepsMax || len(o.Then) > StepsMax || len(o.Else) > StepsMax || len(o.Fences) > StepsMax {
		return limitError("kv", StepsMax, "conditions and steps of a transaction")
	}

	for _, c := range o.If {
		if err := checkKV(c.Key, c.Value); err != nil {
			return err
		}
		if c.Field > kv.Value || c.Is > kv.Greater {
			return fault.New("kv", fault.Invalid, "a condition of no known kind")
		}
	}

	for _, s := range slices.Concat(o.Then, o.Else) {
		if err := checkKV(s.Key, s.Value); err != nil {
			return err
		}
		if s.Do > kv.Delete {
			return fault.New("kv", fault.Invalid, "a step of no known kind")
		}
	}
	return nil
}

func checkKV(k string, v []byte) error {
	switch err := kv.Check(k, v); err {
	case kv.ErrKey:
		return fault.New("kv", fault.Invalid, "a key has 1 to %d bytes", KeyMax)
	case kv.ErrValue:
		return fault.New("kv", fault.TooBig, "a value has at most %d bytes", ValueMax)
	}
	return nil
}

func (o *Commit) apply(m *stateMutator) (Result, error) {
	counters := m.counters()
	countersBefore := *counters

	txn := o.Txn
	for _, fence := range o.Fences {
		if !m.isGrantValid(fence.Semaphore, fence.Token) {
			// this never holds
			txn = kv.Txn{If: []kv.Condition{{Key: "\x00", Field: kv.Version, Number: ^uint64(0)}}, Else: o.Else}
		}
	}

	var accountsBefore []Account
	for _, name := range accountsOf(o.User, o.Peer) {
		accountsBefore = append(accountsBefore, *m.loadAccount(name))
	}

	mem := &kvMemory{mutator: m, user: o.User, peer: o.Peer}
	outcome := kv.Run(mem, txn, counters.Revision+1)
	if mem.bindErr != nil {
		return Result{}, mem.bindErr
	}

	if err := m.checkKVQuotas(accountsBefore); err != nil {
		return Result{}, err
	}

	// A memory that is above a limit may still shrink or stay as it is.
	if counters.Keys > KeysMax && counters.Keys > countersBefore.Keys {
		return Result{}, limitError("kv", KeysMax, "keys")
	}
	if counters.KeyBytes > KeyBytes && counters.KeyBytes > countersBefore.KeyBytes {
		return Result{}, limitError("kv", KeyBytes, "bytes of keys and values")
	}

	m.recordRevision(outcome.Events)
	outcome.Events = nil
	outcome.Found = answerEntries(txn, outcome)
	return Result{KV: &outcome, Revision: counters.Revision}, nil
}

// answerEntries returns the entries for the answer. Only entries that a step asked for have their values.
func answerEntries(txn kv.Txn, outcome kv.Outcome) []*kv.Entry {
	steps := txn.Then
	if !outcome.Held {
		steps = txn.Else
	}
	for i, e := range outcome.Found {
		if e != nil && steps[i].Do != kv.Get {
			e.Value = nil
		}
	}
	return outcome.Found
}

// kvMemory is the replicated map as a Memory of the model.
type kvMemory struct {
	mutator    *stateMutator
	user, peer string // who sets keys
	bindErr    error  // why a key could not be bound to a session
}

var _ kv.Memory = (*kvMemory)(nil)

// Load implements kv.Memory.
func (x *kvMemory) Load(k string) (kv.Entry, bool) {
	e, ok := x.load(k)
	return kv.Entry(e.kvEntry), ok
}

func (x *kvMemory) load(k string) (e ownedEntry, ok bool) {
	ok = x.mutator.load(key(keyEntry, k), &e)
	return e, ok
}

// Store implements kv.Memory.
func (x *kvMemory) Store(e kv.Entry) {
	old, found := x.load(e.Key)
	if found {
		x.addUsage(old, -1)
		if old.Lease != 0 && old.Lease != e.Lease {
			x.mutator.removeOwned(old.Lease, keyEntry, e.Key)
		}
	}

	if e.Lease != 0 {
		if err := x.mutator.addOwned(e.Lease, keyEntry, e.Key); err != nil && x.bindErr == nil {
			x.bindErr = err
		}
	}

	updated := ownedEntry{kvEntry(e), x.user, x.peer}
	x.addUsage(updated, 1)
	x.mutator.save(key(keyEntry, e.Key), &updated)
}

// Remove implements kv.Memory.
func (x *kvMemory) Remove(e kv.Entry) {
	if e.Lease != 0 {
		x.mutator.removeOwned(e.Lease, keyEntry, e.Key)
	}
	old, _ := x.load(e.Key)
	x.addUsage(old, -1)
	x.mutator.delete(key(keyEntry, e.Key))
}

func (x *kvMemory) addUsage(e ownedEntry, sign int) {
	size := uint64(sign * (len(e.Key) + len(e.Value)))
	c := x.mutator.counters()
	c.Keys += uint64(sign)
	c.KeyBytes += size
	for _, name := range accountsOf(e.User, e.Peer) {
		a := x.mutator.loadAccount(name)
		a.Keys += uint64(sign)
		a.Bytes += size
	}
}

// deleteSessionKeys deletes the keys of an ended session, as one revision.
func (m *stateMutator) deleteSessionKeys(keys []string) {
	var events []kv.Event
	mem := &kvMemory{mutator: m}
	for _, k := range keys {
		if e, ok := mem.Load(k); ok {
			mem.Remove(e)
			events = append(events, kv.Deletion(e, m.counters().Revision+1))
		}
	}
	m.recordRevision(events)
}

// recordRevision adds events as the next revision, and removes the oldest ones above the limit.
func (m *stateMutator) recordRevision(events []kv.Event) {
	if len(events) == 0 {
		return
	}

	counters := m.counters()
	counters.Revision++
	for i, e := range events {
		b := encode((*kvEvent)(&e))
		m.putRaw(key(keyEvent, counters.Revision, uint64(i)), b)
		counters.Events++
		counters.EventLen += uint64(len(b))
	}

	m.notifyTopic(TopicKeys)
	for m.err == nil && (counters.Events > HistoryMax || counters.EventLen > HistoryLen) {
		m.pruneOldestRevision()
	}
}

// pruneOldestRevision removes the events of the oldest revision.
func (m *stateMutator) pruneOldestRevision() {
	counters := m.counters()
	oldest := counters.Compacted + 1
	keys, values := m.scanKeys(key(keyEvent, oldest), nil, OwnedMax)
	for i, k := range keys {
		m.delete(k)
		counters.Events--
		counters.EventLen -= uint64(len(values[i]))
	}
	counters.Compacted = oldest
}
