package node

import (
	"path/filepath"
	"testing"

	"dfs/cluster/admin"
	"dfs/cluster/identity"
	"dfs/cluster/keyring"
	"dfs/cluster/state"
	"dfs/net/testenv"
)

// currentKeys returns the wrapping key in a peer's state, and the data keys as they are stored.
func (peer *testPeer) currentKeys() (generation uint32, key identity.ClusterSecret, stored []state.DataKey) {
	peer.t.Helper()
	must(peer.t, peer.store.ReadFacts(func(v state.View) (err error) {
		if generation, key, err = keyring.WrappingKey(peer.id, v); err == nil {
			stored, err = v.DataKeys()
		}
		return err
	}))
	return generation, key, stored
}

// After a rotation and after a removal, no retired key opens a stored data key. A peer that was away and one that joins
// later read old files.
func TestRetiredWrappingKeysOpenNoDataKey(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"))
		b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken())
		a.writeFile("f", testBlocks(7))

		retired := []identity.ClusterSecret{a.id.Secret}
		checkKeys := func(peer *testPeer, want uint32) {
			t.Helper()
			peer.waitUntil("it has the next keys", func() bool {
				generation, _, _ := peer.currentKeys()
				return generation == want
			})
			_, key, stored := peer.currentKeys()
			for _, k := range stored {
				for i, old := range retired {
					if _, err := identity.UnwrapDataKey(old, a.id.Cluster, k.Generation, k.Wrapped); err == nil {
						t.Errorf("wrapping key %d opens data key %d", i, k.Generation)
					}
				}
			}
			retired = append(retired, key)
			if len(stored) != int(want) {
				t.Errorf("%d data keys, want %d", len(stored), want)
			}
			peer.waitUntil("it reads the old file", func() bool { return peer.storesFile("/f", testBlocks(7)) })
		}
		checkKeys(b, 1)

		b.stop()
		_, err := a.Encrypt(t.Context(), true)
		must(t, err)
		b = startPeer(t, b.dataDir)
		checkKeys(b, 2)

		b.stop()
		a.waitUntil("b is removed", func() bool {
			removal, err := a.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "b", Yes: true})
			return err == nil && removal.Removed
		})
		a.waitUntil("it has replaced the keys", func() bool {
			generation, _, _ := a.currentKeys()
			return generation == 3
		})
		if a.store.ReadFacts(func(v state.View) error { _, err := keyring.DataKeys(b.id, v); return err }) == nil {
			t.Error("the removed peer's identity opens the data keys")
		}

		checkKeys(startPeer(t, filepath.Join(dir, "c"), a.withNewToken()), 3)
	})
}
