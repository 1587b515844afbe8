package control

import (
	"context"
	"net/http"

	"dfs/net/fault"
	"dfs/osmodel/alloc"
	"dfs/sched/plane"
)

// ArenaAsk is the question of all verbs of simulated memories; each uses the fields that it needs.
type ArenaAsk struct {
	Name  string `json:"name"`
	Fit   string `json:"fit,omitempty"`
	Size  int64  `json:"size,omitempty"`
	Block string `json:"block,omitempty"` // of allocate and free

	Address *int64 `json:"address,omitempty"` // of free: only the block that begins there
}

// Allocated answers allocate, free and compact.
type Allocated struct {
	Schema  int    `json:"schema"`
	Name    string `json:"name"`
	Block   string `json:"block,omitempty"`
	Address int64  `json:"address"`
	Size    int64  `json:"size,omitempty"`
	Moved   int64  `json:"moved,omitempty"`
}

// ArenaInfo describes a simulated memory.
type ArenaInfo struct {
	Schema        int          `json:"schema,omitempty"`
	Name          string       `json:"name"`
	Fit           string       `json:"fit"`
	Size          int64        `json:"size"`
	Failed        uint64       `json:"failed"`
	Blocks        []ArenaBlock `json:"blocks"`
	Fragmentation struct {
		External    float64 `json:"external"`
		Internal    float64 `json:"internal"`
		LargestHole int64   `json:"largest_hole"`
		Holes       int     `json:"holes"`
		Free        int64   `json:"free"`
	} `json:"fragmentation"`
}

// ArenaBlock is a block in use, or a hole, which has no name.
type ArenaBlock struct {
	Name      string `json:"name,omitempty"`
	Address   int64  `json:"address"`
	Size      int64  `json:"size"`
	Requested int64  `json:"requested,omitempty"`
}

// Arenas is a list of simulated memories.
type Arenas struct {
	Schema   int         `json:"schema"`
	Memories []ArenaInfo `json:"memories"`
}

// simulatedMemoryHandler serves simulated memories.
type simulatedMemoryHandler struct{ log stateClient }

func (m *simulatedMemoryHandler) registerRoutes(mux *http.ServeMux) {
	handleOp(m.log, mux, "mem/create", func(a ArenaAsk) (plane.Op, string) {
		return &plane.CreateArena{Name: a.Name, Fit: a.Fit, Size: a.Size}, a.Name
	})
	handleOp(m.log, mux, "mem/delete", func(a ArenaAsk) (plane.Op, string) {
		return &plane.DeleteArena{Name: a.Name}, a.Name
	})
	handle(mux, "mem/allocate", m.allocate)
	handle(mux, "mem/free", m.free)
	handle(mux, "mem/compact", func(ctx context.Context, a ArenaAsk) (Allocated, error) {
		res, err := m.log.propose(ctx, &plane.Compact{Arena: a.Name})
		return Allocated{Schema: Schema, Name: a.Name, Moved: res.Count}, err
	})
	handle(mux, "mem/show", m.show)
	handle(mux, "mem/list", m.list)
}

func (m *simulatedMemoryHandler) allocate(ctx context.Context, req ArenaAsk) (Allocated, error) {
	res, err := m.log.propose(ctx, &plane.Allocate{Arena: req.Name, Name: req.Block, Size: req.Size})
	if err == nil && res.Outcome == plane.Empty {
		err = fault.Advise(fault.New("mem allocate", fault.Refused, "no hole of %s takes %d units", req.Name, req.Size),
			"dfsctl mem show %s; dfsctl mem compact %s", req.Name, req.Name)
	}
	return Allocated{Schema: Schema, Name: req.Name, Block: req.Block, Address: res.Count, Size: req.Size},
		adviseOnSize(req.Name, err)
}

// adviseOnSize adds the next step to the error of a request that is larger than the whole memory.
func adviseOnSize(memory string, err error) error {
	if fault.KindOf(err) != fault.TooBig {
		return err
	}
	return fault.Advise(err, "ask for less, or make a larger memory; dfsctl mem show %s", memory)
}

// free frees all blocks with a name, or with Address the one that begins there.
func (m *simulatedMemoryHandler) free(ctx context.Context, req ArenaAsk) (Allocated, error) {
	op := &plane.Vacate{Arena: req.Name, Process: req.Block, All: req.Address == nil}
	if !op.All {
		op.Address = *req.Address
	}
	res, err := m.log.propose(ctx, op)
	return Allocated{Schema: Schema, Name: req.Name, Block: req.Block, Size: res.Count}, err
}

func (m *simulatedMemoryHandler) show(ctx context.Context, req ArenaAsk) (ArenaInfo, error) {
	r, err := m.log.askFresh(ctx, plane.Ask{What: plane.AskArena, Name: req.Name})
	if err != nil {
		return ArenaInfo{}, err
	}
	doc, err := arenaInfo(r.Arenas[0])
	doc.Schema = Schema
	return doc, err
}

func (m *simulatedMemoryHandler) list(ctx context.Context, _ struct{}) (Arenas, error) {
	doc := Arenas{Schema: Schema, Memories: []ArenaInfo{}}
	r, err := m.log.askFresh(ctx, plane.Ask{What: plane.AskArenas})
	for _, a := range r.Arenas {
		info, err := arenaInfo(a)
		if err != nil {
			return doc, err
		}
		doc.Memories = append(doc.Memories, info)
	}
	return doc, err
}

func arenaInfo(arena plane.Arena) (ArenaInfo, error) {
	doc := ArenaInfo{Name: arena.Name, Fit: arena.Fit, Size: arena.Size, Failed: arena.Failed, Blocks: []ArenaBlock{}}
	model, err := arena.Model()
	if err != nil {
		return doc, err
	}

	names := map[int64]string{}
	for _, b := range arena.Blocks {
		names[b.Start] = b.Name
	}

	blocks := model.Blocks()
	for _, b := range blocks {
		block := ArenaBlock{Address: b.Start, Size: b.Size}
		if b.Used {
			block.Name = names[b.Start]
			block.Requested = b.Requested
		}
		doc.Blocks = append(doc.Blocks, block)
	}

	stats := alloc.Measure(blocks)
	f := &doc.Fragmentation
	f.External = stats.External
	f.Internal = stats.Internal
	f.LargestHole = stats.LargestHole
	f.Holes = stats.Holes
	f.Free = stats.Free
	return doc, nil
}
