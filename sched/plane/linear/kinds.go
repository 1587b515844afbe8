package linear

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"

	"dfs/net/fault"
	"dfs/osmodel/kv"
	"dfs/sched/plane"
)

// keyCall is a call on a key: get, or set and cas with newValue. keyAnswer is its answer.
type keyCall struct{ action, key, oldValue, newValue string }
type keyAnswer struct {
	value        string // "-" if there is none
	casSucceeded bool
	outcomeKnown bool
}

// Memory has registers with read, set, and compare and set. No value is written twice, so that old ones are
// recognizable.
var Memory = Workload{
	Name:         "memory",
	clientCount:  6,
	runOperation: (*historyRun).useMemory,
	model: porcupine.Model{
		Partition: func(history []porcupine.Operation) (partitions [][]porcupine.Operation) {
			byKey := map[string][]porcupine.Operation{}
			for _, op := range history {
				k := op.Input.(keyCall).key
				byKey[k] = append(byKey[k], op)
			}
			for _, ops := range byKey {
				partitions = append(partitions, ops)
			}
			return partitions
		},
		Init: func() any { return "-" },
		Step: func(state, in, out any) (bool, any) {
			s := state.(string)
			op := in.(keyCall)
			got := out.(keyAnswer)
			switch {
			case op.action == "get":
				return got.value == s, s
			case op.action == "set":
				return true, op.newValue
			case s != op.oldValue:
				return !got.outcomeKnown || !got.casSucceeded, s
			}
			return !got.outcomeKnown || got.casSucceeded, op.newValue
		},
	},
}

func (r *historyRun) useMemory(c *testClient) {
	op := keyCall{
		action:   []string{"get", "get", "set", "cas"}[c.rng.IntN(4)],
		key:      fmt.Sprint(r.name, c.rng.IntN(3)),
		oldValue: c.lastRead,
		newValue: r.uniqueText(),
	}

	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	callTime := time.Now()

	if op.action == "get" {
		got := keyAnswer{value: "-"}
		reply, _, err := c.peer.Ask(ctx, plane.Ask{What: plane.AskEntry, Name: op.key}, true)
		if err == nil {
			got.value = string(reply.Entries[0].Value)
			c.lastRead = got.value
		}
		if err == nil || errors.Is(err, fault.NotExist) {
			r.addAnswered(c.id, op, callTime, got)
		}
		return // a failed call tells nothing
	}

	txn := kv.Txn{Then: []kv.Step{{Do: kv.Set, Key: op.key, Value: []byte(op.newValue)}}}
	if op.action == "cas" {
		txn.If = []kv.Condition{{Key: op.key, Field: kv.Value, Value: []byte(op.oldValue)}}
	}

	res, err := c.peer.Propose(ctx, &plane.Commit{Txn: txn})
	if err != nil {
		r.addUnknown(c, op, callTime, keyAnswer{})
		return
	}
	r.addAnswered(c.id, op, callTime, keyAnswer{casSucceeded: res.KV.Held, outcomeKnown: true})
}

const permits = 2

// Semaphores is one semaphore. Its state is the number of free permits. An operation is true for a wait that does not
// block, and false for a signal.
var Semaphores = Workload{
	Name:         "semaphores",
	clientCount:  6,
	runOperation: (*historyRun).useSemaphore,
	setup:        func(name string) plane.Op { return &plane.CreateSemaphore{Name: name, Permits: permits} },
	model: porcupine.Model{
		Init: func() any { return permits },
		Step: func(state, in, out any) (bool, any) {
			free := state.(int)
			granted := out.(bool)
			switch {
			case !in.(bool):
				return free < permits, free + 1
			case granted:
				return free > 0, free - 1
			}
			return free == 0, free
		},
	},
}

func (r *historyRun) useSemaphore(c *testClient) {
	session, err := r.proposeUntilKnown(&plane.Open{TTL: int64(time.Hour)})
	if err != nil {
		r.t.Error(err)
		return
	}
	defer r.proposeUntilKnown(&plane.Close{Session: session.ID})

	r.mu.Lock()
	previousToken := r.newestToken // the newest token that was granted before this call
	r.mu.Unlock()

	callTime := time.Now()
	op := &plane.Wait{Name: r.name, Session: session.ID, Ask: c.rng.Uint64(), Permits: 1, Try: true}
	ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
	res, err := c.peer.Propose(ctx, op)
	cancel()
	if isOutcomeUnknown(err) {
		res, err = r.proposeUntilKnown(&plane.CancelWait{Name: r.name, Session: session.ID, Ask: op.Ask})
		if err == nil && res.Outcome == plane.Waits {
			return // it was not granted, and never will be
		}
	}

	r.addAnswered(c.id, true, callTime, err == nil)
	if err != nil {
		if !errors.Is(err, fault.Refused) {
			r.t.Error(err)
		}
		return
	}

	r.checkToken(res.ID, previousToken)
	time.Sleep(time.Duration(c.rng.IntN(300)) * time.Millisecond)
	callTime = time.Now()
	if _, err := r.proposeUntilKnown(&plane.Signal{Name: r.name, Token: res.ID}); err != nil &&
		!errors.Is(err, fault.Stale) {
		r.t.Error(err) // a first try may have given it back
	}
	r.addAnswered(c.id, false, callTime, true)
}

func (r *historyRun) checkToken(token, previousToken uint64) {
	if token <= previousToken {
		r.t.Errorf("token %d after %d", token, previousToken)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.newestToken = max(r.newestToken, token)
}

// Queues is one queue. An operation sends a text, or receives one (""); the answer "-" means that there was none.
var Queues = Workload{
	Name:         "queues",
	clientCount:  4,
	runOperation: (*historyRun).useQueue,
	afterRun:     (*historyRun).resolveUnknownReceives,
	setup:        func(name string) plane.Op { return &plane.CreateQueue{Name: name, Visible: int64(time.Hour)} },
	model: porcupine.Model{
		Init: func() any { return "" },
		Step: func(state, in, out any) (bool, any) {
			s := state.(string)
			got := out.(string)
			if in.(string) != "" {
				return true, s + in.(string) + ","
			}
			head, rest, nonEmpty := strings.Cut(s, ",")
			if got == "-" {
				return !nonEmpty, s
			}
			return nonEmpty && head == got, rest
		},
	},
}

// indeterminateDequeue is a receive with an unknown outcome.
type indeterminateDequeue struct {
	client   int
	callTime time.Time
}

func (r *historyRun) useQueue(c *testClient) {
	if c.rng.IntN(3) == 0 { // few clients wait, because many make the search long
		r.send(c)
		return
	}

	session, err := r.proposeUntilKnown(&plane.Open{TTL: int64(time.Hour)})
	if err != nil {
		r.t.Error(err)
		return
	}

	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	callTime := time.Now()
	res, err := c.peer.Propose(ctx, &plane.Receive{Name: r.name, Session: session.ID})
	switch {
	case isOutcomeUnknown(err):
		r.mu.Lock()
		r.unknownReceives[session.ID] = indeterminateDequeue{c.id, callTime}
		r.mu.Unlock()
		c.id = r.newClientID()
		return
	case err != nil:
		r.t.Error(err)
		return
	case res.Outcome == plane.Empty:
		r.addAnswered(c.id, "", callTime, "-")
		return
	}

	r.addAnswered(c.id, "", callTime, string(res.Message.Body))
	if _, err := r.proposeUntilKnown(&plane.Settle{Name: r.name, Receipt: res.ID}); err != nil &&
		!errors.Is(err, fault.Stale) {
		r.t.Error(err)
	}
}

func (r *historyRun) send(c *testClient) {
	text := r.uniqueText()
	callTime := time.Now()
	// it counts once, however often it is repeated
	if _, err := r.proposeUntilKnown(&plane.Send{Name: r.name, Body: []byte(text), Key: text}); err != nil {
		r.t.Error(err)
		return
	}
	r.addAnswered(c.id, text, callTime, "")
}

// resolveUnknownReceives finds the outcome of unknown receives in the state: messages that such a session holds were
// received.
func (r *historyRun) resolveUnknownReceives() {
	for i := range 100 {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		reply, _, err := r.peers[i%len(r.peers)].Ask(ctx, plane.Ask{What: plane.AskQueue, Name: r.name}, true)
		cancel()
		if err != nil {
			time.Sleep(50 * time.Millisecond)
			continue
		}
		for _, m := range reply.InFlight {
			if receive, ok := r.unknownReceives[m.Holder]; ok {
				r.addAnswered(receive.client, "", receive.callTime, string(m.Body))
			}
		}
		return
	}
	r.t.Error("nobody tells what is in the queue")
}
