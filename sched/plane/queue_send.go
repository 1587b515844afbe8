package plane

import (
	"encoding/binary"
	"slices"

	"dfs/net/fault"
	"dfs/net/wire"
)

// Send puts a message into a queue. If one of the newest messages has the same Key, it sends nothing: Outcome Repeat.
// Result: ID is the number of the message. fault.Quota: the queue is full.
type Send struct {
	Name string
	Body []byte
	Key  string
}

func (o *Send) fields(f *wire.FieldCodec) {
	wire.String(f, &o.Name, NameMax)
	wire.CopiedBytes(f, &o.Body, MessageMax+1)
	wire.String(f, &o.Key, NameMax+1)
}

func (o *Send) check() error {
	if len(o.Body) > MessageMax {
		return fault.New("queue", fault.TooBig, "a message has at most %d bytes", MessageMax)
	}
	if o.Key != "" {
		if err := checkName("queue", o.Key); err != nil {
			return err
		}
	}
	return checkReference("queue", o.Name)
}

func (o *Send) apply(m *stateMutator) (Result, error) {
	q, err := m.loadQueue(o.Name)
	if err != nil {
		return Result{}, err
	}

	var original Message // only its number is needed
	if o.Key != "" && m.load(key(keyIdempotency, o.Name, nameTerminator, o.Key), &original) {
		return Result{ID: original.Number, Outcome: Repeat}, nil
	}
	if err := q.checkRoom(len(o.Body), 1); err != nil {
		return Result{}, err
	}

	msg := Message{Number: m.nextToken(), Body: o.Body, Sent: m.opCtx.Time, Key: o.Key}
	m.storeReady(&q, msg)
	q.Sent++
	if o.Key != "" {
		m.saveIdempotencyKey(&q, o.Key, msg.Number)
	}
	m.saveQueue(&q)
	return Result{ID: msg.Number}, nil
}

// checkRoom returns an error if count messages of the given size do not fit.
func (q *Queue) checkRoom(bytes, count int) error {
	if q.Ending {
		return fault.New("queue", fault.Conflict, "%s is being deleted", q.Name)
	}
	if q.Ready+q.InFlight+uint64(count) > q.MessagesMax {
		return fault.New("queue", fault.Quota, "%s is full: %d messages", q.Name, q.MessagesMax)
	}
	if q.Bytes+uint64(bytes*count) > QueueBytes {
		return fault.New("queue", fault.Quota, "%s is full: %d bytes", q.Name, q.Bytes)
	}
	return nil
}

// saveIdempotencyKey stores an idempotency key, and removes the oldest one above the limit.
func (m *stateMutator) saveIdempotencyKey(q *Queue, k string, number uint64) {
	m.save(key(keyIdempotency, q.Name, nameTerminator, k), &Message{Number: number})
	m.putRaw(key(keyIdempotencyOrder, q.Name, nameTerminator, number), []byte(k))
	q.Repeats++
	if q.Repeats == 1 {
		q.FirstRepeat = number
	}
	if q.Repeats <= RepeatsKept {
		return
	}

	keys, values := m.scanKeys(key(keyIdempotencyOrder, q.Name, nameTerminator),
		key(keyIdempotencyOrder, q.Name, nameTerminator, q.FirstRepeat), 2)
	if len(keys) < 2 {
		return
	}
	m.delete(keys[0])
	m.delete(key(keyIdempotency, q.Name, nameTerminator, string(values[0])))
	q.Repeats--
	q.FirstRepeat = binary.BigEndian.Uint64(keys[1][len(keys[1])-8:])
}

// Broadcast sends a copy to each session that subscribes to the queue now. Result: Count is the number of copies.
type Broadcast struct {
	Name string
	Body []byte
}

func (o *Broadcast) fields(f *wire.FieldCodec) {
	wire.String(f, &o.Name, NameMax)
	wire.CopiedBytes(f, &o.Body, MessageMax+1)
}

func (o *Broadcast) check() error { return (&Send{Name: o.Name, Body: o.Body}).check() }

func (o *Broadcast) apply(m *stateMutator) (Result, error) {
	q, err := m.loadQueue(o.Name)
	if err != nil {
		return Result{}, err
	}
	if err := q.checkRoom(len(o.Body), len(q.Subscribers)); err != nil {
		return Result{}, err
	}
	for _, s := range q.Subscribers {
		m.storeReady(&q, Message{Number: m.nextToken(), Body: o.Body, Sent: m.opCtx.Time, For: s})
		q.Sent++
	}
	m.saveQueue(&q)
	return Result{Count: int64(len(q.Subscribers))}, nil
}

// Subscribe lets a session receive copies of later broadcasts.
type Subscribe struct {
	Name    string
	Session uint64
}

func (o *Subscribe) fields(f *wire.FieldCodec) {
	wire.String(f, &o.Name, NameMax)
	wire.Uints(f, &o.Session)
}

func (o *Subscribe) check() error { return checkReference("queue", o.Name) }

func (o *Subscribe) apply(m *stateMutator) (Result, error) {
	q, err := m.loadQueue(o.Name)
	if err != nil || slices.Contains(q.Subscribers, o.Session) {
		return Result{}, err
	}
	if len(q.Subscribers) >= SubscribersMax {
		return Result{}, limitError("queue", SubscribersMax, "subscribers of one queue")
	}
	if err := m.addOwned(o.Session, keyQueue, o.Name); err != nil {
		return Result{}, err
	}
	q.Subscribers = append(q.Subscribers, o.Session)
	m.saveQueue(&q)
	return Result{}, nil
}

// unsubscribe ends the subscription of a session, and removes the copies that only it could receive.
func (m *stateMutator) unsubscribe(name string, session uint64) {
	q, err := m.loadQueue(name)
	if err != nil {
		return
	}
	q.Subscribers = slices.DeleteFunc(q.Subscribers, func(s uint64) bool { return s == session })
	keys, values := m.scanKeys(key(keyMessage, name, nameTerminator, session), nil, deleteBatchMax)
	for i, k := range keys {
		m.delete(k)
		q.Ready--
		q.Bytes -= uint64(len(m.decodeMessage(values[i]).Body))
	}
	m.saveQueue(&q)
}
