package control

import (
	"fmt"
	"slices"

	"dfs/sched/plane"
)

// WorkingCard is a GPU that a peer offers.
type WorkingCard struct {
	Index uint64 `json:"index"`
	Name  string `json:"name"`
	Task  string `json:"task,omitempty"` // the task that has it; "": it is free
}

// workingCards returns the cards of a peer with their tasks.
func workingCards(peer plane.Report, attempts []plane.Attempt) (cards []WorkingCard) {
	for _, card := range peer.Record.Cards {
		working := WorkingCard{Index: card.Index, Name: card.Name}
		hasCard := func(a plane.Attempt) bool { return a.Peer == peer.Peer && a.Cards.Has(int(card.Index)) }
		if i := slices.IndexFunc(attempts, hasCard); i >= 0 {
			working.Task = taskID(attempts[i].ID)
		}
		cards = append(cards, working)
	}
	return cards
}

// keptCardsReason says for which task a peer keeps cards that the task id could use, or returns "". keptFor is the
// result of assign.CandidatePeer.KeepsCardsFor.
func keptCardsReason(id uint64, peer string, keptFor []uint64) string {
	switch {
	case len(keptFor) == 0:
		return ""
	case slices.Contains(keptFor, id):
		return peer + " reserves its free GPUs for it"
	}
	return fmt.Sprintf("it waits behind task %d, for which %s reserves GPUs", keptFor[0], peer)
}
