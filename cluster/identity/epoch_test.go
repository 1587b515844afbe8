package identity_test

import (
	"path/filepath"
	"testing"
	"time"

	"dfs/cluster/identity"
	"dfs/net/cluster"
)

// A machine that joins a recovered cluster receives and saves its epoch. A version without epochs is refused before
// it becomes a member.
func TestJoinerOfRecoveredClusterGetsEpoch(t *testing.T) {
	epoch := cluster.Epoch{}.Next(7, 3, time.Now())
	c := newClusterInEpoch(t, epoch)
	token := c.createToken(1)
	if reply, err := identity.JoinAsOldVersion(t.Context(), token, newKey(t), c.now); err == nil ||
		len(c.members) != 1 {
		t.Fatalf("an old version joined: %+v, %d members", reply, len(c.members))
	}

	joiner, _, err := c.join(t, token, newKey(t))
	if err != nil {
		t.Fatal(err)
	}

	dir := filepath.Join(t.TempDir(), "identity")
	if err := joiner.Save(dir); err != nil {
		t.Fatal(err)
	}
	loaded, err := identity.Load(dir, c.now)
	if err != nil || loaded.Epoch != epoch {
		t.Fatalf("%+v, %v, want %+v", loaded.Epoch, err, epoch)
	}

	if err := identity.SaveEpoch(dir, cluster.Epoch{}); err != nil {
		t.Fatal(err)
	}
	if loaded, err = identity.Load(dir, c.now); err != nil || !loaded.Epoch.IsZero() {
		t.Fatalf("%+v, %v", loaded.Epoch, err)
	}
}

// ParseEpoch reads back every epoch and refuses other texts.
func TestEpochTextRoundTrip(t *testing.T) {
	for _, e := range []cluster.Epoch{
		{},
		cluster.Epoch{}.Next(1, 1, time.Now()),
		cluster.Epoch{Number: 99}.Next(1, 1, time.Now()),
	} {
		if parsed, err := cluster.ParseEpoch(e.String()); err != nil || !parsed.Same(e) {
			t.Errorf("%s became %s, %v", e, parsed, err)
		}
	}
	for _, text := range []string{"", "1", "1-", "0-aaaaaaaa", "01-aaaaaaaa", "1-aaaaaaa", "1-aaaaaaaa-",
		"-1-aaaaaaaa", "1-AAAAAAAA"} {
		if e, err := cluster.ParseEpoch(text); err == nil {
			t.Errorf("%q is epoch %s", text, e)
		}
	}
}
