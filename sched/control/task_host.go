package control

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"dfs/net/fault"
	"dfs/osmodel/kv"
	"dfs/sched/plane"
	"dfs/sched/worker"
)

// Host answers the calls that the program of a task makes to the control plane:
//
//	kv.get(key)                      returns a string, null if there is no such key
//	kv.set(key, value)               stores a string as it is, and any other value as JSON
//	kv.cas(key, old, new)            sets new if the value is old (null: absent); returns whether it did
//	kv.delete(key)
//	kv.list(prefix)                  returns an object of keys and values, at most 1,000
//	queue.send(queue, message)       returns the number of the message
//	queue.receive(queue, timeout)    returns {"id", "message"}, null if no message came within timeout seconds
//	queue.ack(queue, id)
//	sem.wait(name, count, timeout)   returns the token of the grant, null if there was none within timeout seconds
//	sem.wait(..., consume=True)      uses the permits up, and leaves no grant
//	sem.signal(name, count)          gives back the newest grant; without one it adds count permits
//	checkpoint(state)                stores the state that the next attempt gets if this one is lost
//	spawn(program, function, args)   returns the id of a new task of the same owner; program null: the same program
//
// Grants and unacknowledged messages are given back when the attempt ends. The task of a task group's member may call
// only checkpoint and spawn.
type Host struct {
	service *Service
	job     worker.Job
	hold    Hold
	mayHold bool                // the attempt may hold grants or messages
	tokens  map[string][]uint64 // of the grants, by semaphore
}

// NewHost returns the Host of an attempt. Close it when the attempt has ended.
func (s *Service) NewHost(j worker.Job) *Host {
	if j.SaveCheckpoint == nil {
		j.SaveCheckpoint = j.Keep
	}
	return &Host{service: s, job: j, hold: Hold{PID: os.Getpid(), Owner: "task " + j.ID}, tokens: map[string][]uint64{}}
}

// Close gives back the grants and messages that the program holds.
func (h *Host) Close() {
	if !h.mayHold {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), cleanupTimeout)
	defer cancel()
	if id, _, err := h.service.sessions.sessionFor(ctx, h.hold); err == nil {
		h.service.log.cleanUp(&plane.Close{Session: id})
	}
}

// hostCallArgs has the parameters of all calls; each uses some.
type hostCallArgs struct {
	Key, Prefix, Queue, Name, Program, Function string
	Value, Old, New, Message, State, Args       json.RawMessage
	ID, Count                                   uint64
	Timeout                                     *float64 // seconds; nil: no limit
	Consume                                     bool
}

// Call implements runner.Host. Calls must not run at the same time.
func (h *Host) Call(ctx context.Context, name string, args json.RawMessage) (json.RawMessage, error) {
	var a hostCallArgs
	if err := json.Unmarshal(args, &a); err != nil {
		return nil, fault.New(name, fault.Invalid, "%v", err)
	}
	answer, err := h.dispatch(ctx, name, a)
	if err != nil {
		return nil, err
	}
	return json.Marshal(answer)
}

func (h *Host) dispatch(ctx context.Context, name string, a hostCallArgs) (any, error) {
	if owner := h.job.Task.Owner; plane.IsMember(owner) {
		if name != "checkpoint" && name != "spawn" {
			return nil, notForMembers(name)
		}
		ctx = asMember(ctx, owner)
	}

	if name == "queue.receive" || name == "sem.wait" {
		defer h.service.processes.showWaiting(ctx, func(p plane.Process) bool {
			return uint64(p.PID) == h.job.Task.PID
		})()
	}

	switch name {
	case "kv.get", "kv.set", "kv.cas", "kv.delete", "kv.list":
		return h.kv(ctx, name, a)
	case "queue.send":
		doc, err := h.service.queues.send(ctx, QueueAsk{Name: a.Queue, Body: unquoteJSON(a.Message)})
		return doc.Number, err
	case "queue.receive":
		h.mayHold = true
		m, err := h.service.queues.receive(ctx, QueueAsk{Name: a.Queue, Timeout: a.waitTimeout(), Hold: &h.hold})
		if fault.KindOf(err) == fault.Timeout {
			return nil, nil
		}
		return map[string]any{"id": m.Receipt, "message": string(m.Raw())}, err
	case "queue.ack":
		_, err := h.service.log.propose(ctx, &plane.Settle{Name: a.Queue, Receipt: a.ID, How: plane.Ack})
		return nil, err
	case "sem.wait":
		h.mayHold = true
		g, err := h.service.semaphores.wait(ctx, SemaphoreAsk{
			Name: a.Name, Permits: a.Count, Hold: h.hold, Timeout: a.waitTimeout(),
			Try: a.Timeout != nil && *a.Timeout <= 0, Consume: a.Consume,
		})
		if a.Timeout != nil && (fault.KindOf(err) == fault.Timeout || fault.KindOf(err) == fault.Refused) {
			return nil, nil
		}
		if err == nil && !a.Consume {
			h.tokens[a.Name] = append(h.tokens[a.Name], g.Token)
		}
		return g.Token, err
	case "sem.signal":
		op := &plane.Signal{Name: a.Name}
		if ts := h.tokens[a.Name]; len(ts) > 0 {
			op.Token = ts[len(ts)-1]
			h.tokens[a.Name] = ts[:len(ts)-1]
		} else {
			op.Permits = max(a.Count, 1)
		}
		_, err := h.service.log.propose(ctx, op)
		return nil, err
	case "checkpoint":
		return nil, h.job.SaveCheckpoint(ctx, a.State)
	case "spawn":
		return h.spawn(ctx, a)
	}
	return nil, fault.New("call", fault.Unsupported, "there is no %s", name)
}

// waitTimeout converts Timeout for QueueAsk and SemaphoreAsk: 0 means no limit, and below 0 means no waiting.
func (a hostCallArgs) waitTimeout() time.Duration {
	if a.Timeout == nil {
		return 0
	}
	if *a.Timeout <= 0 {
		return -1
	}
	return time.Duration(*a.Timeout * float64(time.Second))
}

func (h *Host) kv(ctx context.Context, name string, a hostCallArgs) (any, error) {
	op := &plane.Commit{User: h.job.Task.Owner}
	switch name {
	case "kv.get":
		doc, err := h.service.keys.get(ctx, KVAsk{Key: a.Key})
		if fault.KindOf(err) == fault.NotExist {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		return string(doc.Entries[0].Raw()), nil
	case "kv.list":
		doc, err := h.service.keys.list(ctx, KVAsk{Prefix: a.Prefix})
		found := map[string]string{}
		for _, e := range doc.Entries {
			found[e.Key] = string(e.Raw())
		}
		return found, err
	case "kv.set":
		op.Then = []kv.Step{{Do: kv.Set, Key: a.Key, Value: unquoteJSON(a.Value)}}
	case "kv.delete":
		op.Then = []kv.Step{{Do: kv.Delete, Key: a.Key}}
	case "kv.cas":
		condition := kv.Condition{Key: a.Key, Field: kv.Value, Value: unquoteJSON(a.Old)}
		if len(a.Old) == 0 || string(a.Old) == "null" {
			condition.Value = nil
			condition.Absent = true
		}
		op.If = []kv.Condition{condition}
		op.Then = []kv.Step{{Do: kv.Set, Key: a.Key, Value: unquoteJSON(a.New)}}
	}

	if err := h.service.keys.matchStoredText(ctx, op.If); err != nil {
		return nil, err
	}

	res, err := h.service.log.propose(ctx, op)
	if name != "kv.cas" || err != nil {
		return nil, err
	}
	return res.KV.Held, nil
}

func (h *Host) spawn(ctx context.Context, a hostCallArgs) (any, error) {
	t := h.job.Task
	req := TaskAsk{
		Name: t.Name, Program: h.job.Program, Function: a.Function, Args: a.Args, Dir: t.Dir,
		Mount: t.Mount, Priority: t.Priority, Owner: t.Owner, Parent: t.PID, Confidential: t.Private != "",
	}
	// A child inherits time limits that exceed the default.
	if timeout := time.Duration(t.Timeout); timeout > time.Minute {
		req.Timeout = timeout
		req.CPU = time.Duration(t.CPU)
	}

	opts, _ := t.RunOptions()
	languages := h.service.submitter.newLanguageChooser()
	if a.Program == "" {
		languages.inherited = &taskLanguage{t.PlainRuntime(), opts.WhyStarlark}
	} else {
		req.Program = []byte(a.Program)
		req.Name = fmt.Sprintf("child of %d", t.ID)
		opts.Script = ""
	}

	req.Grace = opts.Grace
	req.Env = plane.RunOptions{Umask: opts.Umask, Script: opts.Script}.Variables(nil)
	ctx = h.service.withTrust(ctx, h.job.Trusted)
	doc, err := h.service.submitter.submitWith(withIdentity(ctx, opts.As), req, languages)
	if err != nil {
		return nil, err
	}
	return doc.IDs[0], nil
}
