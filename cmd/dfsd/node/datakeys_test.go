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

// keysNow returns the wrapping key in a peer's state, and the data keys as they are stored.
func (l *live) keysNow() (generation uint32, key identity.ClusterSecret, stored []state.DataKey) {
	l.t.Helper()
	must(l.t, l.store.ReadFacts(func(v state.View) (err error) {
		if generation, key, err = keyring.WrappingKey(l.id, v); err == nil {
			stored, err = v.DataKeys()
		}
		return err
	}))
	return generation, key, stored
}

// After a rotation and after a removal, no retired key opens a stored data key. A peer that was away and one that joins
// later read old files.
func TestRetiredKeysOpenNothing(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	onFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := up(t, filepath.Join(dir, "a"))
		b := up(t, filepath.Join(dir, "b"), a.token())
		a.write("f", content(7))

		retired := []identity.ClusterSecret{a.id.Secret}
		check := func(x *live, want uint32) {
			t.Helper()
			x.until("it has the next keys", func() bool { g, _, _ := x.keysNow(); return g == want })
			_, key, stored := x.keysNow()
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
			x.until("it reads the old file", func() bool { return x.holds("/f", content(7)) })
		}
		check(b, 1)

		b.stop()
		_, err := a.Encrypt(t.Context(), true)
		must(t, err)
		b = up(t, b.data)
		check(b, 2)

		b.stop()
		a.until("b is removed", func() bool {
			r, err := a.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "b", Yes: true})
			return err == nil && r.Removed
		})
		a.until("it has replaced the keys", func() bool { g, _, _ := a.keysNow(); return g == 3 })
		if a.store.ReadFacts(func(v state.View) error { _, err := keyring.DataKeys(b.id, v); return err }) == nil {
			t.Error("the removed peer's identity opens the data keys")
		}

		check(up(t, filepath.Join(dir, "c"), a.token()), 3)
	})
}
