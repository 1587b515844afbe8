package drive

import (
	"testing"

	"dfs/cluster/roster"
	"dfs/net/cluster"
)

// A reader's mount serves, although it is marked read-only.
func TestMountOfAReaderIsReady(t *testing.T) {
	for _, role := range []cluster.Role{cluster.Admin, cluster.User, cluster.Reader} {
		d := Mount{MountDeps: MountDeps{Roster: roster.New(peerID(1), []cluster.Member{{ID: peerID(1), Role: role}})}}
		if d.MarkedBriefly() {
			t.Errorf("%v: nothing is marked", role)
		}
		d.markedReadOnly.Store(true)
		if d.MarkedBriefly() != (role != cluster.Reader) {
			t.Errorf("%v: the mark passes: %v", role, d.MarkedBriefly())
		}
	}
}
