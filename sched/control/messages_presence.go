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
	presencePrefix = "register/" // prefix of the keys of registered programs
	presenceTTL    = 30 * time.Second
)

// externalProcessJSONAPI registers programs outside the cluster, and names the peer that would run a task now.
type externalProcessJSONAPI struct {
	log  stateClient
	keys *kvHandler
}

func (p externalProcessJSONAPI) handlers() map[string]jsonRequestHandlerFunc {
	return map[string]jsonRequestHandlerFunc{
		"REGISTER":    p.register,
		"UPDATE_LOAD": p.updateLoad,
		"UNREGISTER":  p.unregister,
		"REQUEST_CPU": p.requestCPU,
	}
}

// register stores that a program is present, and everything else that the message says. The entry expires unless the
// program registers again.
func (p externalProcessJSONAPI) register(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
	name := f.text("name")
	if f.err != nil {
		return nil, f.err
	}
	_, err := p.storePresence(ctx, name, f.values)
	return presenceAnswer(f, name), err
}

// updateLoad is register, but fields that the message does not name keep their values.
func (p externalProcessJSONAPI) updateLoad(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
	name := f.text("name")
	if f.err != nil {
		return nil, f.err
	}

	for {
		var oldEntry kv.Entry
		r, err := p.log.askFresh(ctx, plane.Ask{What: plane.AskEntry, Name: presencePrefix + name})
		if err == nil {
			oldEntry = r.Entries[0]
		} else if fault.KindOf(err) != fault.NotExist {
			return nil, err
		}

		report := maps.Clone(f.values)
		if old := parseObject(oldEntry.Value); old != nil {
			delete(report, "type")
			maps.Copy(old, report)
			report = old
		}

		// Another update may come between the read and the write. The condition then fails, and the loop reads again.
		unchanged := kv.Condition{Key: presencePrefix + name, Field: kv.Modified, Number: oldEntry.Modified}
		stored, err := p.storePresence(ctx, name, report, unchanged)
		if stored || err != nil {
			return presenceAnswer(f, name), err
		}
	}
}

// storePresence stores a program's report about itself if the conditions hold. It reports whether they did.
func (p externalProcessJSONAPI) storePresence(ctx context.Context, name string, report map[string]any,
	conditions ...kv.Condition) (bool, error) {
	// All clients can read the entry, so it must not have the token.
	report = maps.Clone(report)
	delete(report, "token")
	delete(report, "request_id")
	b, _ := json.Marshal(report) // it was parsed from JSON

	session, err := p.log.propose(ctx, &plane.Open{TTL: int64(presenceTTL)})
	if err != nil {
		return false, err
	}

	set := []kv.Step{{Do: kv.Set, Key: presencePrefix + name, Value: b, Lease: session.ID}}
	res, err := p.log.propose(ctx, &plane.Commit{User: protocolUser, Txn: kv.Txn{If: conditions, Then: set}})
	return err == nil && res.KV.Held, err
}

func presenceAnswer(f *jsonRequestFieldReader, name string) map[string]any {
	return map[string]any{"type": f.kind(), "name": name, "seconds": presenceTTL.Seconds()}
}

func (p externalProcessJSONAPI) unregister(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
	name := f.text("name")
	if f.err != nil {
		return nil, f.err
	}
	_, err := p.log.propose(ctx,
		&plane.Commit{Txn: kv.Txn{Then: []kv.Step{{Do: kv.Delete, Key: presencePrefix + name}}}})
	return map[string]any{"type": "UNREGISTER", "name": name}, err
}

// requestCPU returns the peer that would run a task now, for the field peer of CPU_TASK, and the registered programs.
// The address is that of this gate, which brings the task there: others may be out of the client's reach.
func (p externalProcessJSONAPI) requestCPU(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
	r, err := p.log.askFresh(ctx, plane.Ask{What: plane.AskWork})
	if err != nil {
		return nil, err
	}

	answer := map[string]any{"type": "CPU_RESPONSE", "peer": nil, "address": f.conn.addr}
	if plan := assign.Plan([]plane.Ready{{Runtime: "auto"}}, assign.Candidates(r), nil); len(plan) > 0 {
		answer["peer"] = plan[0].Peer
		answer["reason"] = plan[0].Why
	}

	doc, err := p.keys.list(ctx, KVAsk{Prefix: presencePrefix})
	programs := []any{}
	for _, e := range doc.Entries {
		programs = append(programs, decodeValue(e.Raw()))
	}
	answer["registered"] = programs
	return answer, err
}
