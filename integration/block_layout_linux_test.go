package integration

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// scaledMiB returns short MiB in normal runs and long MiB in long ones, in bytes.
func scaledMiB(short, long int) int {
	if harness.Soak() {
		return long << 20
	}
	return short << 20
}

// makeSingleBlockDir creates a directory in which every block is an extent of its own.
func makeSingleBlockDir(t *testing.T, p *harness.Peer) string {
	t.Helper()
	dir := p.Path("lab")
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if out, code := p.Ctl("layout", "set", dir, "unit=512,policy=least-stored"); code != 0 {
		t.Fatalf("layout: %s", out)
	}
	return dir
}

// writeInChunks writes data with system calls of n bytes each, and syncs it.
func writeInChunks(t *testing.T, path string, data []byte, n int) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	for part := range slices.Chunk(data, n) {
		if _, err := f.Write(part); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		t.Fatal(err)
	}
}

// mustRead fails the test unless path contains exactly data.
func mustRead(t *testing.T, path string, data []byte) {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	b := make([]byte, 1<<20)
	for off := 0; ; {
		n, err := f.Read(b)
		if off+n > len(data) || !bytes.Equal(b[:n], data[off:off+n]) {
			t.Fatalf("%s differs at %d, or after it", path, off)
		}
		off += n
		if err == io.EOF {
			if off != len(data) {
				t.Fatalf("%s ends at %d of %d", path, off, len(data))
			}
			return
		} else if err != nil {
			t.Fatal(err)
		}
	}
}

// diskUsage returns the disk space of the files below a directory.
func diskUsage(t *testing.T, dir string) (n int64) {
	t.Helper()
	filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		var st unix.Stat_t
		if err == nil && unix.Lstat(path, &st) == nil {
			n += st.Blocks * 512
		}
		return nil // a file that was deleted meanwhile takes no space
	})
	return n
}

// As in the textbook, a file is cut into blocks of 512 bytes, and the policy places each block separately.
func TestSingleBlockExtentsAreSpreadOverPeers(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	p := c.Peer(1)
	dir := makeSingleBlockDir(t, p)
	data := seededBytes(512, scaledMiB(16, 256))
	stateBefore := diskUsage(t, filepath.Join(p.Data, "state"))
	blocksBefore := diskUsage(t, filepath.Join(p.Data, "blocks"))

	start := time.Now()
	writeInChunks(t, filepath.Join(dir, "file"), data, 512)
	t.Logf("%d MiB written in %v", len(data)>>20, time.Since(start))
	start = time.Now()
	mustRead(t, c.Peer(2).Path("lab", "file"), data)
	t.Logf("and read elsewhere in %v", time.Since(start))

	t.Logf("a block takes %d bytes of the state here, and of the store %d",
		(diskUsage(t, filepath.Join(p.Data, "state"))-stateBefore)/int64(len(data)/512),
		(diskUsage(t, filepath.Join(p.Data, "blocks"))-blocksBefore)/int64(len(data)/512)*3/2)

	c.WaitHealthy() // a peer that was too busy during the write gets its copies now
	var where admin.Where
	if code := p.CtlJSON(&where, "where", filepath.Join(dir, "file")); code != 0 ||
		len(where.Extents) != len(data)/512 {
		t.Fatalf("exit code %d, %d extents of %d", code, len(where.Extents), len(data)/512)
	}

	replicasByPeer := map[string]int{}
	peerChanges := 0
	for i, e := range where.Extents {
		if e.Offset != int64(i)*512 || e.Blocks != 1 || len(e.Replicas) != 2 ||
			e.Replicas[0].Peer == e.Replicas[1].Peer {
			t.Fatalf("block %d: %+v", i, e)
		}
		for _, r := range e.Replicas {
			if r.State != "ok" {
				t.Fatalf("block %d: %+v", i, e)
			}
			replicasByPeer[r.Peer]++
		}
		if i > 0 && peersOf(e) != peersOf(where.Extents[i-1]) {
			peerChanges++
		}
	}

	// The policy chooses the peers with the least data, as reported a second ago. So each peer has about a third, and
	// neighbouring blocks are on different pairs of peers, except while two peers have less than the third.
	for peer, n := range replicasByPeer {
		if third := 2 * len(where.Extents) / 3; n < third*6/10 || n > third*14/10 {
			t.Errorf("%s holds %d of %d replicas", peer, n, 2*len(where.Extents))
		}
	}
	if len(replicasByPeer) != 3 || peerChanges < len(where.Extents)/5 {
		t.Errorf("%d peers hold blocks; %d of %d lie elsewhere than the one before",
			len(replicasByPeer), peerChanges, len(where.Extents))
	}

	// One block is replaced. Its neighbours stay where they are.
	patch := bytes.Repeat([]byte{0xAB}, 512)
	f, err := os.OpenFile(filepath.Join(dir, "file"), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt(patch, 5*512); err != nil {
		t.Fatal(err)
	}

	if err := f.Close(); err != nil {
		t.Fatal(err)
	}

	copy(data[5*512:], patch)
	mustRead(t, c.Peer(3).Path("lab", "file"), data)

	var whereAfter admin.Where
	p.CtlJSON(&whereAfter, "where", filepath.Join(dir, "file"))
	for i, e := range whereAfter.Extents {
		if (e.ID != where.Extents[i].ID) != (i == 5) {
			t.Fatalf("block %d: %s was %s", i, e.ID, where.Extents[i].ID)
		}
	}

	if err := os.Remove(filepath.Join(dir, "file")); err != nil {
		t.Fatal(err)
	}
	c.WaitHealthy()
}

// peersOf returns the peers that have an extent.
func peersOf(e admin.Extent) string {
	var ids []string
	for _, r := range e.Replicas {
		ids = append(ids, r.Peer)
	}
	slices.Sort(ids)
	return strings.Join(ids, " ")
}

// A hole of any length has no blocks and takes no disk space, memory or time.
func TestHolesTakeNoSpace(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	p, q := c.Peer(1), c.Peer(2)
	dir := makeSingleBlockDir(t, p)
	path := filepath.Join(dir, "sparse")

	const size = 1 << 40
	before := p.Status()

	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Truncate(size); err != nil {
		t.Fatal(err)
	}

	for _, offset := range []int64{0, size / 2, size - 1} {
		if _, err := f.WriteAt([]byte{'x'}, offset); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		t.Fatal(err)
	}

	var st unix.Stat_t
	if err := unix.Stat(q.Path("lab", "sparse"), &st); err != nil || st.Size != size || st.Blocks != 3 {
		t.Fatalf("%d bytes in %d blocks, %v", st.Size, st.Blocks, err)
	}

	remoteFile, err := os.Open(q.Path("lab", "sparse"))
	if err != nil {
		t.Fatal(err)
	}
	defer remoteFile.Close()
	b := make([]byte, 64<<10)
	for _, offset := range []int64{0, 12345, size / 3, size/2 - 100, size - int64(len(b))} {
		n, err := remoteFile.ReadAt(b, offset)
		want := make([]byte, len(b))
		for _, byteOffset := range []int64{0, size / 2, size - 1} {
			if offset <= byteOffset && byteOffset < offset+int64(len(b)) {
				want[byteOffset-offset] = 'x'
			}
		}
		if err != nil || !bytes.Equal(b[:n], want) {
			t.Errorf("at %d: %d bytes, %v", offset, n, err)
		}
	}

	for _, whence := range []int{unix.SEEK_DATA, unix.SEEK_HOLE} {
		if _, err := remoteFile.Seek(-1, whence); !errors.Is(err, unix.ENXIO) {
			t.Errorf("seek %d from before the beginning: %v", whence, err)
		}
	}

	var dataRanges []int64
	for offset := int64(0); offset < size; {
		from, err := remoteFile.Seek(offset, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		to, err := remoteFile.Seek(from, unix.SEEK_HOLE)
		if err != nil {
			t.Fatal(err)
		}
		dataRanges = append(dataRanges, from, to)
		offset = to
	}
	if want := []int64{0, 512, size / 2, size/2 + 512, size - 512, size}; !slices.Equal(dataRanges, want) {
		t.Errorf("data at %v, want %v", dataRanges, want)
	}

	if now := p.Status(); storedBytes(now)-storedBytes(before) > 64<<10 {
		t.Errorf("%d bytes are stored for it", storedBytes(now)-storedBytes(before))
	}

	// Each of these changes needs one or two ops.
	index := p.Status().Cluster.Index
	if err := errors.Join(os.Truncate(path, size/2), os.Truncate(path, 0), os.Remove(path)); err != nil {
		t.Fatal(err)
	}
	if now := p.Status().Cluster.Index; now > index+100 {
		t.Errorf("%d log entries", now-index)
	}
}

func storedBytes(s admin.Status) (n int64) {
	for _, p := range s.Peers {
		n += p.StoredBytes
	}
	return n
}

// A large file is overwritten at random in small steps, and then consists of many extents. The leader merges them soon:
// the number of extents, the time to read the file and the size of its metadata become those of a file that was written
// at once. Its times do not change.
func TestRandomlyWrittenFileIsDefragmented(t *testing.T) {
	harness.Parallel(t)
	const step = 4096
	c := harness.Start(t, 3, harness.Options{Env: []string{"DFS_DEFRAG_AFTER=2s"}})
	p, q := c.Peer(1), c.Peer(2)
	if err := os.Mkdir(p.Path("d"), 0o755); err != nil {
		t.Fatal(err)
	}
	// Every peer reads both files from its own disk.
	if out, code := p.Ctl("layout", "set", p.Path("d"), "copies=3"); code != 0 {
		t.Fatalf("layout: %s", out)
	}

	data := seededBytes(4, scaledMiB(24, 1024))
	writeInChunks(t, p.Path("d/straight"), data, 1<<20)
	writeInChunks(t, p.Path("d/file"), data, 1<<20)
	// A file that was written at once has little more than half as many extents.
	maxExtents := 2 * ((len(data)-1)/(4<<20) + 1)
	if n := countExtents(t, p, "/d/straight"); n > maxExtents {
		t.Errorf("written in one go it lies in %d pieces", n)
	}

	f, err := os.OpenFile(p.Path("d/file"), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	rng := rand.New(rand.NewPCG(1, 4096))
	block := make([]byte, step)
	for i, k := range rng.Perm(len(data) / step) {
		if i%4 == 3 {
			continue // keep pieces of the first write in between
		}
		for j := range block {
			block[j] = byte(i + j)
		}
		if _, err := f.WriteAt(block, int64(k)*step); err != nil {
			t.Fatal(err)
		}
		copy(data[k*step:], block)
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		t.Fatal(err)
	}

	var statBefore, statAfter unix.Stat_t
	if err := unix.Stat(p.Path("d/file"), &statBefore); err != nil {
		t.Fatal(err)
	}

	start := time.Now()
	stateBefore := diskUsage(t, filepath.Join(p.Data, "state"))
	limit := 2 * time.Minute
	if harness.Soak() {
		limit = 20 * time.Minute
	}

	n := countExtents(t, p, "/d/file")
	initialExtents := n
	ticker := time.NewTicker(200 * time.Millisecond)
	defer ticker.Stop()
	for n > maxExtents {
		select {
		case <-ticker.C:
		case <-t.Context().Done():
			t.Fatal("ended")
		}
		n = countExtents(t, p, "/d/file")
		if time.Since(start) > limit {
			t.Fatalf("after %v it lies in %d pieces of %d; %d were enough", limit, n, initialExtents, maxExtents)
		}
		mustReadSome(t, q.Path("d/file"), data, rng) // while the leader merges extents
	}

	t.Logf("%d pieces became %d within %v; the state took %d bytes and takes %d",
		initialExtents, n, time.Since(start), stateBefore, diskUsage(t, filepath.Join(p.Data, "state")))
	for _, peer := range c.Peers() {
		mustRead(t, peer.Path("d/file"), data)
	}
	if err := unix.Stat(q.Path("d/file"), &statAfter); err != nil || statAfter.Mtim != statBefore.Mtim ||
		statAfter.Ctim != statBefore.Ctim || statAfter.Blocks != statBefore.Blocks {
		t.Errorf("%+v became %+v, %v", statBefore, statAfter, err)
	}
	if harness.Soak() {
		checkReadSpeed(t, c, p, len(data))
	}
	c.WaitHealthy()
}

// checkReadSpeed compares how long it takes to read the two files with cold caches. It takes the best of three runs
// each, in turn.
func checkReadSpeed(t *testing.T, c *harness.Cluster, p *harness.Peer, size int) {
	t.Helper()
	timeColdRead := func(name string) time.Duration {
		dropPages(t, p.Path("d", name))
		for _, q := range c.Peers() {
			for _, segment := range segmentPaths(t, q) {
				dropPages(t, segment)
			}
		}
		f, err := os.Open(p.Path("d/" + name))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		start := time.Now()
		if n, err := io.Copy(io.Discard, struct{ io.Reader }{f}); err != nil || n != int64(size) {
			t.Fatalf("%s: %d bytes, %v", name, n, err)
		}
		return time.Since(start)
	}

	var sequentialTimes, defragmentedTimes []time.Duration
	for range 3 {
		sequentialTimes = append(sequentialTimes, timeColdRead("straight"))
		defragmentedTimes = append(defragmentedTimes, timeColdRead("file"))
	}
	t.Logf("straight %v, defragmented %v", sequentialTimes, defragmentedTimes)
	if best, got := slices.Min(sequentialTimes), slices.Min(defragmentedTimes); got > best*3/2 {
		t.Errorf("reading takes %v, a file written in one go %v", got, best)
	}
}

// countExtents returns the number of a file's extents in the metadata.
func countExtents(t *testing.T, p *harness.Peer, path string) int {
	t.Helper()
	st, err := p.Admin.Stat(t.Context(), path)
	if err != nil {
		t.Fatal(err)
	}
	return int(st.Extents)
}

// mustReadSome reads and checks some random ranges of a file.
func mustReadSome(t *testing.T, path string, data []byte, rng *rand.Rand) {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	b := make([]byte, 50_000)
	for range 5 {
		offset := rng.IntN(len(data) - len(b))
		if _, err := f.ReadAt(b, int64(offset)); err != nil || !bytes.Equal(b, data[offset:offset+len(b)]) {
			t.Fatalf("%s differs at %d, %v", path, offset, err)
		}
	}
}
