// Package plane is the state of the control plane: the second state machine behind the log, beside the state machine of
// the file system.
//
// Sessions, a shared memory of keys and values, message queues, semaphores, a bank of resources, simulated memories and
// tasks live in the replicated map under a tag of their own. Only ops of this package change them. So all clients see
// one order, any peer may die, and nothing is lost. The bank and the simulated memories are models of osmodel: this
// package stores their state, calls them, and stores the result. The package is part of sched, because the packages in
// cluster do not import osmodel.
//
// The state machine (Part) is deterministic: the same ops make the same records, byte for byte. It has no clock.
// Something that ends by itself, such as a session that is not renewed or a message that is not acknowledged, has an
// alarm: a duration, and a stamp that each renewal changes. Each peer measures with its own monotonic clock how long it
// has known a stamp. The leader proposes Ring when the time is over; a Ring with an old stamp does nothing. After a
// restart or a change of leaders an alarm may be late. The state is correct whatever the clocks do: a grant has a
// token, tokens only grow, and a holder that may have slept must show its token (Fence, Signal, Settle). Only the
// promise that a task never runs twice at the same time needs clocks of about the same speed.
//
// A panic in an op is a bug of this package. Then nothing of that op is stored, and the plane is marked as stopped, on
// all peers alike. The plane refuses every later op until Resume. The rest of the log goes on.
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
	_ state.Part    = Part{}
	_ state.Knower  = Part{}
	_ state.Leveled = Part{}
)

// Knows implements state.Knower.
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
	return level.First // or it is refused: by every version, or by Knows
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

// Event implements state.Part. The sessions here are those of clients. They outlive a daemon that restarts, so the end
// of its session changes nothing.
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

// stop marks the plane as stopped. stop reports this in the answer and returns no error, because after an error the log
// would drop the mark.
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
