package control

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"dfs/net/fault"
	"dfs/osmodel/alloc"
	"dfs/sched/plane"
)

// The simulated memory of clients that name none.
const (
	defaultMemory = "memory"
	defaultUnits  = 1 << 20
)

// simulatedMemoryJSONAPI allocates in simulated memories.
type simulatedMemoryJSONAPI struct {
	log      stateClient
	memories *simulatedMemoryHandler
}

func (m simulatedMemoryJSONAPI) handlers() map[string]jsonRequestHandlerFunc {
	return map[string]jsonRequestHandlerFunc{"ALLOCATE_MEMORY": m.allocate, "FREE_MEMORY": m.free}
}

func memoryName(f *jsonRequestFieldReader) string {
	return cmp.Or(field[string](f, "memory", false), defaultMemory)
}

// strategyField returns the strategy that a message asks for, "" for that of the memory. "best_fit" is "best".
func strategyField(f *jsonRequestFieldReader) string {
	text := field[string](f, "strategy", false)
	if text == "" {
		return ""
	}
	name := strings.ToLower(text)
	for _, n := range alloc.Names {
		if strings.TrimRight(strings.TrimSuffix(name, "fit"), "_- ") == string(n) {
			return string(n)
		}
	}
	f.fail("the field strategy is %q: it is one of %s", text, strings.Trim(fmt.Sprint(alloc.Names), "[]"))
	return ""
}

// allocate allocates in a simulated memory. It creates the memory if there is none.
func (m simulatedMemoryJSONAPI) allocate(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
	op := &plane.Place{
		Arena:   memoryName(f),
		Process: f.id("process"),
		Size:    int64(f.unsigned("size", 0)),
		Fit:     strategyField(f),
	}
	units := int64(f.unsigned("units", defaultUnits))
	create := &plane.CreateArena{Name: op.Arena, Fit: cmp.Or(op.Fit, "first"), Size: units}
	if f.err != nil {
		return nil, f.err
	}

	res, err := m.log.propose(ctx, op)

	// Another client may create the memory at the same time, so fault.Exist is no error.
	if fault.KindOf(err) == fault.NotExist {
		if _, err = m.log.propose(ctx, create); err == nil || fault.KindOf(err) == fault.Exist {
			res, err = m.log.propose(ctx, op)
		}
	}
	if err != nil {
		return nil, adviseOnSize(op.Arena, err)
	}

	doc, err := m.memories.show(ctx, ArenaAsk{Name: op.Arena})
	if err == nil && res.Outcome == plane.Empty {
		err = fault.New("memory", fault.Refused,
			"no hole of %s takes %d units: %d are free, and the largest hole has %d", op.Arena, op.Size,
			doc.Fragmentation.Free, doc.Fragmentation.LargestHole)
		err = fault.Advise(err, "FREE_MEMORY, or dfsctl mem compact %s", op.Arena)
	}
	return map[string]any{
		"type":          "ALLOCATE_MEMORY",
		"process":       op.Process,
		"address":       res.Count,
		"size":          op.Size,
		"memory":        op.Arena,
		"strategy":      cmp.Or(op.Fit, doc.Fit),
		"fragmentation": doc.Fragmentation,
	}, err
}

// free frees the block of a process at an address, or all its blocks.
func (m simulatedMemoryJSONAPI) free(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
	req := ArenaAsk{Name: memoryName(f), Block: f.id("process")}
	if f.values["address"] != nil {
		address := int64(f.unsigned("address", 0))
		req.Address = &address
	}
	if f.err != nil {
		return nil, f.err
	}

	freed, err := m.memories.free(ctx, req)
	if err != nil {
		return nil, err
	}
	doc, err := m.memories.show(ctx, req)
	return map[string]any{
		"type":          "FREE_MEMORY",
		"process":       req.Block,
		"size":          freed.Size,
		"memory":        req.Name,
		"fragmentation": doc.Fragmentation,
	}, err
}
