package integration

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"dfs/blockstore/disks"
	"dfs/integration/harness"
)

func wantFilesInDir(t *testing.T, dir string, want map[string][]byte) {
	t.Helper()
	for name, data := range want {
		if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || !bytes.Equal(got, data) {
			t.Fatalf("%s: %d of %d bytes, %v", name, len(got), len(data), err)
		}
	}
}

// One of two peers has rot that nobody has noticed. The other one, which has the only vote, leaves.
func TestLeaveHealsTheLastCopyFirst(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Args: []string{"--plane", "off"}})
	leaver, keeper := c.Peer(1), c.Peer(2)
	data := seededBytes(1, 1<<20)
	for _, name := range []string{"saved", "lost"} {
		must(t, writeSynced(leaver.Path(name), data))
	}
	ctlOK(t, leaver, "wait", "durable", leaver.Mount)

	for name, peers := range map[string][]*harness.Peer{"/saved": {keeper}, "/lost": {keeper, leaver}} {
		where, err := leaver.Admin.Where(t.Context(), name)
		must(t, err)
		for _, p := range peers {
			path, _, blocksOffset := findExtentRecord(t, p, where.Extents[0].ID)
			flipBit(t, path, blocksOffset+1000, 0)
		}
	}

	out, code := leaver.Dfsd("leave", "--yes")
	leaver.MarkRemoved()
	wantFilesInDir(t, keeper.Mount, map[string][]byte{"saved": data})
	if code != 0 || !strings.Contains(out, "verifying the remaining") || !strings.Contains(out, "bad in all their") {
		t.Errorf("leave (%d):\n%s", code, out)
	}
}

// The same block is bad in both data shards of a stripe, and too few peers remain for the stripe.
func TestLeaveKeepsReadablePartsOfDamagedStripe(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{Args: []string{"--plane", "off"}})
	p := c.Peer(1)

	data := seededBytes(1, 1<<20)
	must(t, os.Mkdir(p.Path("tree"), 0o755))
	ctlOK(t, p, "layout", "set", p.Path("tree"), "ec=2+1")
	must(t, writeSynced(p.Path("tree", "lost"), data))
	ctlOK(t, p, "layout", "convert", "--wait", p.Path("tree"))
	ctlOK(t, p, "snapshot", "create", p.Mount, "before")

	where, err := p.Admin.Where(t.Context(), "/tree/lost")
	must(t, err)
	for _, e := range where.Extents {
		for i := 1; i <= 3; i++ {
			if path, _, blocksOffset := findExtentRecord(t, c.Peer(i), e.ID); path != "" {
				flipBit(t, path, blocksOffset+100_000, 0)
			}
		}
	}

	for _, leaver := range []*harness.Peer{c.Peer(3), c.Peer(2)} {
		out, code := leaver.Dfsd("leave", "--yes")
		leaver.MarkRemoved()
		if code != 0 || !strings.Contains(out, "bad in all their") {
			t.Fatalf("leave (%d):\n%s", code, out)
		}
	}

	p.Terminate() // empties the kernel's cache
	p.Restart()
	for _, path := range []string{p.Path("tree", "lost"), p.Path(".snapshots", "before", "tree", "lost")} {
		f, err := os.Open(path)
		must(t, err)
		defer f.Close()
		failedReads := 0
		b := make([]byte, 64<<10)
		for off := 0; off < len(data); off += len(b) {
			if _, err := f.ReadAt(b, int64(off)); errors.Is(err, syscall.EIO) {
				failedReads++
			} else if err != nil || !bytes.HasPrefix(data[off:], b) {
				t.Fatalf("%s has other bytes at %d: %v", path, off, err)
			}
		}
		if failedReads != 2 {
			t.Errorf("%s: %d reads fail, want 2", path, failedReads)
		}
	}

	if out, code := p.Ctl("fsck"); code == 0 || !strings.Contains(out, "tree/lost") {
		t.Errorf("fsck (%d):\n%s", code, out)
	}
}

// Repair rewrites edited files and those of snapshots, and so needs the room of their old copies.
func TestReturnedDiskRestoresCopiesOnNearlyFullDrive(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{
		Args: []string{"--plane", "off", "--capacity", "8M", "--repair-after", "1s"}})
	p := c.Peer(1)
	disk := t.TempDir()
	ctlOK(t, p, "disk", "add", disk+":64M")
	ctlOK(t, c.Peer(2), "disk", "add", t.TempDir()+":64M")

	edited, removed := map[string][]byte{}, map[string][]byte{}
	for i := range 44 {
		name := fmt.Sprint("f", i)
		data := seededBytes(uint64(i), 1<<20)
		eventually(t, "a write", func() error { return writeSynced(p.Path(name), data) })
		if i%2 == 0 {
			removed[name] = data
			continue
		}
		edited[name] = data
		f, err := os.OpenFile(p.Path(name), os.O_WRONLY|os.O_SYNC, 0)
		must(t, err)
		data[500_000]++
		_, err = f.WriteAt(data[500_000:500_001], 500_000)
		must(t, errors.Join(err, f.Close()))
	}

	ctlOK(t, p, "snapshot", "create", p.Mount, "before")
	for name := range removed {
		must(t, os.Truncate(p.Path(name), 0))
	}
	c.WaitHealthy()

	awaitBelowTarget := func(what string, accept func(bytes int64) bool) {
		eventually(t, what, func() error {
			if st := p.Status(); !accept(st.Repair.BytesBelowTarget) {
				return fmt.Errorf("%+v, %+v", st.Repair, st.Self.Disks)
			}
			return nil
		})
	}

	store := filepath.Join(disk, disks.Folder)
	must(t, os.Rename(store, store+".away"))
	awaitBelowTarget("the disk's copies to be given up", func(n int64) bool { return n > 28<<20 })
	eventually(t, "repair to use the other disk", func() error {
		if p.CountInLog("made missing copies") == 0 {
			return errors.New("it has not begun")
		}
		return nil
	})

	must(t, os.Rename(store+".away", store))
	awaitBelowTarget("all copies", func(n int64) bool { return n == 0 })
	eventually(t, "a write", func() error { return writeSynced(p.Path("new"), seededBytes(99, 8<<20)) })

	c.Peer(2).Terminate()
	p.Terminate() // empties the kernel's cache
	p.Restart()
	wantFilesInDir(t, p.Mount, edited)
	wantFilesInDir(t, p.Path(".snapshots", "before"), removed)
}

func TestFullDriveConvertsToStripes(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{
		Copies: 2,
		Args:   []string{"--plane", "off", "--capacity", "80M"},
	})
	p := c.Peer(1)
	must(t, os.Mkdir(p.Path("tree"), 0o755))

	tree := modelTree{t: t, cluster: c, want: map[string][]byte{}}
	for {
		name := fmt.Sprint("f", len(tree.want))
		data := seededBytes(uint64(len(tree.want)), 1<<20)
		err := writeSynced(p.Path("tree", name), data)
		if errors.Is(err, syscall.ENOSPC) {
			must(t, os.Truncate(p.Path("tree", name), 0))
			break
		}
		must(t, err)
		tree.want[name] = data
	}

	ctlOK(t, p, "layout", "set", p.Path("tree"), "ec=2+1")
	ctlOK(t, p, "layout", "convert", "--wait", p.Path("tree"))

	if striped, total := tree.countStriped(1); striped != total {
		t.Errorf("%d of %d extents are in stripes", striped, total)
	}
	tree.verifyOn(2)
	eventually(t, "a write", func() error { return writeSynced(p.Path("new"), seededBytes(99, 8<<20)) })
}

// A peer is restored from a backup that has files which were deleted since. Their writer still runs.
func TestRestoredPeerDeletesFreedBlocks(t *testing.T) {
	harness.Parallel(t)
	t.Run("snapshot", func(t *testing.T) { checkRestoreWithFreedBlocks(t, false) })
	t.Run("log", func(t *testing.T) { checkRestoreWithFreedBlocks(t, true) })
}

// checkRestoreWithFreedBlocks restores a peer from a copy of its data directory. A new leader does not know that the
// peer was set back, and sends it the log.
func checkRestoreWithFreedBlocks(t *testing.T, newLeader bool) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{Copies: 3, Args: []string{"--plane", "off"}})
	writer, p := c.Peer(2), c.Peer(3)
	awaitStored := func(want int64) {
		eventually(t, "the stored bytes", func() error {
			if got := p.Status().Self.Disks[0].StoredBytes; got != want {
				return fmt.Errorf("%d, want %d", got, want)
			}
			return nil
		})
	}

	data := seededBytes(1, 1<<20)
	for _, name := range []string{"kept", "cut", "deleted"} {
		must(t, writeSynced(writer.Path(name), data))
	}
	awaitStored(3 << 20)

	p.Terminate()
	backup := filepath.Join(t.TempDir(), "backup")
	harness.Shell(t, "/", `cp -a "$0" "$1"`, p.Data, backup)
	p.Restart()

	must(t, errors.Join(os.Truncate(writer.Path("cut"), 1<<19), os.Remove(writer.Path("deleted"))))
	ctlOK(t, writer, "trash", "empty", writer.Mount, "--yes")
	awaitStored(3 << 19)
	for _, name := range []string{"a", "b"} { // the reports of their syncs also confirm the deletes
		must(t, os.WriteFile(writer.Path(name), data, 0o644))
		ctlOK(t, writer, "wait", "durable", writer.Mount)
	}

	p.Terminate()
	harness.Shell(t, "/", `rm -r "$0" && cp -a "$1" "$0"`, p.Data, backup)
	if newLeader {
		c.Peer(1).Kill()
		c.Peer(1).Restart()
	}

	p.Up()
	eventually(t, "the restored peer", func() error { // its daemon may start twice
		if out, code := p.Ctl("wait", "ready", "--timeout", "10s"); code != 0 {
			return errors.New(out)
		}
		return nil
	})

	c.WaitHealthy()
	awaitStored(7 << 19)
	ctlOK(t, p, "fsck")
	awaitStored(7 << 19)
}
