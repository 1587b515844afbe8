package repair

import (
	"testing"

	"dfs/blockstore"
)

func TestNewSuspectIsHealedBeforeBacklogOfMissingExtents(t *testing.T) {
	var h LocalReplicaRepairer
	for i := range 4000 {
		h.addSuspect(&suspectExtent{id: blockstore.ID{1, byte(i), byte(i >> 8)}, knownMissing: true})
	}
	photo := blockstore.ID{2}
	h.Suspect(photo, 0)
	if list, _ := h.dueSuspects(); len(list) != healBatch || list[0].id != photo {
		t.Errorf("%d are due, first %v", len(list), list[0].id)
	}
}
