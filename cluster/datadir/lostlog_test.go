package datadir

import (
	"os"
	"path/filepath"
	"testing"

	"dfs/blockstore/disk"
)

// Before a recovery, other peers can replace damaged parts. Afterwards these parts may have the only copy of a change.
func TestRecoveryKeepsDamagedParts(t *testing.T) {
	d := &Dir{Path: t.TempDir()}
	parts := []string{"log", "state", CheckpointDir}
	for _, part := range parts {
		if err := os.MkdirAll(filepath.Join(d.PartPath(part), "old"), 0o700); err != nil {
			t.Fatal(err)
		}
		if _, err := disk.Quarantine(d.PartPath(part), "old"); err != nil {
			t.Fatal(err)
		}
	}

	if err := d.FinishRecovery(); err != nil {
		t.Fatal(err)
	}
	for _, part := range parts {
		if err := disk.DropQuarantined(d.PartPath(part)); err != nil ||
			len(disk.QuarantineDirs(d.PartPath(part))) != 1 {
			t.Errorf("the damaged %s was not kept: %v", part, err)
		}
	}
}
