package plane

import (
	"dfs/net/fault"
	"dfs/net/wire"
)

// Keys of queues:
//
//	03 'q' name                     queue
//	03 'm' name 00 for number       ready message for one session, or for any (for 0)
//	03 'i' name 00 receipt          received message that is not settled
//	03 'd' name 00 idempotency-key  number of the message that was sent with it
//	03 'e' name 00 number           idempotency key, oldest first
const (
	keyQueue            = 'q'
	keyMessage          = 'm'
	keyInFlight         = 'i'
	keyIdempotency      = 'd'
	keyIdempotencyOrder = 'e'
)

// Queue is a named queue. It delivers at least once: a received message that is not acknowledged in time is delivered
// again, and its old receipt is worthless.
type Queue struct {
	Name        string
	MessagesMax uint64
	Visible     int64  // nanoseconds until an unsettled message comes back
	TriesMax    uint64 // deliveries before a message goes to Dead; 0: any number
	Dead        string // name of the queue for dead letters
	Ending      bool

	Ready, InFlight, Bytes uint64 // numbers of messages, and bytes of both
	Sent                   uint64 // since the queue was created
	Low                    uint64 // all ready messages for any session have at least this number
	Repeats, FirstRepeat   uint64 // number of remembered idempotency keys, and the first of them
	Subscribers            []uint64
}

func (q *Queue) fields(f *wire.FieldCodec) {
	wire.String(f, &q.Name, NameMax)
	wire.Ints(f, &q.Visible)
	wire.String(f, &q.Dead, NameMax)
	wire.Bools(f, &q.Ending)
	for _, v := range []*uint64{&q.MessagesMax, &q.TriesMax, &q.Ready, &q.InFlight, &q.Bytes, &q.Sent, &q.Low,
		&q.Repeats, &q.FirstRepeat} {
		wire.Uints(f, v)
	}
	wire.List(f, &q.Subscribers, SubscribersMax, func(v *uint64) { wire.Uints(f, v) })
}

// Message is a message of a queue.
type Message struct {
	Number  uint64 // grows
	Body    []byte
	Sent    int64 // by the clock of the sender, UTC nanoseconds
	Tries   uint64
	For     uint64 // the only session that may receive it; 0: any
	From    string // of a dead letter: its first queue
	Receipt uint64 // of a received message
	Holder  uint64 // session of the receiver; 0: none
	Key     string // idempotency key
}

func (m *Message) fields(f *wire.FieldCodec) {
	wire.Uints(f, &m.Number)
	wire.CopiedBytes(f, &m.Body, MessageMax)
	wire.Ints(f, &m.Sent)
	wire.Uints(f, &m.Tries)
	wire.Uints(f, &m.For)
	wire.String(f, &m.From, NameMax)
	wire.Uints(f, &m.Receipt)
	wire.Uints(f, &m.Holder)
	wire.String(f, &m.Key, NameMax)
}

// CreateQueue makes a queue, or changes the settings of an existing one (Outcome Repeat). Zero fields mean the default.
type CreateQueue struct {
	Name        string
	MessagesMax uint64
	Visible     int64
	TriesMax    uint64
	Dead        string
}

func (o *CreateQueue) fields(f *wire.FieldCodec) {
	wire.String(f, &o.Name, NameMax+1)
	wire.Uints(f, &o.MessagesMax)
	wire.Ints(f, &o.Visible)
	wire.Uints(f, &o.TriesMax)
	wire.String(f, &o.Dead, NameMax+1)
}

func (o *CreateQueue) check() error {
	if o.MessagesMax > MessagesMax {
		return limitError("queue", MessagesMax, "messages in one queue")
	}
	if (o.TriesMax > 0) != (o.Dead != "") {
		return fault.New("queue", fault.Invalid,
			"dead letters need both: after how many deliveries, and which queue they go to")
	}
	if o.Dead != "" {
		if err := checkName("queue", o.Dead); err != nil {
			return err
		}
		if o.Dead == o.Name {
			return fault.New("queue", fault.Invalid, "a queue's dead letters go to another queue")
		}
	}
	if o.Visible != 0 {
		if err := checkTTL("queue", o.Visible); err != nil {
			return err
		}
	}
	return checkName("queue", o.Name)
}

func (o *CreateQueue) apply(m *stateMutator) (Result, error) {
	var q Queue
	exists := m.load(key(keyQueue, o.Name), &q)
	if exists && q.Ending {
		return Result{}, fault.New("queue", fault.Conflict, "%s is being deleted", o.Name)
	}

	if c := m.counters(); !exists {
		if c.Queues >= QueuesMax {
			return Result{}, limitError("queue", QueuesMax, "queues")
		}
		c.Queues++
	}

	if o.Dead != "" {
		if _, err := m.loadQueue(o.Dead); err != nil {
			return Result{}, err
		}
	}

	q.Name = o.Name
	q.TriesMax = o.TriesMax
	q.Dead = o.Dead
	q.MessagesMax = o.MessagesMax
	if q.MessagesMax == 0 {
		q.MessagesMax = MessagesDefault
	}
	q.Visible = o.Visible
	if q.Visible == 0 {
		q.Visible = nanos(VisibleDefault)
	}

	m.saveQueue(&q)
	if exists {
		return Result{Outcome: Repeat}, nil
	}
	return Result{}, nil
}

// DeleteQueue removes a queue and its messages, some in each op (Outcome More). fault.Conflict: there are messages, and
// Force is not set.
type DeleteQueue struct {
	Name  string
	Force bool
}

func (o *DeleteQueue) fields(f *wire.FieldCodec) {
	wire.String(f, &o.Name, NameMax)
	wire.Bools(f, &o.Force)
}

func (o *DeleteQueue) check() error { return checkReference("queue", o.Name) }

func (o *DeleteQueue) apply(m *stateMutator) (Result, error) {
	q, err := m.loadQueue(o.Name)
	if err != nil {
		return Result{}, err
	}
	if q.Ready+q.InFlight > 0 && !o.Force && !q.Ending {
		return Result{}, fault.New("queue", fault.Conflict, "%s has %d messages", o.Name, q.Ready+q.InFlight)
	}

	q.Ending = true
	deletesLeft := deleteBatchMax
	for _, kind := range []byte{keyMessage, keyInFlight, keyIdempotency, keyIdempotencyOrder} {
		keys, values := m.scanKeys(key(kind, o.Name, nameTerminator), nil, deletesLeft)
		deletesLeft -= len(keys)
		for i, k := range keys {
			m.delete(k)
			if kind == keyInFlight {
				m.clearInFlight(o.Name, values[i])
			}
		}
	}

	m.notifyTopic(TopicQueue(o.Name))
	if deletesLeft == 0 {
		m.saveQueue(&q)
		return Result{Outcome: More}, nil
	}

	for _, s := range q.Subscribers {
		m.removeOwned(s, keyQueue, o.Name)
	}
	m.counters().Queues--
	m.delete(key(keyQueue, o.Name))
	return Result{}, nil
}

// clearInFlight disarms the alarm of a received message, and removes the message from the session that holds it. b is
// the encoded message.
func (m *stateMutator) clearInFlight(queue string, b []byte) {
	msg := m.decodeMessage(b)
	m.disarmAlarm(msg.Receipt)
	m.removeOwned(msg.Holder, keyInFlight, inFlightName(queue, msg.Receipt))
}

func (m *stateMutator) loadQueue(name string) (q Queue, err error) {
	if !m.load(key(keyQueue, name), &q) {
		return q, fault.New("queue", fault.NotExist, "%s", name)
	}
	return q, nil
}

func (m *stateMutator) saveQueue(q *Queue) { m.save(key(keyQueue, q.Name), q) }
