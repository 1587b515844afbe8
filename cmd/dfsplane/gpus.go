package main

import (
	"context"
	"log/slog"
	"sync/atomic"

	"dfs/sched/gpu"
	"dfs/sched/gpu/nvidia"
	"dfs/sched/plane"
	"dfs/sched/worker"
)

// cardFinder finds the GPUs that this peer offers, and keeps the result for `dfsd doctor`.
type cardFinder struct {
	selected gpu.Set // by the setting task-gpus
	log      *slog.Logger

	inventory atomic.Pointer[nvidia.Inventory]
}

// findFunc returns worker.Options.FindCards. A machine that admits no task outside the sandbox has no use for its
// cards, and nvidia-smi would wake them.
func (f *cardFinder) findFunc(rules worker.Admission) func(context.Context) []plane.Card {
	if rules.TrustsOwnTasks || (rules.SandboxOptional && rules.Obstacle == "") {
		return f.find
	}
	return nil
}

func (f *cardFinder) find(ctx context.Context) (cards []plane.Card) {
	f.inventory.Store(&nvidia.Inventory{Notes: []string{"nvidia-smi has not answered yet"}})
	inventory := nvidia.Find(ctx, f.selected)
	f.inventory.Store(inventory)

	for _, problem := range inventory.Problems {
		f.log.Warn("tasks may lack GPUs of this machine", "why", problem)
	}
	for _, card := range inventory.Cards {
		cards = append(cards, plane.Card{Index: uint64(card.Index), Name: card.Name})
	}
	return cards
}

// close lets other peers of this machine offer the cards. The worker must have ended.
func (f *cardFinder) close() {
	if inventory := f.inventory.Load(); inventory != nil {
		inventory.Close()
	}
}
