package plane

import (
	"dfs/cluster/level"
	"dfs/sched/gpu"
)

// CardsOfType returns the cards whose names match a Spec.GPUType.
func CardsOfType(cards []Card, cardType string) (matching gpu.Set) {
	for _, card := range cards {
		if gpu.Matches(cardType, card.Name) {
			matching |= 1 << card.Index
		}
	}
	return matching
}

// Add adds a task, and the cards for its attempt.
func (o *Take) Add(id uint64, why string, cards gpu.Set) {
	if cards != 0 {
		o.Cards = append(o.Cards, make([]gpu.Set, len(o.IDs)-len(o.Cards))...)
		o.Cards = append(o.Cards, cards)
	}
	o.IDs = append(o.IDs, id)
	o.Why = append(o.Why, why)
}

func (o *Take) cardsAt(i int) gpu.Set {
	if i < len(o.Cards) {
		return o.Cards[i]
	}
	return 0
}

func (o *Take) level() uint32 {
	if len(o.Cards) > 0 {
		return level.Level28
	}
	return 0
}
