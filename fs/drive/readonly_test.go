package drive

import (
	"testing"

	"dfs/cluster/roster"
	"dfs/net/cluster"
)

// A reader's mount serves, although it is marked read-only.
func TestMountOfAReaderIsReady(t *testing.T) {
	for _, role := range []cluster.Role{cluster.Admin, cluster.User, cluster.Reader} {
		mount := Mount{MountDeps: MountDeps{
			Roster: roster.New(peerID(1), []cluster.Member{{ID: peerID(1), Role: role}}),
		}}
		if mount.MarkedBriefly() {
			t.Errorf("%v: nothing is marked", role)
		}
		mount.markedReadOnly.Store(true)
		if mount.MarkedBriefly() != (role != cluster.Reader) {
			t.Errorf("%v: the mark passes: %v", role, mount.MarkedBriefly())
		}
	}
}
