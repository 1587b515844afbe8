package node

import (
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"dfs/blockstore"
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

// createPaths creates directories, whose paths end with a slash, and empty files.
func (peer *testPeer) createPaths(paths ...string) {
	peer.t.Helper()
	for _, p := range paths {
		typ := meta.File
		if strings.HasSuffix(p, "/") {
			typ = meta.Dir
		}
		dir, name := path.Split(path.Clean(p))
		must(peer.t, peer.applyOp(meta.Create{Dir: peer.inoAt(dir), Name: name, Type: typ, Mode: 0o755}))
	}
}

func (peer *testPeer) inoAt(path string) meta.Ino {
	peer.t.Helper()
	stat, err := peer.Stat(peer.t.Context(), path)
	must(peer.t, err)
	return meta.Ino(stat.Ino)
}

func (peer *testPeer) mustSetLayout(path, text string) {
	peer.t.Helper()
	_, err := peer.SetLayout(peer.t.Context(), path, text)
	must(peer.t, err)
}

// checkRedundancies compares the first setting of each path's layout, such as "copies=3".
func (peer *testPeer) checkRedundancies(wantByPath map[string]string) {
	peer.t.Helper()
	for path, want := range wantByPath {
		layout, err := peer.Layout(peer.t.Context(), path)
		must(peer.t, err)
		if got, _, _ := strings.Cut(layout.Text, ","); got != want {
			peer.t.Errorf("%s has %s, want %s", path, got, want)
		}
	}
}

func TestConvertSparesSaferSubdirectoriesAndRaisesWeakerOnes(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a := startPeer(t, filepath.Join(t.TempDir(), "a"))
		a.createPaths("/top/", "/top/safer/", "/top/safer/weaker/", "/top/weaker/", "/top/weaker/safer/", "/top/equal/")
		a.mustSetLayout("/top/safer/weaker", "copies=1")
		a.mustSetLayout("/top/safer", "copies=3")
		a.mustSetLayout("/top/weaker/safer", "ec=4+2")
		a.mustSetLayout("/top/weaker", "copies=1")
		a.mustSetLayout("/top/equal", "ec=2+1")
		a.createPaths("/top/safer/f", "/top/safer/linked", "/top/safer/weaker/f", "/top/weaker/f", "/top/safer/sub/")
		must(t, a.applyOp(meta.Link{Ino: a.inoAt("/top/safer/linked"), Dir: a.inoAt("/top"), Name: "linked"}))
		a.mustSetLayout("/top", "copies=2")

		doc, err := a.ConvertLayout(t.Context(), "/top")

		want := admin.UnchangedLayouts{Linked: 1, Spared: []admin.SparedDir{
			{Path: "/top/safer", Layout: "copies=3,policy=balanced,unit=4M"},
			{Path: "/top/weaker/safer", Layout: "ec=4+2,policy=balanced,unit=4M"},
		}}
		if err != nil || !reflect.DeepEqual(doc.Unchanged, want) {
			t.Errorf("got %+v (%v), want %+v", doc.Unchanged, err, want)
		}
		a.convertAndWait("/top") // it passes on the changes of the first one
		a.checkRedundancies(map[string]string{
			"/top/safer":          "copies=3",
			"/top/safer/f":        "copies=3",
			"/top/safer/sub":      "copies=3",
			"/top/linked":         "copies=3",
			"/top/weaker/safer":   "ec=4+2",
			"/top/safer/weaker":   "copies=2",
			"/top/safer/weaker/f": "copies=2",
			"/top/weaker/f":       "copies=2",
			"/top/equal":          "copies=2",
		})
	})
}

func TestConvertLowersSubdirectoriesThatWaitToInherit(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a := startPeer(t, filepath.Join(t.TempDir(), "a"))
		a.createPaths("/top/", "/top/a/", "/top/a/b/", "/top/a/b/f")
		a.mustSetLayout("/top", "copies=1")
		a.checkRedundancies(map[string]string{"/top/a": "copies=auto"})

		doc, err := a.ConvertLayout(t.Context(), "/top")

		if err != nil || len(doc.Unchanged.Spared) > 0 || doc.Files != 1 {
			t.Errorf("got %+v (%v), want one file and nothing spared", doc, err)
		}
		a.checkRedundancies(map[string]string{"/top/a": "copies=1", "/top/a/b/f": "copies=1"})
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

func TestReplicaSpaceCountsOnlyFilesThatFollow(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"))
		startPeer(t, filepath.Join(dir, "b"), a.withNewToken())
		a.createPaths("/top/", "/top/follows/", "/top/own/")
		a.mustSetLayout("/top/own", "copies=1")
		moveInto := func(dir string, blocks int) {
			ino := a.writeFile("f", testBlocks(blocks))
			must(t, a.applyOp(meta.Rename{OldDir: meta.Root, OldName: "f", NewDir: a.inoAt(dir), NewName: "f"}))
			must(t, a.applyOp(meta.Link{Ino: ino, Dir: a.inoAt(dir), Name: "link"}))
		}
		moveInto("/top", 10)
		moveInto("/top/follows", 20)
		moveInto("/top/own", 40)
		startPeer(t, filepath.Join(dir, "c"), a.withNewToken())
		a.waitUntil("all files have two replicas", a.isDurable)
		time.Sleep(10 * time.Second) // for the reports of free space, on the fake clock

		raise := admin.ReplicaSpace{Fits: admin.FitsYes, NeededBytes: 30 * blockstore.Size}
		for text, want := range map[string]admin.ReplicaSpace{
			"copies=3": raise,
			"copies=2": {},
			"copies=1": {},
			"ec=4+2":   {},
			"trash=1d": {},
		} {
			if got, err := a.ReplicaSpace(t.Context(), "/top", text); err != nil || got != want {
				t.Errorf("%s: got %+v (%v), want %+v", text, got, err, want)
			}
		}

		a.mustSetLayout("/top", "ec=2+1") // the files have yet to follow it
		if plan, err := a.PlanLayout(t.Context(), "/top", "copies=3"); err != nil || plan.Replicas != raise {
			t.Errorf("after another change: got %+v (%v), want %+v", plan.Replicas, err, raise)
		}

		a.mustSetLayout("/top", "ec=2+2") // as safe as copies=3, but the data still has two replicas
		if got, err := a.ReplicaSpace(t.Context(), "/top", "copies=3"); err != nil || got != raise {
			t.Errorf("instead of stripes: got %+v (%v), want %+v", got, err, raise)
		}
		if got, err := a.ReplicaSpace(t.Context(), "/top", "copies=2"); err != nil || got != (admin.ReplicaSpace{}) {
			t.Errorf("without further replicas: got %+v (%v), want no check", got, err)
		}
	})
}
