package node

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"dfs/cluster/admin"
	"dfs/cluster/datadir"
	"dfs/net/cluster"
)

// The log has each peer's address at its last start, and the peers file has the address at which the others last
// reached it.
func TestTheBookKnowsBetterThanTheLogWhereOthersAre(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := up(t, filepath.Join(dir, "a"))
		b := up(t, filepath.Join(dir, "b"), a.token())
		b.stop()
		a.stop()

		moved := up(t, a.data) // neither peer knows the other's present address
		text, err := os.ReadFile(b.Node.data.PartPath(datadir.PeersFile))
		must(t, err)
		now := bytes.ReplaceAll(text, []byte(a.net.Addr()), []byte(moved.net.Addr()))
		if bytes.Equal(now, text) {
			t.Fatalf("%s is not in the peers file: %s", a.net.Addr(), text)
		}
		must(t, os.WriteFile(b.Node.data.PartPath(datadir.PeersFile), now, 0o600))

		up(t, b.data)
	})
}

// The peers file still names a removed peer if the daemon ends right after the removal.
func TestARemovedPeerInThePeersFileIsTurnedAway(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := up(t, filepath.Join(dir, "a"))
		b := up(t, filepath.Join(dir, "b"), a.token())

		b.stop()
		a.until("it is seen as dead", a.sees(b, cluster.Dead))
		_, err := a.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "b"})
		must(t, err)

		a.stop()
		must(t, a.Node.data.SavePeers(b.roster)) // as if no tick had come since the removal

		a = up(t, a.data, a.samePort)
		b.isTurnedAway()
		if known := a.Node.data.ReadPeers(); len(known) != 1 {
			t.Errorf("the peers file has %v", known)
		}
	})
}
