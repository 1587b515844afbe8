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
	service       *Service
	job           worker.Job
	hold          Hold
	mayHoldGrants bool                // the attempt may hold grants or messages
	grantTokens   map[string][]uint64 // of the grants, by semaphore
	use           hostUse
}

// NewHost returns the Host of an attempt. Close it when the attempt has ended.
func (s *Service) NewHost(job worker.Job) *Host {
	return &Host{
		service:     s,
		job:         job,
		hold:        Hold{PID: os.Getpid(), Owner: "task " + job.ID},
		grantTokens: map[string][]uint64{},
		use:         hostUse{receipts: map[uint64]bool{}, gateHoldsBefore: s.gateHolds.Load()},
	}
}

// Close gives back the grants and messages that the program holds.
func (h *Host) Close() {
	if !h.mayHoldGrants {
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

// Call implements runner.HostCallHandler. Calls must not run at the same time.
func (h *Host) Call(ctx context.Context, name string, args json.RawMessage) (json.RawMessage, error) {
	var params hostCallArgs
	if err := json.Unmarshal(args, &params); err != nil {
		return nil, fault.New(name, fault.Invalid, "%v", err)
	}
	h.use.begin(name)
	answer, err := h.dispatch(ctx, name, params)
	h.use.end(err, h.grantTokens)
	if err != nil {
		return nil, err
	}
	return json.Marshal(answer)
}

func (h *Host) dispatch(ctx context.Context, name string, args hostCallArgs) (any, error) {
	if owner := h.job.Task.Owner; plane.IsMember(owner) {
		if name != "checkpoint" && name != "spawn" {
			return nil, notForMembersError(name)
		}
		ctx = withLogin(asMember(ctx, owner), h.job.Task.Login)
	}

	if name == "queue.receive" || name == "sem.wait" {
		defer h.service.processes.showWaiting(ctx, func(p plane.Process) bool {
			return uint64(p.PID) == h.job.Task.PID
		})()
	}

	switch name {
	case "kv.get", "kv.set", "kv.cas", "kv.delete", "kv.list":
		return h.callKV(ctx, name, args)
	case "queue.send":
		doc, err := h.service.queues.send(ctx, QueueAsk{Name: args.Queue, Body: unquoteJSON(args.Message)})
		return doc.Number, err
	case "queue.receive":
		h.mayHoldGrants = true
		message, err := h.service.queues.receive(ctx,
			QueueAsk{Name: args.Queue, Timeout: args.waitTimeout(), Hold: &h.hold})
		if fault.KindOf(err) == fault.Timeout {
			return nil, nil
		}
		if err == nil {
			h.use.receipts[message.Receipt] = true
		}
		return map[string]any{"id": message.Receipt, "message": string(message.Raw())}, err
	case "queue.ack":
		_, err := h.service.log.propose(ctx, &plane.Settle{Name: args.Queue, Receipt: args.ID, How: plane.Ack})
		if err == nil {
			delete(h.use.receipts, args.ID)
		}
		return nil, err
	case "sem.wait":
		h.mayHoldGrants = true
		grant, err := h.service.semaphores.wait(ctx, SemaphoreAsk{
			Name:    args.Name,
			Permits: args.Count,
			Hold:    h.hold,
			Timeout: args.waitTimeout(),
			Try:     args.Timeout != nil && *args.Timeout <= 0,
			Consume: args.Consume,
		})
		if args.Timeout != nil && (fault.KindOf(err) == fault.Timeout || fault.KindOf(err) == fault.Refused) {
			return nil, nil
		}
		if err == nil && !args.Consume {
			h.grantTokens[args.Name] = append(h.grantTokens[args.Name], grant.Token)
			h.use.permitSession.CompareAndSwap(0, grant.Session)
		}
		return grant.Token, err
	case "sem.signal":
		op := &plane.Signal{Name: args.Name}
		if tokens := h.grantTokens[args.Name]; len(tokens) > 0 {
			op.Token = tokens[len(tokens)-1]
			h.grantTokens[args.Name] = tokens[:len(tokens)-1]
		} else {
			op.Permits = max(args.Count, 1)
		}
		_, err := h.service.log.propose(ctx, op)
		return nil, err
	case "checkpoint":
		return nil, h.job.SaveCheckpoint(ctx, args.State)
	case "spawn":
		return h.spawn(ctx, args)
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

func (h *Host) callKV(ctx context.Context, name string, args hostCallArgs) (any, error) {
	op := &plane.Commit{User: h.job.Task.Owner}
	switch name {
	case "kv.get":
		doc, err := h.service.keys.get(ctx, KVAsk{Key: args.Key})
		if fault.KindOf(err) == fault.NotExist {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		return string(doc.Entries[0].Raw()), nil
	case "kv.list":
		doc, err := h.service.keys.list(ctx, KVAsk{Prefix: args.Prefix})
		values := map[string]string{}
		for _, e := range doc.Entries {
			values[e.Key] = string(e.Raw())
		}
		return values, err
	case "kv.set":
		op.Then = []kv.Step{{Do: kv.Set, Key: args.Key, Value: unquoteJSON(args.Value)}}
	case "kv.delete":
		op.Then = []kv.Step{{Do: kv.Delete, Key: args.Key}}
	case "kv.cas":
		condition := kv.Condition{Key: args.Key, Field: kv.Value, Value: unquoteJSON(args.Old)}
		if len(args.Old) == 0 || string(args.Old) == "null" {
			condition.Value = nil
			condition.Absent = true
		}
		op.If = []kv.Condition{condition}
		op.Then = []kv.Step{{Do: kv.Set, Key: args.Key, Value: unquoteJSON(args.New)}}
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

func (h *Host) spawn(ctx context.Context, args hostCallArgs) (any, error) {
	parent := h.job.Task
	req := TaskAsk{
		Name:         parent.Name,
		Program:      h.job.Program,
		Function:     args.Function,
		Args:         args.Args,
		Dir:          parent.Dir,
		Mount:        parent.Mount,
		Priority:     parent.Priority,
		Owner:        parent.Owner,
		Parent:       parent.PID,
		Confidential: parent.Private != "",
		NoSandbox:    parent.NoSandbox,
	}
	// A child inherits time limits that exceed the default.
	if timeout := time.Duration(parent.Timeout); timeout > time.Minute {
		req.Timeout = timeout
		req.CPU = time.Duration(parent.CPU)
	}

	opts, _ := parent.RunOptions()
	languages := h.service.submitter.newLanguageChooser()
	if args.Program != "" {
		req.Program = []byte(args.Program)
		req.Name = fmt.Sprintf("child of %d", parent.ID)
		opts.Script = ""
	}

	// A Starlark program writes the source of its children in Starlark, unless they name an interpreter.
	if args.Program == "" || (parent.PlainRuntime() == "starlark" && neededRuntime(req) == "auto") {
		languages.parentLanguage = &taskLanguage{parent.PlainRuntime(), opts.WhyStarlark}
	}

	req.Grace = opts.Grace
	req.Env = plane.RunOptions{Umask: opts.Umask, OpenFiles: opts.OpenFiles, Script: opts.Script}.Variables(nil)
	ctx = h.service.withTrust(ctx, h.job.Trusted)
	doc, err := h.service.submitter.submitWith(withIdentity(ctx, opts.As), req, languages)
	if err != nil {
		return nil, err
	}
	return doc.IDs[0], nil
}
