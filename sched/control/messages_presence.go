package control

import (
	"context"
	"encoding/json"
	"maps"
	"time"

	"dfs/net/fault"
	"dfs/osmodel/kv"
	"dfs/sched/assign"
	"dfs/sched/plane"
)

const (
	registered    = "register/" // prefix of the keys of registered programs
	registeredFor = 30 * time.Second
)

// presenceMessages registers programs outside the cluster, and names the peer that would run a task now.
type presenceMessages struct {
	log  stateClient
	keys *kvHandler
}

func (p presenceMessages) handlers() map[string]messageHandler {
	return map[string]messageHandler{
		"REGISTER": p.register, "UPDATE_LOAD": p.updateLoad, "UNREGISTER": p.unregister, "REQUEST_CPU": p.requestCPU,
	}
}

// register stores that a program is present, and everything else that the message says. The entry expires unless the
// program registers again.
func (p presenceMessages) register(ctx context.Context, f *messageFields) (map[string]any, error) {
	name := f.text("name")
	if f.err != nil {
		return nil, f.err
	}
	_, err := p.storePresence(ctx, name, f.m)
	return presenceAnswer(f, name), err
}

// updateLoad is register, but fields that the message does not name keep their values.
func (p presenceMessages) updateLoad(ctx context.Context, f *messageFields) (map[string]any, error) {
	name := f.text("name")
	if f.err != nil {
		return nil, f.err
	}

	for {
		var before kv.Entry
		r, err := p.log.askFresh(ctx, plane.Ask{What: plane.AskEntry, Name: registered + name})
		if err == nil {
			before = r.Entries[0]
		} else if fault.KindOf(err) != fault.NotExist {
			return nil, err
		}

		about := maps.Clone(f.m)
		if old := parseObject(before.Value); old != nil {
			delete(about, "type")
			maps.Copy(old, about)
			about = old
		}

		unchanged := kv.Condition{Key: registered + name, Field: kv.Modified, Number: before.Modified}
		done, err := p.storePresence(ctx, name, about, unchanged)
		if done || err != nil {
			return presenceAnswer(f, name), err
		}
	}
}

// storePresence stores a program's report about itself if the conditions hold. It reports whether they did.
func (p presenceMessages) storePresence(ctx context.Context, name string, about map[string]any,
	conditions ...kv.Condition) (bool, error) {
	about = maps.Clone(about)
	delete(about, "token")
	delete(about, "request_id")
	b, _ := json.Marshal(about) // it was parsed from JSON

	open, err := p.log.propose(ctx, &plane.Open{TTL: int64(registeredFor)})
	if err != nil {
		return false, err
	}

	set := []kv.Step{{Do: kv.Set, Key: registered + name, Value: b, Lease: open.ID}}
	res, err := p.log.propose(ctx, &plane.Commit{User: protocolUser, Txn: kv.Txn{If: conditions, Then: set}})
	return err == nil && res.KV.Held, err
}

func presenceAnswer(f *messageFields, name string) map[string]any {
	return map[string]any{"type": f.kind(), "name": name, "seconds": registeredFor.Seconds()}
}

func (p presenceMessages) unregister(ctx context.Context, f *messageFields) (map[string]any, error) {
	name := f.text("name")
	if f.err != nil {
		return nil, f.err
	}
	_, err := p.log.propose(ctx, &plane.Commit{Txn: kv.Txn{Then: []kv.Step{{Do: kv.Delete, Key: registered + name}}}})
	return map[string]any{"type": "UNREGISTER", "name": name}, err
}

// requestCPU returns the peer that would run a task now, for the field peer of CPU_TASK, and the registered programs.
// The address is that of this gate, which brings the task there: others may be out of the client's reach.
func (p presenceMessages) requestCPU(ctx context.Context, f *messageFields) (map[string]any, error) {
	r, err := p.log.askFresh(ctx, plane.Ask{What: plane.AskWork})
	if err != nil {
		return nil, err
	}

	answer := map[string]any{"type": "CPU_RESPONSE", "peer": nil, "address": f.from.addr}
	if plan := assign.Plan([]plane.Ready{{Runtime: "auto"}}, assign.Candidates(r), nil); len(plan) > 0 {
		answer["peer"] = plan[0].Peer
		answer["reason"] = plan[0].Why
	}

	doc, err := p.keys.list(ctx, KVAsk{Prefix: registered})
	others := []any{}
	for _, e := range doc.Entries {
		others = append(others, decodeValue(e.Raw()))
	}
	answer["registered"] = others
	return answer, err
}
