package plane

import (
	"bytes"
	"encoding/binary"
	"slices"

	"dfs/cluster/state"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Keys. Numbers are big-endian, so that the order of keys is the order of numbers. A name ends with a zero byte if
// something follows.
//
//	03 'z'                          the reason why the plane has stopped
//	03 'c'                          counters
//	03 's' session                  session
//	03 'o' session kind name        a thing that a session holds
//	03 't' id                       alarm
//	03 'k' key                      entry of the shared memory
//	03 'h' revision n               event of the shared memory
const (
	keyStopped  = 'z'
	keyCounters = 'c'
	keySession  = 's'
	keyOwned    = 'o'
	keyAlarm    = 't'
	keyEntry    = 'k'
	keyEvent    = 'h'
)

var (
	stoppedKey  = []byte{state.TagPlane, keyStopped}
	countersKey = []byte{state.TagPlane, keyCounters}
)

// key returns kind followed by parts, which are strings and numbers.
func key(kind byte, parts ...any) []byte {
	k := []byte{state.TagPlane, kind}
	for _, p := range parts {
		switch p := p.(type) {
		case uint64:
			k = binary.BigEndian.AppendUint64(k, p)
		case string:
			k = append(k, p...)
		case byte:
			k = append(k, p)
		}
	}
	return k
}

const nameTerminator = byte(0) // follows a name in a key

type stateReader interface {
	Get(key []byte) ([]byte, bool, error)
	Scan(prefix, from []byte, fn func(key, value []byte) bool) error
}

// stateMutator applies one op. The first error of the store is kept in err, and makes the whole op fail.
type stateMutator struct {
	tx             state.Tx
	opCtx          state.ProposalContext
	change         Change
	counterValues  stateCounters
	countersLoaded bool
	accounts       map[string]*Account // the accounts that the op has used
	runState       *runLimitState      // see runLimits
	ledger         *Ledger
	// cached by an op that ends many tasks; nil: each change loads and stores the table
	cachedProcesses *processTable
	err             error

	deferPruning bool // the op ends many tasks, and calls pruneEnded once
}

// stateCounters are the counters of the whole state.
type stateCounters struct {
	Last       uint64 // the last token, id or number
	Revision   uint64 // of the shared memory
	Compacted  uint64 // events up to this revision are removed
	Keys       uint64
	KeyBytes   uint64
	Events     uint64
	EventLen   uint64
	Sessions   uint64
	Semaphores uint64
	Queues     uint64
	Arenas     uint64
	Accounts   uint64
}

func (c *stateCounters) fields(f *wire.FieldCodec) {
	for _, v := range []*uint64{&c.Last, &c.Revision, &c.Compacted, &c.Keys, &c.KeyBytes, &c.Events, &c.EventLen,
		&c.Sessions, &c.Semaphores, &c.Queues, &c.Arenas, &c.Accounts} {
		wire.Uints(f, v)
	}
}

func (m *stateMutator) counters() *stateCounters {
	if !m.countersLoaded {
		m.load(countersKey, &m.counterValues)
		m.countersLoaded = true
	}
	return &m.counterValues
}

// saveCounters stores the counters and the accounts.
func (m *stateMutator) saveCounters() {
	m.saveAccounts()
	if m.countersLoaded {
		m.save(countersKey, &m.counterValues)
	}
}

// nextToken returns a number that is higher than all earlier tokens, and at least the log index.
func (m *stateMutator) nextToken() uint64 {
	c := m.counters()
	c.Last = max(c.Last+1, m.opCtx.Index)
	return c.Last
}

func (m *stateMutator) notifyTopic(topic string) {
	if !slices.Contains(m.change.Topics, topic) {
		m.change.Topics = append(m.change.Topics, topic)
	}
}

func (m *stateMutator) fail(err error) {
	if m.err == nil {
		m.err = err
	}
}

func (m *stateMutator) load(k []byte, record encodable) bool {
	ok, err := loadRecord(m.tx, k, record)
	if err != nil {
		m.fail(err)
	}
	return ok && err == nil
}

func loadRecord(tx stateReader, k []byte, record encodable) (bool, error) {
	b, ok, err := tx.Get(k)
	if err != nil || !ok {
		return false, err
	}
	if err := decode(b, record); err != nil {
		return false, fault.WrapKind("plane read", fault.Corrupt, err)
	}
	return true, nil
}

func (m *stateMutator) save(k []byte, record encodable) { m.putRaw(k, encode(record)) }

func (m *stateMutator) putRaw(k, v []byte) {
	if len(v) > recordBytesMax {
		m.fail(fault.New("plane", fault.TooBig, "one record of more than %d bytes", recordBytesMax))
		return
	}
	if err := m.tx.Set(k, v); err != nil {
		m.fail(err)
	}
}

const recordBytesMax = 64 << 10 // of the replicated map

func (m *stateMutator) delete(k []byte) {
	if err := m.tx.Delete(k); err != nil {
		m.fail(err)
	}
}

// scanKeys returns at most limit keys below prefix, starting at from (nil: at the first), with their values.
func (m *stateMutator) scanKeys(prefix, from []byte, limit int) (keys, values [][]byte) {
	err := m.tx.Scan(prefix, from, func(k, v []byte) bool {
		if len(keys) == limit {
			return false
		}
		keys = append(keys, bytes.Clone(k))
		values = append(values, bytes.Clone(v))
		return true
	})
	if err != nil {
		m.fail(err)
	}
	return keys, values
}

// Alarm is a time limit. It rings when its Stamp has been unchanged for the time After.
type Alarm struct {
	ID    uint64 // of a session or a task, or the receipt of a message
	Stamp uint64
	After int64  // nanoseconds
	Queue string // of a message
}

func (a *Alarm) fields(f *wire.FieldCodec) {
	wire.Uints(f, &a.ID)
	wire.Uints(f, &a.Stamp)
	wire.Ints(f, &a.After)
	wire.String(f, &a.Queue, NameMax)
}

func (m *stateMutator) armAlarm(a Alarm) {
	a.Stamp = m.nextToken()
	m.save(key(keyAlarm, a.ID), &a)
	m.change.Disarmed = slices.DeleteFunc(m.change.Disarmed, func(id uint64) bool { return id == a.ID })
	m.change.Armed = append(m.change.Armed, a)
}

func (m *stateMutator) disarmAlarm(id uint64) {
	m.delete(key(keyAlarm, id))
	m.change.Armed = slices.DeleteFunc(m.change.Armed, func(a Alarm) bool { return a.ID == id })
	m.change.Disarmed = append(m.change.Disarmed, id)
}

// Ring says that the time of an alarm is over. It does nothing if the stamp has changed.
type Ring struct{ ID, Stamp uint64 }

func (o *Ring) fields(f *wire.FieldCodec) {
	wire.Uints(f, &o.ID)
	wire.Uints(f, &o.Stamp)
}
func (*Ring) check() error { return nil }

func (o *Ring) apply(m *stateMutator) (Result, error) {
	var a Alarm
	if !m.load(key(keyAlarm, o.ID), &a) || a.Stamp != o.Stamp {
		return Result{}, nil
	}

	// Sessions and tasks draw their ids from one counter, so at most one of the two calls finds something.
	if a.Queue != "" {
		m.requeueMessage(a.Queue, a.ID)
	} else {
		m.expireSession(a)
		m.onTaskAlarm(a.ID)
	}
	return Result{ID: a.ID}, nil
}

// hasLevel reports whether the cluster has reached a format level.
func (m *stateMutator) hasLevel(format uint32) bool {
	current, _ := state.NewView(m.tx).Level() // an error of the store stops the replica anyway
	return current >= format
}
