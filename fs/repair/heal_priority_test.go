package repair

import (
	"testing"

	"dfs/blockstore"
)

func TestNewSuspectIsHealedBeforeBacklogOfMissingExtents(t *testing.T) {
	var healer LocalReplicaRepairer
	for i := range 4000 {
		healer.addSuspect(&suspectExtent{id: blockstore.ID{1, byte(i), byte(i >> 8)}, knownMissing: true})
	}
	newSuspect := blockstore.ID{2}
	healer.Suspect(newSuspect, 0)
	if list, _ := healer.dueSuspects(); len(list) != healBatch || list[0].id != newSuspect {
		t.Errorf("%d are due, first %v", len(list), list[0].id)
	}
}
