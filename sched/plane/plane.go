// Package plane is the replicated state of the control plane. The Raft log drives two state machines: this one, and the
// file system's (fs/meta).
//
// The state contains sessions, keys and values (the "shared memory"), message queues, semaphores, a bank of resources,
// simulated memories and tasks. Both state machines keep their records in one key-value store, and the records of this
// package have keys that begin with the byte state.TagPlane. Only ops of this package change these records, so all
// clients see the changes in one order. The bank and the simulated memories are textbook models from the folder
// osmodel: an op loads the model from its record, calls it, and stores it again.
//
// The ops in the life of a task are Submit (submit.go), Take and Finish (attempt.go). A task is pending after Submit. A
// pending task is called ready if it waits for nothing but a peer to take it. Take starts an attempt, which is one run
// of the task on one peer, and Finish records how the attempt ended.
//
// The state machine (Part) is deterministic: the same ops make the same records, byte for byte. So it cannot read a
// clock. Instead it stores each time limit as an Alarm, and the leader reports the expiry with a Ring op. Take the
// lifetime of a session as an example. Its alarm has a duration, and a number called the stamp. Each renewal of the
// session changes the stamp. Each peer measures with its own monotonic clock how long the stamp has been unchanged.
// When the duration has passed, the leader proposes a Ring op with that stamp, and the op ends the session. If a
// renewal has changed the stamp meanwhile, the op does nothing. After a restart or a change of the leader, the Ring op
// may come late.
//
// Wrong clocks cannot corrupt the state, because every grant and every attempt has a fencing token, and ops with an old
// token are refused. One promise does depend on clocks: that a task never runs on two peers at once. It holds if the
// clocks run at about the same speed, and the sidecar that runs the task is not frozen.
//
// A panic in an op is a bug of this package. The op's changes are then undone, and every peer records that the control
// plane has stopped. All later ops of this package are refused, until an admin sends a Resume op (dfsctl plane resume).
// The file system is not affected.
//
// Everything has a limit: see limits.go. Ops beyond a limit are refused with fault.Quota or fault.TooBig.
package plane

import (
	"errors"
	"log/slog"
	"strconv"

	"dfs/cluster/state"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Part is the control plane's state machine. Package cluster/state calls it for every op with the tag state.TagPlane.
// Part describes the effects of each op in a *Change, which cluster/state passes on to its subscribers.
type Part struct {
	Log *slog.Logger // for panics; may be nil
}

var (
	_ state.SubStateMachine     = Part{}
	_ state.UnknownOpDetector   = Part{}
	_ state.OpMinFormatReporter = Part{}
)

// Knows implements state.UnknownOpDetector.
func (Part) Knows(body []byte) bool {
	_, err := decodeOp(body)
	return state.IsKnown(err)
}

// leveledOp is an op that was added after level.Floor, or has a field that was. The method returns the format level
// that the cluster must have reached before the op may be used, or 0 if it uses nothing so new.
type leveledOp interface{ level() uint32 }

// LevelOf implements state.OpMinFormatReporter.
func (Part) LevelOf(body []byte) uint32 {
	op, _ := decodeOp(body) // an op that fails its check has a level too
	if l, ok := op.(leveledOp); ok {
		return l.level()
	}
	return 0 // an op that cannot be decoded gets here too; Apply refuses it
}

// Change describes what an op has changed. The daemon uses it to wake waiting clients, and to start and stop its timers
// for alarms.
type Change struct {
	Topics   []string // the parts of the state that have changed, such as TopicTask(id)
	Armed    []Alarm  // alarms that were set or renewed
	Disarmed []uint64 // ids of alarms that were removed; an alarm is never in both lists
}

// A topic names a part of the state. A client that waits for a change of that part subscribes to the topic.
const (
	TopicKeys  = "k"
	TopicBank  = "b"
	TopicPlane = "p" // the control plane has stopped after a panic, or has resumed
)

// TopicSemaphore returns the topic of a semaphore.
func TopicSemaphore(name string) string { return "s" + name }

// TopicQueue returns the topic of a queue. An op reports this topic when a message can be received from the queue, or
// when the queue ends.
func TopicQueue(name string) string { return "q" + name }

// TopicCopies returns the topic for broadcast messages to a session. Each receiving session gets its own copy of a
// broadcast.
func TopicCopies(session uint64) string { return "c" + strconv.FormatUint(session, 10) }

// Apply implements state.SubStateMachine.
func (p Part) Apply(tx state.Tx, opCtx state.ProposalContext, body []byte) ([]byte, any, error) {
	op, err := decodeOp(body)
	if err != nil {
		return nil, nil, err
	}
	if err := checkPermission(opCtx.Role, op); err != nil {
		return nil, nil, err
	}

	if _, ok := op.(*Resume); !ok {
		if reason, stopped, err := stopReason(tx); err != nil || stopped {
			return nil, nil, errors.Join(err, stoppedError(reason))
		}
	}

	m := &stateMutator{opCtx: opCtx}
	var res Result
	err = state.Try(tx, func(tx state.Tx) (err error) {
		m.tx = tx
		if res, err = op.apply(m); err == nil {
			m.saveCounters()
			err = m.err
		}
		return err
	})

	if panicErr, ok := errors.AsType[*state.PanicError](err); ok {
		return p.recordPanic(tx, op, panicErr)
	}
	if err != nil {
		return nil, nil, err
	}

	res.Index = opCtx.Index
	answer := encode(&res)
	if len(answer) > resultBytesMax {
		return nil, nil, fault.New("plane", fault.TooBig, "the answer is of more than %d bytes: ask for less at once",
			resultBytesMax)
	}
	return answer, m.change.orNil(), nil
}

// Event implements state.SubStateMachine. It is called when a daemon's session ends, and does nothing. This package has
// sessions of its own, which belong to sidecars and clients, and which outlive a restart of the daemon.
func (Part) Event(state.Tx, state.ProposalContext, state.MembershipEvent) (any, error) {
	return nil, nil
}

func (c *Change) orNil() any {
	if len(c.Topics)+len(c.Armed)+len(c.Disarmed) == 0 {
		return nil
	}
	return c
}

const (
	stopReasonMax  = 512
	resultBytesMax = 60 << 10 // the log stores an answer as a single value
)

// recordPanic records in the state that the control plane has stopped, because op has panicked. It must return a nil
// error to keep that record: the changes of an op that returns an error are undone. So the proposer of op learns of the
// stop from the field Result.Stopped.
func (p Part) recordPanic(tx state.Tx, op Op, panicErr *state.PanicError) ([]byte, any, error) {
	reason := opName(op) + ": " + panicErr.Error()
	reason = reason[:min(len(reason), stopReasonMax)]
	if p.Log != nil {
		p.Log.Error("the control plane's state has stopped: a bug", "why", reason, "stack", string(panicErr.Stack))
	}
	if err := tx.Set(stoppedKey, []byte(reason)); err != nil {
		return nil, nil, err
	}
	return encode(&Result{Stopped: reason}), &Change{Topics: []string{TopicPlane}}, nil
}

func stopReason(tx stateReader) (string, bool, error) {
	b, ok, err := tx.Get(stoppedKey)
	return string(b), ok, err
}

func stoppedError(reason string) error {
	err := fault.New("plane", fault.Closed, "its state has stopped after a bug (%s)", reason)
	return fault.Advise(err, "report the bug, install what mends it, then dfsctl plane resume")
}

// Resume makes the control plane accept ops again after a panic has stopped it.
type Resume struct{}

func (*Resume) fields(*wire.FieldCodec) {}
func (*Resume) check() error            { return nil }
func (*Resume) apply(m *stateMutator) (Result, error) {
	m.delete(stoppedKey)
	m.notifyTopic(TopicPlane)
	return Result{}, nil
}
