package integration

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
)

// df returns the used and the available bytes of a directory.
func df(t *testing.T, dir string) (used, available int64) {
	t.Helper()
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		t.Fatal(err)
	}
	return int64(st.Blocks-st.Bfree) * st.Bsize, int64(st.Bavail) * st.Bsize
}

// Two small peers and a large one. All that df offers can be written. Then the drive is full, although the large peer
// is not, and every file has two copies. Files that were created after the death of a peer are freed without it.
func TestUnequalPeersStoreAllThatDfOffers(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{NoTrash: true, Args: []string{"--capacity", "24M"}})
	p, large := c.Peer(1), c.Peer(3)
	large.Terminate()
	large.Up("--capacity", "300M")
	c.WaitHealthy()

	var offered int64
	eventually(t, "the reports of all peers", func() error {
		if _, offered = df(t, p.Mount); offered < 30*mib || offered > 40*mib {
			return fmt.Errorf("df offers %d bytes", offered)
		}
		return nil
	})

	if err := os.Mkdir(p.Path("d"), 0o755); err != nil {
		t.Fatal(err)
	}
	// Synced writes have a long time limit. An abandoned put takes room on two peers for some seconds.
	f, err := os.OpenFile(p.Path("d", "promised"), os.O_CREATE|os.O_WRONLY, 0o644)
	for remaining := offered; remaining > 0 && err == nil; remaining -= 2 * mib {
		_, err = f.Write(seededBytes(1, int(min(remaining, 2*mib))))
		err = errors.Join(err, f.Sync())
	}
	if err = errors.Join(err, f.Close()); err != nil {
		t.Fatalf("df has offered %d bytes: %v", offered, err)
	}

	for i := 0; ; i++ {
		name := p.Path("d", fmt.Sprint(i))
		if err := writeFile(name, seededBytes(uint64(i), 400_000)); errors.Is(err, syscall.ENOSPC) {
			if err := os.Remove(name); err != nil {
				t.Fatal(err)
			}
			break
		} else if err != nil || i == 40 {
			t.Fatalf("file %d: %v", i, err)
		}
	}

	if n := p.Status().Repair.ExtentsBelowTarget; n > 0 {
		t.Errorf("%d extents have too few copies", n)
	}

	awaitUsage := func(minBytes, maxBytes int64) {
		t.Helper()
		eventually(t, "df", func() error {
			if used, _ := df(t, p.Mount); used < minBytes || used > maxBytes {
				return fmt.Errorf("%d bytes are used, want %d to %d", used, minBytes, maxBytes)
			}
			for _, peer := range p.Status().Peers { // df shows a deletion before it is carried out
				if peer.StoredBytes > maxBytes {
					return fmt.Errorf("%s still stores %d bytes", peer.Name, peer.StoredBytes)
				}
			}
			return nil
		})
	}

	if err := os.RemoveAll(p.Path("d")); err != nil {
		t.Fatal(err)
	}
	awaitUsage(0, 0)

	large.Kill()
	if err := os.Mkdir(p.Path("first change"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := writeFile(p.Path("new"), seededBytes(2, 8*mib)); err != nil {
		t.Fatal(err)
	}
	awaitUsage(8*mib, 9*mib)

	if err := os.Remove(p.Path("new")); err != nil {
		t.Fatal(err)
	}
	awaitUsage(0, 0)
}

// A peer starts on a disk that is mostly taken. When the other data is deleted, the peer uses that space.
func TestCapacityFollowsTheDisk(t *testing.T) {
	harness.Parallel(t)
	c := startSmallDiskCluster(t, 1)
	p := c.Peer(1)
	p.Terminate()
	c.leaveFree(1, 300*mib)
	p.Up()
	p.WaitReady()

	if _, available := df(t, p.Mount); available > 50*mib {
		t.Fatalf("df offers %d bytes", available)
	}

	c.leaveFree(1, 900*mib)
	eventually(t, "more room", func() error {
		if _, available := df(t, p.Mount); available < 500*mib {
			return fmt.Errorf("df offers %d bytes", available)
		}
		return nil
	})
}

// Other data takes the last byte of a disk. The daemon ends with its message, and returns with all files.
func TestDaemonRecoversFromSuddenlyFullDisk(t *testing.T) {
	harness.Parallel(t)
	harness.NeedFUSE(t)
	disk := t.TempDir()
	if err := unix.Mount("tmpfs", disk, "tmpfs", 0, "size=600m"); err != nil {
		harness.SkipOrFail(t, "cannot mount a tmpfs: "+err.Error())
	}
	t.Cleanup(func() { unix.Unmount(disk, unix.MNT_DETACH) })

	c := harness.Start(t, 1, harness.Options{Data: disk})
	p := c.Peer(1)
	if err := writeFile(p.Path("f"), seededBytes(1, mib)); err != nil {
		t.Fatal(err)
	}

	for i := range 60 { // the state's next table is larger than the files that an ending daemon deletes
		name := p.Path(fmt.Sprint(i))
		if err := errors.Join(writeFile(name, nil),
			unix.Setxattr(name, "user.a", seededBytes(uint64(i), 60_000), 0)); err != nil {
			t.Fatal(err)
		}
	}

	oldPID := p.Daemon()
	if err := writeSynced(p.Path("last"), nil); err != nil {
		t.Fatal(err)
	}
	eventually(t, "a full disk", func() error { // tmpfs refuses the size if the daemon has just written more
		used, _ := df(t, disk)
		return unix.Mount("tmpfs", disk, "tmpfs", unix.MS_REMOUNT, fmt.Sprint("size=", used))
	})

	eventually(t, "the end of the daemon", func() error {
		os.Chmod(p.Path("f"), 0o600)
		if p.Daemon() == oldPID {
			return errors.New("it goes on")
		}
		return nil
	})

	if err := unix.Mount("tmpfs", disk, "tmpfs", unix.MS_REMOUNT, "size=600m"); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the file", func() error { _, err := os.ReadFile(p.Path("f")); return err })
	if p.CountInLog("SIGBUS") > 0 || p.CountInLog("no space") == 0 {
		t.Error("the log does not say why the daemon ended")
	}
}
