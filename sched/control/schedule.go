package control

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"dfs/sched/assign"
	"dfs/sched/plane"
)

// DisciplineAsk sets the scheduling discipline; zero fields mean the default.
type DisciplineAsk struct {
	Discipline string        `json:"discipline"`
	Quantum    time.Duration `json:"quantum_ns,omitempty"`
	Aging      time.Duration `json:"aging_ns,omitempty"` // below 0: never
}

// Discipline is the scheduling discipline of the cluster.
type Discipline struct {
	Schema     int           `json:"schema"`
	Discipline string        `json:"discipline"`
	Quantum    time.Duration `json:"quantum_ns"`
	Aging      time.Duration `json:"aging_ns"`
}

// Results describes the cache of task results: its size, and how long a result is used again.
type Results struct {
	Schema int           `json:"schema,omitempty"`
	Most   uint64        `json:"entries"` // 0: every task runs
	Fresh  time.Duration `json:"keep_ns"`
	Hits   uint64        `json:"hits"`
	Misses uint64        `json:"misses"`
}

// RunQueue is the queue of tasks, and the peers that run them.
type RunQueue struct {
	Schema     int           `json:"schema"`
	Discipline string        `json:"discipline"`
	Pending    uint64        `json:"pending"`
	Running    uint64        `json:"running"`
	Next       []string      `json:"next"` // the ready tasks, in the order of their starts if all fit
	Peers      []WorkingPeer `json:"peers"`
}

// WorkingPeer is a peer as the scheduler sees it.
type WorkingPeer struct {
	Peer    string   `json:"peer"`
	Here    bool     `json:"here"`
	Slots   uint64   `json:"slots"`
	Running []string `json:"running"`
	Busy    float64  `json:"busy_cpus"` // with other work than tasks
	Memory  uint64   `json:"memory_free_bytes"`

	GPUs []WorkingCard `json:"gpus,omitempty"`
}

// schedulingPolicyHandler serves the order of tasks, and the cache of their results.
type schedulingPolicyHandler struct {
	log   stateClient
	audit *auditLog
}

func (s *schedulingPolicyHandler) registerRoutes(mux *http.ServeMux) {
	handle(mux, "sched/get", func(ctx context.Context, _ struct{}) (Discipline, error) {
		r, err := s.log.askFresh(ctx, plane.Ask{What: plane.AskWork})
		schedule := r.Schedule
		return Discipline{Schema, schedule.Discipline, time.Duration(schedule.Quantum), time.Duration(schedule.Aging)},
			err
	})
	handle(mux, "sched/set", s.setDiscipline)
	handle(mux, "sched/queue", s.runQueue)
	handle(mux, "cache/get", s.resultCache)
	handle(mux, "cache/set", s.setResultCache)
}

func (s *schedulingPolicyHandler) setDiscipline(ctx context.Context, req DisciplineAsk) (Done, error) {
	op := &plane.SetDiscipline{Discipline: req.Discipline, Quantum: int64(req.Quantum), Aging: int64(req.Aging)}
	for {
		res, err := s.log.propose(ctx, op)
		if err != nil || res.Outcome != plane.More {
			s.audit.record(ctx, "sched discipline set "+req.Discipline, "", err)
			return Done{Schema: Schema, Name: req.Discipline}, err
		}
	}
}

func (s *schedulingPolicyHandler) setResultCache(ctx context.Context, req Results) (Results, error) {
	_, err := s.log.propose(ctx, &plane.SetResults{Most: req.Most, Fresh: int64(req.Fresh)})
	s.audit.record(ctx, fmt.Sprintf("sched cache set --entries %d --keep %v", req.Most, req.Fresh), "", err)
	if err != nil {
		return Results{}, err
	}
	return s.resultCache(ctx, struct{}{})
}

func (s *schedulingPolicyHandler) resultCache(ctx context.Context, _ struct{}) (Results, error) {
	r, err := s.log.askFresh(ctx, plane.Ask{What: plane.AskEnded, Limit: 1})
	schedule := r.Schedule
	return Results{
		Schema: Schema,
		Most:   schedule.Results,
		Fresh:  time.Duration(schedule.Fresh),
		Hits:   schedule.Hits,
		Misses: schedule.Misses,
	}, err
}

func (s *schedulingPolicyHandler) runQueue(ctx context.Context, _ struct{}) (RunQueue, error) {
	r, err := s.log.askFresh(ctx, plane.AskWholeQueue())
	doc := RunQueue{
		Schema:     Schema,
		Discipline: r.Schedule.Discipline,
		Pending:    r.Schedule.Pending,
		Running:    r.Schedule.Running,
		Next:       []string{},
		Peers:      []WorkingPeer{},
	}

	for id := range assign.Order(r.Work, r.Tasks) {
		doc.Next = append(doc.Next, taskID(id))
	}

	for _, report := range r.Reports {
		peer := WorkingPeer{
			Peer:    report.Peer,
			Here:    report.Available,
			Slots:   report.Slots,
			Running: []string{},
			Busy:    float64(report.OtherLoad) / 1000,
			Memory:  report.Memory,
			GPUs:    workingCards(report, r.Attempts),
		}
		for _, a := range r.Attempts {
			if a.Peer == report.Peer {
				peer.Running = append(peer.Running, taskID(a.ID))
			}
		}
		doc.Peers = append(doc.Peers, peer)
	}
	return doc, err
}
