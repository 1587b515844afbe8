package control

import (
	"context"
	"net/http"

	"dfs/sched/plane"
)

// Deadlock is the result of a check.
type Deadlock struct {
	Schema        int        `json:"schema"`
	Deadlocked    []string   `json:"deadlocked"`
	BlockedBehind []string   `json:"blocked_behind"`
	Cycles        [][]string `json:"cycles"`
	Victims       []string   `json:"victims"` // end them one after the other until nothing is deadlocked
}

// Graph is the wait-for graph.
type Graph struct {
	Schema int    `json:"schema"`
	DOT    string `json:"dot"`
	Edges  []Edge `json:"edges"`
}

// Edge says that one process waits for another.
type Edge struct {
	From string `json:"from"`
	To   string `json:"to"`
	Over string `json:"over"`
}

// deadlockHandler serves the wait-for graph of the cluster.
type deadlockHandler struct {
	log   stateClient
	audit *auditLog
}

func (d *deadlockHandler) registerRoutes(mux *http.ServeMux) {
	handle(mux, "deadlock/check", d.check)
	handle(mux, "deadlock/graph", d.graph)
	handle(mux, "plane/resume", d.resume)
}

func (d *deadlockHandler) resume(ctx context.Context, _ struct{}) (Done, error) {
	res, err := d.log.propose(ctx, &plane.Resume{})
	d.audit.record(ctx, "plane resume", "", err)
	return Done{Schema: Schema, Again: res.Outcome == plane.Repeat}, err
}

func (d *deadlockHandler) check(ctx context.Context, _ struct{}) (Deadlock, error) {
	r, err := d.log.askFresh(ctx, plane.Ask{What: plane.AskGraph})
	if err != nil {
		return Deadlock{}, err
	}
	found := r.Graph().Check()
	nonNil := func(names []string) []string { return append([]string{}, names...) } // [] in JSON instead of null
	return Deadlock{
		Schema:        Schema,
		Deadlocked:    nonNil(found.Deadlocked),
		BlockedBehind: nonNil(found.BlockedBehind),
		Cycles:        append([][]string{}, found.Cycles...),
		Victims:       nonNil(found.Victims),
	}, nil
}

func (d *deadlockHandler) graph(ctx context.Context, _ struct{}) (Graph, error) {
	r, err := d.log.askFresh(ctx, plane.Ask{What: plane.AskGraph})
	if err != nil {
		return Graph{}, err
	}
	g := r.Graph()
	doc := Graph{Schema: Schema, DOT: g.DOT(), Edges: []Edge{}}
	for _, e := range g.Edges() {
		doc.Edges = append(doc.Edges, Edge{e.From, e.To, e.Over})
	}
	return doc, nil
}
