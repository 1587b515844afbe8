package control

import (
	"context"

	"dfs/net/fault"
	"dfs/osmodel/kv"
	"dfs/sched/plane"
)

// keyValueJSONAPI reads and writes the shared memory.
type keyValueJSONAPI struct{ log stateClient }

func (k keyValueJSONAPI) handlers() map[string]jsonRequestHandlerFunc {
	return map[string]jsonRequestHandlerFunc{"SET_MEM": k.set, "GET_MEM": k.get}
}

func (k keyValueJSONAPI) set(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
	name := f.text("key")
	v := f.value("value")
	if f.err != nil {
		return nil, f.err
	}
	set := kv.Txn{Then: []kv.Step{{Do: kv.Set, Key: name, Value: encodeValue(v)}}}
	res, err := k.log.propose(ctx, &plane.Commit{User: protocolUser, Txn: set})
	return map[string]any{"type": "MEM_RESPONSE", "key": name, "revision": res.Revision}, err
}

func (k keyValueJSONAPI) get(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
	name := f.text("key")
	if f.err != nil {
		return nil, f.err
	}
	r, err := k.log.askFresh(ctx, plane.Ask{What: plane.AskEntry, Name: name})
	answer := map[string]any{"type": "MEM_RESPONSE", "key": name, "found": err == nil, "value": nil}
	if fault.KindOf(err) == fault.NotExist {
		return answer, nil
	}
	if err == nil {
		setAnswerValue(answer, "value", r.Entries[0].Value)
	}
	return answer, err
}
