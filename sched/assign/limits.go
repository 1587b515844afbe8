package assign

import (
	"slices"

	"dfs/sched/plane"
)

// plannedByOwner has the needs of the tasks that a plan has assigned, by plane.Headroom.Owner.
type plannedByOwner map[uint64]plane.Resources

func (p plannedByOwner) hasRoomFor(t *plane.Ready) bool {
	return t.Headroom.Owner == 0 || t.Headroom.Fits(t.Needs(), p[t.Headroom.Owner])
}

func (p plannedByOwner) add(t *plane.Ready) {
	if owner := t.Headroom.Owner; owner != 0 {
		p[owner] = p[owner].Plus(t.Needs())
	}
}

// ExhaustsLimits reports whether, after a plan, the owners' limits allow no more tasks like these. Later tasks of the
// same lists then cannot start either.
func ExhaustsLimits(tasks []plane.Ready, plan []Assignment) bool {
	if len(tasks) == 0 || tasks[0].Headroom.Owner == 0 {
		return false
	}

	isAssigned := map[uint64]bool{}
	for _, assignment := range plan {
		isAssigned[assignment.Task] = true
	}
	planned := plannedByOwner{}
	for i := range tasks {
		if isAssigned[tasks[i].ID] {
			planned.add(&tasks[i])
		}
	}
	return !slices.ContainsFunc(tasks, func(t plane.Ready) bool { return planned.hasRoomFor(&t) })
}
