package identity_test

import (
	"path/filepath"
	"testing"

	"dfs/blockstore/disk/disktest"
	"dfs/cluster/identity"
	"dfs/cluster/identity/keylock"
)

func TestRelockLeavesNoPlainKeyAfterPowerCut(t *testing.T) {
	model := disktest.Attach(t, t.TempDir())
	d := identity.Dir{Path: filepath.Join(model.Root(), "identity")}
	if err := d.Save(newTestCluster(t).Identity); err != nil {
		t.Fatal(err)
	}

	d.Lock = keylock.NewKey()
	if err := d.Relock(true); err != nil {
		t.Fatal(err)
	}
	model.MustBeDurable() // also the zeros in the replaced files
}
