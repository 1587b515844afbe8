package integration

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// shelf is a cluster whose first peer has two further disks on loop devices.
type shelf struct {
	*harness.Cluster
	t     *testing.T
	nas   *harness.Peer
	b, c  *harness.LoopDisk
	files map[string][]byte
}

func newShelf(t *testing.T, peers int) *shelf {
	harness.Together(t)
	harness.NeedFUSE(t)
	s := &shelf{t: t, b: harness.NewLoopDisk(t, "ext4", 1<<30), c: harness.NewLoopDisk(t, "ext4", 1<<30),
		files: map[string][]byte{}}
	s.Cluster = harness.Start(t, peers, harness.Options{})
	s.nas = s.Peer(1)
	s.nas.Terminate()
	s.nas.Up("--capacity", "800M", "--disk", s.b.Dir+":800M")
	s.nas.WaitReady()
	s.ctl(0, "disk", "add", s.c.Dir+"/:800 MiB")
	s.WaitHealthy()
	return s
}

func (s *shelf) ctl(want int, args ...string) string {
	s.t.Helper()
	out, code := s.nas.Ctl(args...)
	s.t.Logf("dfsctl %v:\n%s", args, out)
	if code != want {
		s.t.Fatalf("exit code %d, want %d", code, want)
	}
	return out
}

func (s *shelf) write(files int) {
	s.t.Helper()
	for range files {
		name := fmt.Sprint("f", len(s.files))
		data := content(uint64(len(s.files)), 1<<20)
		must(s.t, ddSynced(s.nas.Path(name), data))
		s.files[name] = data
	}
}

func (s *shelf) check(dir string) {
	s.t.Helper()
	for name, data := range s.files {
		if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || !bytes.Equal(got, data) {
			s.t.Fatalf("%s: %d of %d bytes, %v", name, len(got), len(data), err)
		}
	}
}

// disk returns a disk of the first peer, or zero.
func (s *shelf) disk(d *harness.LoopDisk) admin.Disk {
	for _, one := range s.nas.Status().Self.Disks {
		if one.Path == d.Dir {
			return one
		}
	}
	return admin.Disk{}
}

func (s *shelf) await(d *harness.LoopDisk, state string) {
	s.t.Helper()
	eventually(s.t, "the disk to be "+state, func() error {
		if now := s.disk(d); now.State != state {
			return fmt.Errorf("%+v", now)
		}
		return nil
	})
}

// awaitStored waits until the first peer stores one copy of all files, and no copy is missing.
func (s *shelf) awaitStored() {
	s.t.Helper()
	eventually(s.t, "one copy of each file", func() error {
		st := s.nas.Status()
		stored := int64(0)
		for _, d := range st.Self.Disks {
			stored += d.StoredBytes
		}
		if stored != int64(len(s.files))<<20 || st.Repair.ExtentsBelowTarget > 0 {
			return fmt.Errorf("%d bytes: %+v, %+v", stored, st.Self.Disks, st.Repair)
		}
		return nil
	})
}

// One of three disks fails. Only its share is copied. It comes back, and is then removed while the daemon is killed.
func TestOneOfThreeDisksFails(t *testing.T) {
	s := newShelf(t, 2)
	s.write(90)
	s.awaitStored()
	s.ctl(0, "disk", "list")

	share := s.disk(s.b).StoredBytes
	daemon := s.nas.Daemon()
	sent := `dfs_link_sent_bytes_total`
	before := metricSum(t, s.Peer(2), sent)
	s.b.Cut(t)
	s.await(s.b, admin.DiskFailed)
	s.awaitStored()

	copied := int64(metricSum(t, s.Peer(2), sent) - before)
	t.Logf("the disk had %d of %d MiB; %.1f MiB were sent", share>>20, len(s.files), float64(copied)/(1<<20))
	if share == 0 || copied > share+share/10 || s.nas.Daemon() != daemon {
		t.Errorf("too much was copied, or the daemon has ended")
	}

	s.write(10)
	s.check(s.nas.Mount)

	if out, code := s.Peer(2).Ctl("status"); code != 6 || !strings.Contains(out, s.b.Dir+" has failed") {
		t.Errorf("the other peer says (%d):\n%s", code, out)
	}
	s.ctl(6, "status")
	if out, code := s.nas.Dfsd("doctor"); code != 6 || !strings.Contains(out, s.b.Dir+" is out of use") {
		t.Errorf("doctor (%d):\n%s", code, out)
	}
	if out := s.ctl(0, "events"); !strings.Contains(out, s.b.Dir+" has failed") {
		t.Error("there is no event")
	}
	if up := metricSum(t, s.nas, "dfs_disk_up"); up != 2 {
		t.Errorf("%v disks are up", up)
	}

	s.b.Replug(t)
	s.await(s.b, admin.DiskOK)
	s.WaitHealthy()
	s.awaitStored()

	s.ctl(0, "disk", "remove", "--no-wait", s.c.Dir)
	s.nas.Kill()
	s.nas.Restart()
	s.await(s.c, "")
	s.c.Unplug(t)
	s.WaitHealthy()
	s.awaitStored()
	s.ctl(0, "fsck")
	s.Peer(2).Terminate()
	s.check(s.nas.Mount)
}

// A single peer loses power with all its further disks, and starts before they are mounted again.
func TestDisksOfASinglePeer(t *testing.T) {
	s := newShelf(t, 1)
	s.write(30)
	s.b.Cut(t)
	s.c.Cut(t)
	s.nas.Kill()
	s.b.Unplug(t)
	s.c.Replug(t)
	s.nas.Restart()

	eventually(t, "status to tell of the unreadable data", func() error {
		if st := s.nas.Status(); st.Repair.UnreadableBytes == 0 {
			return fmt.Errorf("%+v", st)
		}
		return nil
	})

	s.ctl(6, "status")
	s.ctl(4, "disk", "remove", s.b.Dir)
	s.ctl(7, "disk", "add", s.b.Dir)
	s.write(5)
	if left, _ := os.ReadDir(s.b.Dir); len(left) > 0 {
		t.Errorf("the empty mount point has got %v", left)
	}

	s.b.Plug(t)
	s.WaitHealthy()
	s.check(s.nas.Mount)

	// An fsync must not succeed for bytes that a disk has lost.
	var open []*os.File
	var closers []func() error
	for i := range 12 {
		f, err := os.Create(s.nas.Path(fmt.Sprint("unsynced", i)))
		must(t, err)
		defer f.Close()
		open = append(open, f)
		closers = append(closers, f.Close)
	}

	const window = 4 << 20 // is flushed as soon as it is full
	before := s.disk(s.c).StoredBytes
	for i, f := range open {
		_, err := f.Write(content(uint64(i), window))
		must(t, err)
		if s.disk(s.c).StoredBytes > before {
			open = open[:i+1]
			break
		}
	}

	s.c.Cut(t)
	var synced []int
	for i, f := range open {
		if f.Sync() == nil {
			synced = append(synced, i)
		}
	}
	t.Logf("%d of %d files were synced", len(synced), len(open))
	for _, closeFile := range closers {
		closeFile() // the daemon is killed later
	}

	s.await(s.c, admin.DiskFailed)
	s.c.Replug(t)
	s.await(s.c, admin.DiskOK)
	for _, i := range synced {
		s.files[fmt.Sprint("unsynced", i)] = content(uint64(i), window)
	}

	s.nas.Kill()
	s.nas.Restart()
	s.check(s.nas.Mount)

	s.ctl(0, "disk", "remove", s.disk(s.c).ID[:7])
	s.c.Unplug(t)
	s.nas.Terminate()
	saved := filepath.Join(t.TempDir(), "saved")
	t.Log(harness.Shell(t, "/", `"$0" salvage "$1" --to "$2" || test $? = 6`,
		harness.Program("dfsd"), s.nas.Data, saved))
	s.check(saved)
}

// metricSum adds up all series of a metric.
func metricSum(t *testing.T, p *harness.Peer, name string) (sum float64) {
	t.Helper()
	resp, err := http.Get("http://" + p.Status().Self.HTTP + "/metrics")
	must(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	must(t, err)
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, name+"{") {
			var one float64
			fmt.Sscan(line[strings.LastIndexByte(line, ' '):], &one)
			sum += one
		}
	}
	return sum
}
