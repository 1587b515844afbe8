package integration

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
)

// fillTrash puts files of 1 MiB into the trash.
func (fx clusterFixture) fillTrash(dir string, files int) {
	fx.t.Helper()
	fx.must(os.Mkdir(dir, 0o755))
	for i := range files {
		fx.save(filepath.Join(dir, fmt.Sprint(i)), seededBytes(uint64(i), mib))
	}
	fx.must(os.RemoveAll(dir))
}

// restoreAfterDelay restores the files of fillTrash, after the leader has had time to drop them.
func (fx clusterFixture) restoreAfterDelay(dir string, files int) {
	fx.t.Helper()
	<-time.After(6 * time.Second)
	fx.ctl(1, 0, fmt.Sprint(files, " files"), "trash", "restore", dir)
}

func TestTrashOutlastsAnAbsentDisk(t *testing.T) {
	harness.Parallel(t)
	disks := t.TempDir()
	fx := clusterFixture{harness.Start(t, 2, harness.Options{Args: []string{"--capacity", "8M"}}), t}
	for i, p := range fx.Peers() {
		fx.must(os.Mkdir(filepath.Join(disks, p.Name()), 0o700))
		fx.ctl(i+1, 0, "", "disk", "add", filepath.Join(disks, p.Name())+":1G")
	}
	p, q := fx.Peer(1), fx.Peer(2)
	waitUntil(t, "the disks count", func() bool { return p.Status().Space.FreeBytes > 500*mib })

	fx.fillTrash(p.Path("a"), 10)
	fx.fillTrash(p.Path("b"), 10)

	disk := filepath.Join(disks, q.Name())
	fx.must(os.Rename(disk, disk+".away"))
	waitUntil(t, "the disk is missed", func() bool {
		out, _ := p.Ctl("status")
		return strings.Contains(out, "is missing")
	})
	fx.restoreAfterDelay(p.Path("a"), 10)
	fx.save(p.Path("more than the other disk takes"), seededBytes(1, 12*mib))

	q.Terminate() // the disk is mounted late
	q.Restart()
	fx.must(os.Rename(disk+".away", disk))
	fx.WaitHealthy()
	fx.restoreAfterDelay(p.Path("b"), 10)
	fx.wantContent(q.Path("b", "9"), seededBytes(9, mib))
}

func TestTrashOutlastsASmallSecondPeer(t *testing.T) {
	harness.Parallel(t)
	fx := clusterFixture{harness.Start(t, 1, harness.Options{}), t}
	p := fx.Peer(1)
	fx.fillTrash(p.Path("removed"), 15)
	fx.save(p.Path("film"), seededBytes(1, 40*mib))

	small := fx.AddWithFlags("--capacity", "30M")
	waitUntil(t, "the small peer is full", func() bool { return small.CountInLog("this peer is full") > 0 })
	if err := writeSynced(p.Path("new"), seededBytes(2, 8*mib)); !errors.Is(err, unix.ENOSPC) {
		t.Errorf("a write: %v", err)
	}
	fx.ctl(1, 0, "15 files", "trash", "restore", p.Path("removed"))
	if small.CountInLog("warning: the additional copies need") != 1 {
		t.Error("join has not warned")
	}
}

func TestTrashUsesTheFreeSpace(t *testing.T) {
	harness.Parallel(t)
	fx := clusterFixture{harness.Start(t, 2, harness.Options{Args: []string{"--capacity", "100M"}}), t}
	p := fx.Peer(1)
	fx.fillTrash(p.Path("thesis"), 20)
	fx.must(os.Mkdir(p.Path("guest"), 0o755))
	fx.ctl(1, 0, "", "quota", "set", p.Path("guest"), "bytes=10M")
	for i := range 10 { // with the thesis, more than the drive holds
		fx.fillTrash(p.Path("guest", fmt.Sprint(i)), 8)
	}

	fx.ctl(1, 0, "20 files", "trash", "restore", p.Path("thesis"))
	if p.Status().Trash.GaveWay == nil || fx.Peer(2).CountInLog("warning: the additional") > 0 {
		t.Errorf("%+v, or join has warned", p.Status().Trash)
	}

	f, err := os.Create(p.Path("film"))
	fx.must(err)
	fx.must(unix.Fallocate(int(f.Fd()), 0, 0, 40*mib), f.Close())
	fx.save(p.Path("film"), seededBytes(1, 30*mib))
}

func TestTrashGivesWayToADrain(t *testing.T) {
	harness.Parallel(t)
	fx := clusterFixture{harness.Start(t, 2, harness.Options{Args: []string{"--capacity", "60M"}}), t}
	p := fx.Peer(1)
	fx.ctl(1, 0, "", "layout", "set", p.Mount, "copies=1,policy=least-stored")
	fx.fillTrash(p.Path("old"), 45)
	fx.fillTrash(p.Path("new"), 5)
	fx.save(p.Path("film"), seededBytes(1, 20*mib))

	fx.Peer(2).Leave()
	fx.ctl(1, 0, "5 files", "trash", "restore", p.Path("new"))
	fx.wantContent(p.Path("film"), seededBytes(1, 20*mib))
}

// The disk gets too full for blocks, and even for new names.
func TestTrashSurvivesDiskFilledByOtherData(t *testing.T) {
	harness.Parallel(t)
	c := startSmallDiskCluster(t, 1)
	fx := clusterFixture{c.Cluster, t}
	p := c.Peer(1)
	fx.fillTrash(p.Path("a"), 60)
	c.leaveFree(1, 150*mib)
	waitUntil(t, "the disk is nearly full", func() bool { return p.CountInLog("nearly full") > 0 })

	fx.restoreAfterDelay(p.Path("a"), 60)
	fx.must(os.RemoveAll(p.Path("a")))
	waitUntil(t, "the trash gives way to a new name", func() bool {
		os.Mkdir(p.Path("new"), 0o755)
		return p.Status().Trash.GaveWay != nil
	})
}

// btrfs shows freed space late, and not at all while one of its snapshots has the bytes.
func TestTrashKeepsEntriesWhenBtrfsFreesNoSpace(t *testing.T) {
	harness.Parallel(t)
	harness.NeedFUSE(t)
	disk := harness.NewLoopDisk(t, "btrfs", 1<<30)
	fx := clusterFixture{harness.Start(t, 1, harness.Options{Data: disk.Dir}), t}
	p := fx.Peer(1)
	part := seededBytes(1, 40*mib)
	for i := range 10 {
		fx.must(writeSynced(p.Path(fmt.Sprint(i)), part), os.Remove(p.Path(fmt.Sprint(i))))
	}

	files := 0
	writeNext := func() error {
		files++
		fx.must(exec.Command("sync", "-f", disk.Dir).Run()) // or btrfs lets the store overdraw by a varying amount
		return writeSynced(p.Path(fmt.Sprint("new", files)), part)
	}
	for p.Status().Trash.GaveWay == nil {
		fx.must(writeNext())
	}

	before := p.Status().Trash.Entries
	fx.must(exec.Command("btrfs", "subvolume", "snapshot", "-r", disk.Dir, filepath.Join(disk.Dir, "before")).Run())
	err := writeNext()
	for err == nil {
		err = writeNext()
	}

	if remaining := p.Status().Trash.Entries; !errors.Is(err, unix.ENOSPC) || before < 7 || remaining < 3 {
		t.Fatalf("%d of %d entries are left: %v", remaining, before, err)
	}
	waitUntil(t, "an event names the cause", func() bool {
		out, _ := p.Ctl("events")
		return strings.Contains(out, "btrfs")
	})
}

func TestVersionsLeaveRoomForOtherPrograms(t *testing.T) {
	harness.Parallel(t)
	c := startSmallDiskCluster(t, 1)
	fx := clusterFixture{c.Cluster, t}
	p := c.Peer(1)
	fx.fillTrash(p.Path("photos"), 5)
	for i := range uint64(13) {
		fx.must(os.WriteFile(p.Path("busy"), seededBytes(i, 10*mib), 0o644))
	}

	fx.ctl(1, 0, "", "wait", "durable", p.Mount)
	if s := p.Status().Trash; s.GaveWay != nil {
		t.Fatalf("versions have gone on a roomy disk: %+v", s)
	}

	c.leaveFree(1, 300*mib)
	waitUntil(t, "versions go although no write waits", func() bool { return p.Status().Trash.Bytes < 80*mib })
	fx.ctl(1, 0, "", "trash", "restore", p.Path("busy"), "--to", p.Path("newest"))
	fx.wantContent(p.Path("newest"), seededBytes(11, 10*mib))
	fx.ctl(1, 0, "5 files", "trash", "restore", p.Path("photos"))
}

func TestStatusRestoresAFailedSaveWithHardLinks(t *testing.T) {
	harness.Parallel(t)
	programs := installForAllUsers(t)
	fx := clusterFixture{harness.Start(t, 1, harness.Options{Args: []string{"--capacity", "30M"}}), t}
	p := fx.Peer(1)
	root := shellUser{t: t, programs: programs, peer: p}
	fx.save(p.Path("doc"), seededBytes(1, 100_000))
	root.run("ln doc link; ! dd if=/dev/urandom of=doc bs=1M count=60 conv=fsync", 0, "No space left")

	var command string
	waitUntil(t, "status names the save", func() bool {
		out, _ := p.Ctl("status")
		_, rest, found := strings.Cut(out, "to get them back:\n")
		command, _, _ = strings.Cut(rest, "\n")
		return found
	})

	root.run(command, 0, "")
	fx.wantContent(p.Path("doc"), seededBytes(1, 100_000))
	fx.wantContent(p.Path("link"), seededBytes(1, 100_000))
	waitUntil(t, "status forgets the save", func() bool {
		out, _ := p.Ctl("status")
		return !strings.Contains(out, "to get them back")
	})
}
