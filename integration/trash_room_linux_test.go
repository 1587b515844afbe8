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

// discard puts files of 1 MiB into the trash.
func (b bin) discard(dir string, files int) {
	b.t.Helper()
	b.must(os.Mkdir(dir, 0o755))
	for i := range files {
		b.save(filepath.Join(dir, fmt.Sprint(i)), content(uint64(i), mib))
	}
	b.must(os.RemoveAll(dir))
}

// comesBack restores the files of discard, after the leader has had time to drop them.
func (b bin) comesBack(dir string, files int) {
	b.t.Helper()
	<-time.After(6 * time.Second)
	b.ctl(1, 0, fmt.Sprint(files, " files"), "trash", "restore", dir)
}

func TestTrashOutlastsAnAbsentDisk(t *testing.T) {
	harness.Together(t)
	disks := t.TempDir()
	b := bin{harness.Start(t, 2, harness.Options{Args: []string{"--capacity", "8M"}}), t}
	for i, p := range b.Peers() {
		b.must(os.Mkdir(filepath.Join(disks, p.Name()), 0o700))
		b.ctl(i+1, 0, "", "disk", "add", filepath.Join(disks, p.Name())+":1G")
	}
	p, q := b.Peer(1), b.Peer(2)
	until(t, "the disks count", func() bool { return p.Status().Space.FreeBytes > 500*mib })

	b.discard(p.Path("a"), 10)
	b.discard(p.Path("b"), 10)

	disk := filepath.Join(disks, q.Name())
	b.must(os.Rename(disk, disk+".away"))
	until(t, "the disk is missed", func() bool {
		out, _ := p.Ctl("status")
		return strings.Contains(out, "is missing")
	})
	b.comesBack(p.Path("a"), 10)
	b.save(p.Path("more than the other disk takes"), content(1, 12*mib))

	q.Terminate() // the disk is mounted late
	q.Restart()
	b.must(os.Rename(disk+".away", disk))
	b.WaitHealthy()
	b.comesBack(p.Path("b"), 10)
	b.has(q.Path("b", "9"), content(9, mib))
}

func TestTrashOutlastsASmallSecondPeer(t *testing.T) {
	harness.Together(t)
	b := bin{harness.Start(t, 1, harness.Options{}), t}
	p := b.Peer(1)
	b.discard(p.Path("removed"), 15)
	b.save(p.Path("film"), content(1, 40*mib))

	small := b.AddWithFlags("--capacity", "30M")
	until(t, "the small peer is full", func() bool { return small.CountInLog("this peer is full") > 0 })
	if err := writeSynced(p.Path("new"), content(2, 8*mib)); !errors.Is(err, unix.ENOSPC) {
		t.Errorf("a write: %v", err)
	}
	b.ctl(1, 0, "15 files", "trash", "restore", p.Path("removed"))
	if small.CountInLog("warning: the further copies need") != 1 {
		t.Error("join has not warned")
	}
}

func TestTrashUsesTheFreeSpace(t *testing.T) {
	harness.Together(t)
	b := bin{harness.Start(t, 2, harness.Options{Args: []string{"--capacity", "100M"}}), t}
	p := b.Peer(1)
	b.discard(p.Path("thesis"), 20)
	b.must(os.Mkdir(p.Path("guest"), 0o755))
	b.ctl(1, 0, "", "quota", "set", p.Path("guest"), "bytes=10M")
	for i := range 10 { // with the thesis, more than the drive holds
		b.discard(p.Path("guest", fmt.Sprint(i)), 8)
	}

	b.ctl(1, 0, "20 files", "trash", "restore", p.Path("thesis"))
	if p.Status().Trash.GaveWay == nil || b.Peer(2).CountInLog("warning: the further") > 0 {
		t.Errorf("%+v, or join has warned", p.Status().Trash)
	}

	f, err := os.Create(p.Path("film"))
	b.must(err)
	b.must(unix.Fallocate(int(f.Fd()), 0, 0, 40*mib), f.Close())
	b.save(p.Path("film"), content(1, 30*mib))
}

func TestTrashGivesWayToADrain(t *testing.T) {
	harness.Together(t)
	b := bin{harness.Start(t, 2, harness.Options{Args: []string{"--capacity", "60M"}}), t}
	p := b.Peer(1)
	b.ctl(1, 0, "", "layout", "set", p.Mount, "copies=1,policy=least-stored")
	b.discard(p.Path("old"), 45)
	b.discard(p.Path("new"), 5)
	b.save(p.Path("film"), content(1, 20*mib))
	b.Peer(2).Leave()
	b.ctl(1, 0, "5 files", "trash", "restore", p.Path("new"))
	b.has(p.Path("film"), content(1, 20*mib))
}

// The disk gets too full for blocks, and even for new names.
func TestTrashOutlastsADownload(t *testing.T) {
	harness.Together(t)
	c := newCrowd(t, 1)
	b := bin{c.Cluster, t}
	p := c.Peer(1)
	b.discard(p.Path("a"), 60)
	c.leaveFree(1, 150*mib)
	until(t, "the disk is nearly full", func() bool { return p.CountInLog("nearly full") > 0 })
	b.comesBack(p.Path("a"), 60)
	b.must(os.RemoveAll(p.Path("a")))
	until(t, "the trash gives way to a new name", func() bool {
		os.Mkdir(p.Path("new"), 0o755)
		return p.Status().Trash.GaveWay != nil
	})
}

// btrfs shows freed space late, and not at all while one of its snapshots has the bytes.
func TestTrashOnBtrfs(t *testing.T) {
	harness.Together(t)
	harness.NeedFUSE(t)
	disk := harness.NewLoopDisk(t, "btrfs", 1<<30)
	b := bin{harness.Start(t, 1, harness.Options{Data: disk.Dir}), t}
	p := b.Peer(1)
	part := content(1, 40*mib)
	for i := range 10 {
		b.must(writeSynced(p.Path(fmt.Sprint(i)), part), os.Remove(p.Path(fmt.Sprint(i))))
	}

	files := 0
	write := func() error {
		files++
		b.must(exec.Command("sync", "-f", disk.Dir).Run()) // or btrfs lets the store overdraw by a varying amount
		return writeSynced(p.Path(fmt.Sprint("new", files)), part)
	}
	for p.Status().Trash.GaveWay == nil {
		b.must(write())
	}

	before := p.Status().Trash.Entries
	b.must(exec.Command("btrfs", "subvolume", "snapshot", "-r", disk.Dir, filepath.Join(disk.Dir, "before")).Run())
	err := write()
	for err == nil {
		err = write()
	}

	if left := p.Status().Trash.Entries; !errors.Is(err, unix.ENOSPC) || before < 7 || left < 3 {
		t.Fatalf("%d of %d entries are left: %v", left, before, err)
	}
	until(t, "an event names the cause", func() bool {
		out, _ := p.Ctl("events")
		return strings.Contains(out, "btrfs")
	})
}

func TestVersionsLeaveRoomForOtherPrograms(t *testing.T) {
	harness.Together(t)
	c := newCrowd(t, 1)
	b := bin{c.Cluster, t}
	p := c.Peer(1)
	b.discard(p.Path("photos"), 5)
	for i := range uint64(13) {
		b.must(os.WriteFile(p.Path("busy"), content(i, 10*mib), 0o644))
	}

	b.ctl(1, 0, "", "wait", "durable", p.Mount)
	if s := p.Status().Trash; s.GaveWay != nil {
		t.Fatalf("versions have gone on a roomy disk: %+v", s)
	}

	c.leaveFree(1, 300*mib)
	until(t, "versions go although no write waits", func() bool { return p.Status().Trash.Bytes < 80*mib })
	b.ctl(1, 0, "", "trash", "restore", p.Path("busy"), "--to", p.Path("newest"))
	b.has(p.Path("newest"), content(11, 10*mib))
	b.ctl(1, 0, "5 files", "trash", "restore", p.Path("photos"))
}

func TestStatusRestoresAFailedSaveWithHardLinks(t *testing.T) {
	harness.Together(t)
	programs := programsForAll(t)
	b := bin{harness.Start(t, 1, harness.Options{Args: []string{"--capacity", "30M"}}), t}
	p := b.Peer(1)
	root := person{t: t, programs: programs, at: p}
	b.save(p.Path("doc"), content(1, 100_000))
	root.types("ln doc link; ! dd if=/dev/urandom of=doc bs=1M count=60 conv=fsync", 0, "No space left")

	var command string
	until(t, "status names the save", func() bool {
		out, _ := p.Ctl("status")
		_, rest, found := strings.Cut(out, "to get them back:\n")
		command, _, _ = strings.Cut(rest, "\n")
		return found
	})
	root.types(command, 0, "")
	b.has(p.Path("doc"), content(1, 100_000))
	b.has(p.Path("link"), content(1, 100_000))
	until(t, "status forgets the save", func() bool {
		out, _ := p.Ctl("status")
		return !strings.Contains(out, "to get them back")
	})
}
