package plane

import (
	"cmp"
	"encoding/binary"
	"slices"

	"dfs/net/fault"
	"dfs/net/wire"
)

// Receive takes the first message that the session may have. The session holds it until it is settled, its time is
// over, or the session ends. With session 0, whoever has the receipt holds it. Result: Message, and ID is its receipt;
// or Outcome Empty.
type Receive struct {
	Name    string
	Session uint64
	Own     bool  // only copies of broadcasts
	Visible int64 // 0: the value of the queue
}

func (o *Receive) fields(f *wire.FieldCodec) {
	wire.String(f, &o.Name, NameMax)
	wire.Uints(f, &o.Session)
	wire.Bools(f, &o.Own)
	wire.Ints(f, &o.Visible)
}

func (o *Receive) check() error {
	if o.Visible != 0 {
		if err := checkTTL("queue", o.Visible); err != nil {
			return err
		}
	}
	return checkReference("queue", o.Name)
}

func (o *Receive) apply(m *stateMutator) (Result, error) {
	q, err := m.loadQueue(o.Name)
	if err != nil {
		return Result{}, err
	}

	k, msg, ok := m.nextMessage(&q, o)
	if !ok {
		return Result{Outcome: Empty}, nil
	}

	m.delete(k)
	msg.Receipt = m.nextToken()
	msg.Holder = o.Session
	msg.Tries++
	if o.Session != 0 {
		m.endListen(o.Name, o.Session)
		if err := m.addOwned(o.Session, keyInFlight, inFlightName(o.Name, msg.Receipt)); err != nil {
			return Result{}, err
		}
	}

	m.save(key(keyInFlight, o.Name, nameTerminator, msg.Receipt), &msg)
	visibility := cmp.Or(o.Visible, q.Visible)
	m.armAlarm(Alarm{ID: msg.Receipt, After: visibility, Queue: o.Name})

	q.Ready--
	q.InFlight++
	m.saveQueue(&q)
	return Result{ID: msg.Receipt, Message: &msg}, nil
}

// nextMessage returns the first message that may be received, and its key.
func (m *stateMutator) nextMessage(q *Queue, o *Receive) (k []byte, msg Message, ok bool) {
	if o.Session != 0 && slices.Contains(q.Subscribers, o.Session) {
		if keys, values := m.scanKeys(key(keyMessage, q.Name, nameTerminator, o.Session), nil, 1); len(keys) > 0 {
			return keys[0], m.decodeMessage(values[0]), true
		}
	}
	if o.Own {
		return nil, msg, false
	}

	sharedPrefix := key(keyMessage, q.Name, nameTerminator, uint64(0))
	keys, values := m.scanKeys(sharedPrefix, key(keyMessage, q.Name, nameTerminator, uint64(0), q.Low), 1)
	if len(keys) == 0 {
		return nil, msg, false
	}
	msg = m.decodeMessage(values[0])
	q.Low = msg.Number + 1
	return keys[0], msg, true
}

// decodeMessage decodes a stored message.
func (m *stateMutator) decodeMessage(b []byte) (msg Message) {
	if err := decode(b, &msg); err != nil {
		m.fail(fault.WrapKind("plane read", fault.Corrupt, err))
	}
	return msg
}

func inFlightName(queue string, receipt uint64) string {
	return string(binary.BigEndian.AppendUint64(append([]byte(queue), nameTerminator), receipt))
}

// The ways to settle a received message.
const (
	Ack    uint8 = iota // it is done
	Back                // deliver it again
	Extend              // it takes longer: its time starts again
)

// Settle settles a received message. fault.Stale: it was settled, or its time was over and it was delivered again.
type Settle struct {
	Name    string
	Receipt uint64
	How     uint8
	Visible int64 // of Extend; 0: the value of the queue
}

func (o *Settle) fields(f *wire.FieldCodec) {
	wire.String(f, &o.Name, NameMax)
	wire.Uints(f, &o.Receipt)
	wire.Byte(f, &o.How)
	wire.Ints(f, &o.Visible)
}

func (o *Settle) check() error {
	if o.How > Extend {
		return fault.New("queue", fault.Invalid, "a message is acknowledged, given back or extended")
	}
	return (&Receive{Name: o.Name, Visible: o.Visible}).check()
}

func (o *Settle) apply(m *stateMutator) (Result, error) {
	q, err := m.loadQueue(o.Name)
	if err != nil {
		return Result{}, err
	}

	var msg Message
	k := key(keyInFlight, o.Name, nameTerminator, o.Receipt)
	if !m.load(k, &msg) {
		return Result{}, fault.New("queue", fault.Stale,
			"receipt %d of %s: the message was settled, or is another's by now", o.Receipt, o.Name)
	}

	switch o.How {
	case Extend:
		visibility := cmp.Or(o.Visible, q.Visible)
		m.armAlarm(Alarm{ID: o.Receipt, After: visibility, Queue: o.Name})
	case Back:
		m.requeueMessage(o.Name, o.Receipt)
	default:
		m.delete(k)
		m.disarmAlarm(o.Receipt)
		m.removeOwned(msg.Holder, keyInFlight, inFlightName(o.Name, o.Receipt))
		q.InFlight--
		q.Bytes -= uint64(len(msg.Body))
		m.saveQueue(&q)
	}
	return Result{ID: msg.Number}, nil
}

// requeueMessage makes a received message ready again, at its old place, or makes it a dead letter.
func (m *stateMutator) requeueMessage(name string, receipt uint64) {
	var msg Message
	k := key(keyInFlight, name, nameTerminator, receipt)
	q, err := m.loadQueue(name)
	if err != nil || !m.load(k, &msg) {
		return
	}

	m.delete(k)
	m.disarmAlarm(receipt)
	m.removeOwned(msg.Holder, keyInFlight, inFlightName(name, receipt))
	q.InFlight--
	q.Bytes -= uint64(len(msg.Body))
	msg.Receipt = 0
	msg.Holder = 0

	if msg.For != 0 && !slices.Contains(q.Subscribers, msg.For) {
		m.saveQueue(&q) // its only receiver has gone
		return
	}
	if q.TriesMax > 0 && msg.Tries >= q.TriesMax && m.moveToDeadLetters(q.Dead, msg, name) {
		m.saveQueue(&q)
		return
	}
	m.storeReady(&q, msg)
	m.saveQueue(&q)
}

// moveToDeadLetters makes a message a dead letter. If that queue is missing or full, the message stays where it is.
func (m *stateMutator) moveToDeadLetters(deadLetterQueue string, msg Message, sourceQueue string) bool {
	q, err := m.loadQueue(deadLetterQueue)
	if err != nil || q.checkRoom(len(msg.Body), 1) != nil {
		return false
	}

	msg.Number = m.nextToken()
	msg.From = sourceQueue
	msg.Tries = 0
	msg.For = 0

	m.storeReady(&q, msg)
	q.Sent++
	m.saveQueue(&q)
	return true
}

// storeReady stores a message as ready.
func (m *stateMutator) storeReady(q *Queue, msg Message) {
	m.save(key(keyMessage, q.Name, nameTerminator, msg.For, msg.Number), &msg)
	q.Ready++
	q.Bytes += uint64(len(msg.Body))
	if msg.For == 0 {
		q.Low = min(q.Low, msg.Number)
	} else {
		m.notifyTopic(TopicCopies(msg.For))
	}
	m.notifyTopic(TopicQueue(q.Name))
}
