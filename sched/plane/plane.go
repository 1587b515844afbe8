// Package plane is the replicated state of the control plane. The Raft log drives two state machines: this one, and the
// file system's (fs/meta).
//
// The state contains sessions, keys and values (the "shared memory"), message queues, semaphores, a bank of resources,
// simulated memories and tasks. Its keys in the replicated map begin with state.TagPlane. Only ops of this package
// change the state, so all clients see the changes in one order. For the bank and the simulated memories, an op loads a
// model of osmodel, calls it, and stores the result.
//
// The ops in the life of a task are Submit (submit.go), Take and Finish (attempt.go). A task is pending after Submit. A
// pending task is called ready if it waits for nothing but a peer to take it. Take starts an attempt, which is one run
// of the task on one peer, and Finish records how the attempt ended.
//
// The state machine (Part) is deterministic: the same ops make the same records, byte for byte. So it cannot read a
// clock. Instead it stores each time limit, such as the lifetime of a session, as an Alarm. An alarm has a duration,
// and a number called its stamp, which each renewal changes. Each peer measures with its own monotonic clock how long
// the stamp has been unchanged. When the duration has passed, the leader proposes a Ring op with that stamp, and the op
// ends the session. If a renewal has changed the stamp meanwhile, the Ring does nothing. After a restart or a change of
// the leader, an alarm may ring late.
//
// Wrong clocks cannot corrupt the state, because every grant and every attempt has a fencing token, and ops with an old
// token are refused. One promise does depend on clocks: that a task never runs on two peers at once. It holds if the
// clocks run at about the same speed, and the sidecar that runs the task is not frozen.
//
// A panic in an op is a bug of this package. The op then changes nothing, and every peer marks the plane as stopped.
// The plane refuses all later ops until a Resume op. The file system is not affected.
//
// Everything has a limit: see limits.go. Ops beyond a limit are refused with fault.Quota or fault.TooBig.
package plane

import (
	"errors"
	"log/slog"
	"strconv"

	"dfs/cluster/fault"
	"dfs/cluster/level"
	"dfs/cluster/state"
)

// Part is the state machine: a state.Part under state.TagPlane. Its changes are of type *Change.
type Part struct {
	Log *slog.Logger // for panics; may be nil
}

var (
	_ state.Part       = Part{}
	_ state.Recognizer = Part{}
	_ state.Leveled    = Part{}
)

// Knows implements state.Recognizer.
func (Part) Knows(body []byte) bool {
	_, err := decodeOp(body)
	return state.Known(err)
}

// leveled is an Op that was added after level.First, or has fields that were added later. level returns the lowest
// format level at which all members understand the op with these fields.
type leveled interface{ level() uint32 }

// LevelOf implements state.Leveled.
func (Part) LevelOf(body []byte) uint32 {
	op, err := decodeOp(body)
	if l, ok := op.(leveled); ok && err == nil {
		return l.level()
	}
	return level.First // also for an op that cannot be decoded, which is refused elsewhere
}

// Change tells waiting clients what an op has changed.
type Change struct {
	Topics   []string // changed topics: see the Topic functions
	Armed    []Alarm
	Disarmed []uint64 // ids of alarms that ended; none of them is in Armed
}

// Topics of changes.
const (
	TopicKeys  = "k"
	TopicBank  = "b"
	TopicPlane = "p" // the plane has stopped or resumed
)

// TopicSemaphore returns the topic of a semaphore.
func TopicSemaphore(name string) string { return "s" + name }

// TopicQueue returns the topic of a queue. It changes when there is something to receive, or the queue ends.
func TopicQueue(name string) string { return "q" + name }

// TopicCopies returns the topic of the copies of broadcasts for a session.
func TopicCopies(session uint64) string { return "c" + strconv.FormatUint(session, 10) }

// Apply implements state.Part.
func (p Part) Apply(tx state.Tx, c state.Context, body []byte) ([]byte, any, error) {
	op, err := decodeOp(body)
	if err != nil {
		return nil, nil, err
	}
	if err := permit(c.Role, op); err != nil {
		return nil, nil, err
	}
	if _, ok := op.(*Resume); !ok {
		if why, stopped, err := stoppedWhy(tx); err != nil || stopped {
			return nil, nil, errors.Join(err, stoppedError(why))
		}
	}
	m := &machine{c: c}
	var res Result
	err = state.Try(tx, func(tx state.Tx) (err error) {
		m.tx = tx
		if res, err = op.apply(m); err == nil {
			m.finish()
			err = m.err
		}
		return err
	})
	var bug *state.Panic
	if errors.As(err, &bug) {
		return p.stop(tx, op, bug)
	}
	if err != nil {
		return nil, nil, err
	}
	res.Index = c.Index
	answer := encode(&res)
	if len(answer) > answerMax {
		return nil, nil, fault.New("plane", fault.TooBig, "the answer is of more than %d bytes: ask for less at once",
			answerMax)
	}
	return answer, m.ch.orNil(), nil
}

// Event implements state.Part. It ignores the end of a daemon's session, because the sessions of this package belong to
// clients, and outlive a restart of the daemon.
func (Part) Event(state.Tx, state.Context, state.Event) (any, error) { return nil, nil }

func (c *Change) orNil() any {
	if len(c.Topics)+len(c.Armed)+len(c.Disarmed) == 0 {
		return nil
	}
	return c
}

const (
	whyMax    = 512
	answerMax = 60 << 10 // the log stores an answer as a single value
)

// stop marks the plane as stopped. It returns no error, because an error would undo the mark. The caller learns of the
// stop from Result.Stopped.
func (p Part) stop(tx state.Tx, op Op, bug *state.Panic) ([]byte, any, error) {
	why := nameOf(op) + ": " + bug.Error()
	why = why[:min(len(why), whyMax)]
	if p.Log != nil {
		p.Log.Error("the control plane's state has stopped: a bug", "why", why, "stack", string(bug.Stack))
	}
	if err := tx.Set(stoppedKey, []byte(why)); err != nil {
		return nil, nil, err
	}
	return encode(&Result{Stopped: why}), &Change{Topics: []string{TopicPlane}}, nil
}

func stoppedWhy(tx reader) (string, bool, error) {
	b, ok, err := tx.Get(stoppedKey)
	return string(b), ok, err
}

func stoppedError(why string) error {
	err := fault.New("plane", fault.Closed, "its state has stopped after a bug (%s)", why)
	return fault.Advise(err, "report the bug, install what mends it, then dfsctl plane resume")
}

// Resume lets the plane continue after a panic.
type Resume struct{}

func (*Resume) fields(*fields) {}
func (*Resume) check() error   { return nil }
func (*Resume) apply(m *machine) (Result, error) {
	m.delete(stoppedKey)
	m.topic(TopicPlane)
	return Result{}, nil
}
