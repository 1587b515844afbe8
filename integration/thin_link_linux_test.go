package integration

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// wantNotLogged fails if a peer has logged one of the texts.
func wantNotLogged(t *testing.T, c *harness.Cluster, texts ...string) {
	t.Helper()
	for _, p := range c.Peers() {
		for _, text := range texts {
			if n := p.CountInLog(text); n > 0 {
				t.Errorf("%s has logged %q %d times", p.Name(), text, n)
			}
		}
	}
}

// thinLinkFileSize is the size of a file that crosses a link of 2 Mbit/s. In long runs that takes longer than any time
// limit.
func thinLinkFileSize() int {
	if harness.Soak() {
		return 24 << 20
	}
	return 2 << 20
}

// ddSynced is writeSynced in another process. Programs that parallel tests start would inherit a file of this process,
// and wait for its flush.
func ddSynced(path string, data []byte) error {
	cmd := exec.Command("dd", "of="+path, "bs=1M", "iflag=fullblock", "conv=fsync", "status=none")
	cmd.Stdin = bytes.NewReader(data)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

func wantBytes(t *testing.T, path string, want []byte) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%s: %d of %d bytes, %v", path, len(got), len(want), err)
	}
}

// A laptop on 2 Mbit/s sends both copies of a file, which a server looks at meanwhile. Then it reads another file.
func TestLaptopWritesAndReadsOverThinLink(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Net: true})
	server := c.Peer(1)
	laptop := c.AddWithFlags("--no-store")
	c.WaitHealthy()

	upload, download := seededBytes(1, thinLinkFileSize()), seededBytes(2, thinLinkFileSize())
	must(t, ddSynced(server.Path("down"), download))
	laptop.LimitBandwidth(2)

	writeResult := make(chan error, 1)
	go func() { writeResult <- ddSynced(laptop.Path("up"), upload) }()
	waitUntil(t, "the file is in the laptop's buffer", func() bool {
		info, err := os.Stat(laptop.Path("up"))
		return len(writeResult) > 0 || (err == nil && info.Size() >= int64(len(upload)/2))
	})
	_, err := os.Stat(server.Path("up"))
	must(t, errors.Join(err, <-writeResult))

	harness.CheckCopies(t, server, "up", 2)
	wantBytes(t, server.Path("up"), upload)
	wantBytes(t, laptop.Path("down"), download)
	wantNotLogged(t, c, "put failed", "flush failed")
}

// One of two storing peers is on 2 Mbit/s. Its fsync makes both copies, and it hands over its only copies to leave.
func TestStoringPeerSyncsAndLeavesOverThinLink(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Net: true})
	server, thin := c.Peer(1), c.Peer(2)
	thin.LimitBandwidth(2)
	data := seededBytes(1, thinLinkFileSize())
	must(t, ddSynced(thin.Path("both"), data))
	harness.CheckCopies(t, server, "both", 2)

	must(t, os.Mkdir(thin.Path("own"), 0o755))
	if out, code := thin.Ctl("layout", "set", thin.Path("own"), "copies=1,policy=local-first"); code != 0 {
		t.Fatal(out)
	}
	must(t, ddSynced(thin.Path("own", "file"), data))
	thin.Leave()
	wantBytes(t, server.Path("own", "file"), data)
	wantNotLogged(t, c, "put failed", "flush failed")
}

// One of three peers is on 2 Mbit/s. Writes do without it, unless they need three copies: then even through a relay.
func TestWritesAvoidThinLinkUnlessCopiesNeedIt(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{Net: true, Copies: 2})
	writer, thin := c.Peer(1), c.Peer(3)
	thin.LimitBandwidth(2)
	must(t, ddSynced(writer.Path("two"), seededBytes(1, 48<<20)))
	if got := thin.Received(); got > 12<<20 { // half of its share
		t.Errorf("the write has waited for %d bytes on the thin link", got)
	}
	harness.CheckCopies(t, writer, "two", 2)

	must(t, os.Mkdir(writer.Path("three"), 0o755))
	if out, code := writer.Ctl("layout", "set", writer.Path("three"), "copies=3"); code != 0 {
		t.Fatal(out)
	}

	c.Cut(1, 3)
	waitUntil(t, "the link is relayed", func() bool {
		return slices.ContainsFunc(writer.Status().Peers, func(p admin.PeerStatus) bool {
			return p.Name == thin.Name() && p.Link == "relayed" && p.State == "alive"
		})
	})

	must(t, ddSynced(writer.Path("three", "file"), seededBytes(2, thinLinkFileSize())))
	harness.CheckCopies(t, writer, "three", 3)
}

// A task gets its input over 2 Mbit/s. Then several readers of its output share the link, so each part takes long.
func TestTaskInputAndOutputCrossThinLink(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Net: true})
	if out, code := c.Peer(1).Ctl("peer", "drain", "peer-2"); code != 0 { // it gets no tasks
		t.Fatal(out)
	}
	c.Peer(2).LimitBandwidth(2)

	input := seededBytes(1, 256<<10)

	wantEcho := func(args ...string) {
		cmd := exec.Command(harness.Program("dfsctl"), append([]string{"--data", c.Peer(2).Data}, args...)...)
		var stderr bytes.Buffer
		cmd.Stdin = bytes.NewReader(input)
		cmd.Stderr = &stderr
		if out, err := cmd.Output(); err != nil || !bytes.Equal(out, input) {
			t.Errorf("%v: %d bytes, %v: %s", args, len(out), err, &stderr)
		}
	}

	wantEcho("run", "-i", "--", "cat")
	id := lastEndedTask(c.Peer(1)).ID
	var wg sync.WaitGroup
	for range 9 {
		wg.Go(func() { wantEcho("task", "logs", "--follow", id) })
	}
	wg.Wait()
}

// writeLongSymlinks makes a directory with so many bytes of metadata.
func writeLongSymlinks(t *testing.T, dir string, bytes int) {
	t.Helper()
	must(t, os.Mkdir(dir, 0o755))
	for n := range bytes / 4000 {
		must(t, os.Symlink(fmt.Sprintf("%x", seededBytes(uint64(n), 2000)), filepath.Join(dir, fmt.Sprint(n))))
	}
	harness.Shell(t, "/", `sync "$0"`, dir)
}

// Small entries fill a link too, although each of them arrives quickly.
func TestBurstOfSmallLogEntriesCrossesThinLink(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{Net: true})
	server := c.Peer(1)
	laptop := c.AddWithFlags("--no-store", "--cut-off-after", "8s")
	laptop.LimitBandwidth(2)
	must(t, os.Mkdir(server.Path("burst"), 0o755))
	writeLongSymlinks(t, server.Path("burst", "first"), 64<<10)

	laptop.FreezeDaemon() // without its lease, the server does not wait for it

	for i := range 100 {
		writeLongSymlinks(t, server.Path("burst", fmt.Sprint(i)), 32<<10)
		if i == 2 {
			laptop.Thaw()
		}
	}
	harness.WantSameTree(t, "after the burst", harness.ReadTree(t, laptop.Mount), harness.ReadTree(t, server.Mount))
}

// A laptop on 2 Mbit/s falls behind a server's changes for longer than it would wait for a lease. Later it catches up
// after a restart, without many repetitions, and makes many changes itself.
func TestLaptopCatchesUpOnMetadataOverThinLink(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{Net: true})
	server := c.Peer(1)
	laptop := c.AddWithFlags("--no-store", "--cut-off-after", "8s")
	laptop.LimitBandwidth(2)
	writeLongSymlinks(t, server.Path("burst"), 3<<20)
	harness.WantSameTree(t, "after the burst", harness.ReadTree(t, laptop.Mount), harness.ReadTree(t, server.Mount))

	laptop.Terminate()
	writeLongSymlinks(t, server.Path("missed"), 1<<20)
	laptop.Restart()
	if got := laptop.Received(); got > 9<<20 {
		t.Errorf("%d bytes were received for 4 MiB of changes", got)
	}
	writeLongSymlinks(t, laptop.Path("own"), thinLinkFileSize()/4)
	harness.WantSameTree(t, "in the end", harness.ReadTree(t, laptop.Mount), harness.ReadTree(t, server.Mount))
}

// A peer needs a snapshot of the state, and gets half of a link of 2 Mbit/s.
func TestRaftSnapshotCrossesThinLinkOnce(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Net: true, Env: []string{"DFS_LOG_KEEP=50"}})
	server, thin := c.Peer(1), c.Peer(2)

	thin.Terminate()
	neededIndex := 1 + server.Metric("dfs_raft_commit_index")
	writeLongSymlinks(t, server.Path("missed"), 1200<<10)
	waitUntil(t, "the log is cut", func() bool {
		for n := range uint64(20) {
			must(t, syscall.Setxattr(server.Mount, "user.filler", seededBytes(n, 2000), 0))
		}
		return server.Metric("dfs_raft_first_index") > neededIndex
	})

	thin.LimitBandwidth(1)
	thin.Restart()
	if n := thin.CountInLog("snapshot begins"); n != 1 {
		t.Errorf("%d snapshots", n)
	}
	harness.WantSameTree(t, "the drive", harness.ReadTree(t, thin.Mount), harness.ReadTree(t, server.Mount))
}

// realTreeDirs returns directories with small files and large programs: some 30 MB, and in long runs 1 GB.
func realTreeDirs(t *testing.T) (dirs []string) {
	root := filepath.Dir(goSources())
	if !harness.Soak() {
		return []string{filepath.Join(root, "src", "net"), filepath.Join(root, "bin"), filepath.Join(root, "api")}
	}
	for size := int64(0); size < 1e9; dirs = append(dirs, root) {
		must(t, filepath.Walk(root+"/", func(_ string, info fs.FileInfo, err error) error {
			if err == nil {
				size += info.Size()
			}
			return err
		}))
	}
	return dirs
}

// A laptop on 100 Mbit/s copies a real tree to two servers, and one of them is lost for good. After the steps of
// docs/recovery.md the tree is identical.
func TestTreeFromALaptopSurvivesEitherServer(t *testing.T) {
	harness.Parallel(t)
	for _, role := range []string{"voter", "learner"} {
		t.Run(role, func(t *testing.T) {
			harness.Parallel(t)
			c := harness.Start(t, 2, harness.Options{Net: true})
			laptop := c.AddWithFlags("--no-store")
			c.WaitHealthy()
			laptop.LimitBandwidth(100)

			dirs := realTreeDirs(t)
			for i, dir := range dirs {
				start := time.Now()
				harness.Shell(t, "/", `cp -a "$0/." "$1"`, dir, laptop.Path(fmt.Sprint(i)))
				t.Logf("%s took %v", dir, time.Since(start))
			}
			if out, code := laptop.Ctl("wait", "durable", laptop.Mount, "--timeout", "5m"); code != 0 {
				t.Fatal(out)
			}
			wantNotLogged(t, c, "the peer did not answer in time")

			lost, survivor := c.Peer(1), c.Peer(2)
			if (c.Leader(t, laptop) == lost) != (role == "voter") {
				lost, survivor = survivor, lost
			}
			lost.Kill()
			lost.MarkRemoved()
			must(t, os.RemoveAll(lost.Data))

			if role == "voter" {
				recoverAlone(t, survivor)
				eventually(t, "the laptop rejoins", func() error {
					if out, code := laptop.Ctl("cluster", "rejoin", "--yes"); code != 0 {
						return fmt.Errorf("exit code %d: %s", code, out)
					}
					return nil
				})
			}

			removeDeadPeer(t, survivor, lost.Name())
			c.WaitHealthy()
			for i, dir := range dirs {
				want := harness.ReadTree(t, dir+"/")
				for _, p := range []*harness.Peer{survivor, laptop} {
					harness.WantSameTree(t, dir+" on "+p.Name(), harness.ReadTree(t, p.Path(fmt.Sprint(i))), want)
				}
			}
		})
	}
}
