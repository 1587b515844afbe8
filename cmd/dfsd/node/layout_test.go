package node

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"dfs/cluster/admin"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// convertAndWait converts a directory, and returns when that has ended.
func (peer *testPeer) convertAndWait(path string) admin.Conversion {
	peer.t.Helper()
	doc, err := peer.ConvertLayout(peer.t.Context(), path)
	must(peer.t, err)
	peer.waitUntil("the conversion has ended", func() bool {
		doc, err = peer.Conversion(peer.t.Context(), path)
		must(peer.t, err)
		return !doc.Running
	})
	return doc
}

func TestConvertTakesEachFileBelowTheDirectoryOnce(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a := startPeer(t, filepath.Join(t.TempDir(), "a"))
		must(t, a.applyOp(meta.Create{Dir: meta.Root, Name: "empty", Type: meta.Dir, Mode: 0o755}))
		const files = 20 // enough for the walk over the whole drive to pack them
		for i := range files {
			ino := a.writeFile(fmt.Sprint(i), testBlocks(2))
			must(t, a.applyOp(meta.Link{Ino: ino, Dir: meta.Root, Name: fmt.Sprint("link", i)}))
		}

		a.waitUntil("the files are on disk", func() bool {
			v := a.store.FullView(0)
			defer v.Close()
			inos, err := v.UnsyncedInos(0, 1)
			must(t, err)
			return len(inos) == 0
		})

		if doc := a.convertAndWait("/empty"); doc.Files != 0 || doc.Packed != 0 {
			t.Errorf("an empty directory: %+v", doc)
		}
		if doc := a.convertAndWait("/"); doc.Files != files || doc.Packed != files {
			t.Errorf("%d files with two names each: %+v", files, doc)
		}
		if plan, err := a.PlanLayout(t.Context(), "/", "copies=2"); err != nil || plan.Files != files {
			t.Errorf("the plan for %d files: %+v, %v", files, plan, err)
		}
	})
}

// A peer that is no admin would write stripes and packs that it can neither commit nor delete.
func TestOnlyAdminsConvertFiles(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"))
		b := startPeer(t, filepath.Join(dir, "b"), a.withRoleToken("user"))
		if doc, err := b.ConvertLayout(t.Context(), "/"); !errors.Is(err, fault.Permission) {
			t.Errorf("%+v, %v", doc, err)
		}
	})
}
