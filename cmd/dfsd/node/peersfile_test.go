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
func TestPeersFileAddressOverridesLoggedAddress(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"))
		b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken())
		b.stop()
		a.stop()

		moved := startPeer(t, a.dataDir) // neither peer knows the other's present address
		text, err := os.ReadFile(b.Node.data.PartPath(datadir.PeersFile))
		must(t, err)
		updated := bytes.ReplaceAll(text, []byte(a.net.Addr()), []byte(moved.net.Addr()))
		if bytes.Equal(updated, text) {
			t.Fatalf("%s is not in the peers file: %s", a.net.Addr(), text)
		}
		must(t, os.WriteFile(b.Node.data.PartPath(datadir.PeersFile), updated, 0o600))

		startPeer(t, b.dataDir)
	})
}

// The peers file still names a removed peer if the daemon ends right after the removal.
func TestRemovedPeerIsRefusedDespiteStalePeersFile(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"))
		b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken())

		b.stop()
		a.waitUntil("it is seen as dead", a.seesInState(b, cluster.Dead))
		_, err := a.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "b"})
		must(t, err)

		a.stop()
		must(t, a.Node.data.SavePeers(b.roster)) // as if no tick had come since the removal

		a = startPeer(t, a.dataDir, a.withSamePort)
		b.expectRefusedOnReturn()
		if known := a.Node.data.ReadPeers(); len(known) != 1 {
			t.Errorf("the peers file has %v", known)
		}
	})
}
