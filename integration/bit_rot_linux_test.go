package integration

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cluster/admin"
	"dfs/integration/harness"
	"dfs/net/testenv"
)

const healTimeout = 60 * time.Second // generous: a few seconds are enough on a quiet machine

// flipBit inverts one bit of a file that other processes may have open.
func flipBit(t *testing.T, path string, off int64, bit uint) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	b := make([]byte, 1)
	if _, err := f.ReadAt(b, off); err != nil {
		t.Fatal(err)
	}
	b[0] ^= 1 << (bit % 8)
	if _, err := f.WriteAt(b, off); err != nil {
		t.Fatal(err)
	}
}

// segmentPaths returns the segment files of a peer.
func segmentPaths(t *testing.T, p *harness.Peer) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(p.Data, "blocks", "*.seg"))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no segments: %v", err)
	}
	return paths
}

// findExtentRecord returns the segment in which a peer stores an extent, and the offsets of the extent's record and its
// first block there. The header is described in blockstore/segment.
func findExtentRecord(t *testing.T, p *harness.Peer, extent string) (path string, recordOffset, blocksOffset int64) {
	t.Helper()
	id, err := hex.DecodeString(extent)
	if err != nil {
		t.Fatal(err)
	}

	for _, segment := range segmentPaths(t, p) {
		b, err := os.ReadFile(segment)
		if err != nil {
			t.Fatal(err)
		}
		i := bytes.Index(b, id) - 48
		if i < 0 || !bytes.HasPrefix(b[i:], []byte("dfs[")) {
			continue
		}
		blocksOffset := 128 + 4*int64(binary.LittleEndian.Uint32(b[i+100:]))
		if binary.LittleEndian.Uint32(b[i+108:]) == 0 { // not encrypted
			blocksOffset = (blocksOffset + 63) &^ 63
		}
		return segment, int64(i), int64(i) + blocksOffset
	}
	return "", 0, 0
}

// writeFiles writes n synced files through p and returns their contents.
func writeFiles(t *testing.T, p *harness.Peer, dir string, n, maxSize int) map[string][]byte {
	t.Helper()
	if err := os.MkdirAll(p.Path(dir), 0o755); err != nil {
		t.Fatal(err)
	}
	want := map[string][]byte{}
	for i := range n {
		name := filepath.Join(dir, fmt.Sprintf("f%03d", i))
		want[name] = seededBytes(uint64(i+1), 300+(i*7919*13)%maxSize)
		if err := writeSynced(p.Path(name), want[name]); err != nil {
			t.Fatal(err)
		}
	}
	return want
}

// dropPages removes the clean pages of one file from the kernel's cache.
func dropPages(t *testing.T, path string) {
	t.Helper()
	f, err := os.Open(path)
	must(t, err)
	defer f.Close()
	must(t, unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED))
}

// mustReadOnAllPeers reads every file on every mount.
func mustReadOnAllPeers(t *testing.T, c *harness.Cluster, want map[string][]byte) {
	t.Helper()
	for i, p := range c.Peers() {
		for name, data := range want {
			dropPages(t, p.Path(name)) // cached pages would hide rot
			if got, err := os.ReadFile(p.Path(name)); err != nil || !bytes.Equal(got, data) {
				t.Fatalf("peer %d, %s: %d of %d bytes, %v", i+1, name, len(got), len(data), err)
			}
		}
	}
}

// countReplicaStates counts the replicas of files by their state.
func countReplicaStates(t *testing.T, p *harness.Peer, want map[string][]byte) map[string]int {
	t.Helper()
	counts := map[string]int{}
	for name := range want {
		w, err := p.Admin.Where(t.Context(), "/"+name)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range w.Extents {
			for _, r := range e.Replicas {
				counts[r.State]++
			}
		}
	}
	return counts
}

// awaitHealed waits until every replica of the files is good.
func awaitHealed(t *testing.T, p *harness.Peer, want map[string][]byte) {
	t.Helper()
	var counts map[string]int
	for deadline := time.Now().Add(healTimeout); time.Now().Before(deadline); <-time.After(200 * time.Millisecond) {
		if counts = countReplicaStates(t, p, want); len(counts) == 1 && counts["ok"] > 0 {
			return
		}
	}
	t.Fatalf("not healed: %v", counts)
}

func readLog(t *testing.T, p *harness.Peer) string {
	t.Helper()
	b, err := os.ReadFile(p.Log)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// wantEncrypted fails the test if a peer stores the contents of a file as they are.
func wantEncrypted(t *testing.T, c *harness.Cluster, want map[string][]byte) {
	t.Helper()
	for _, p := range c.Peers() {
		for name, data := range want {
			if peerStoresText(t, p, string(data[:200])) {
				t.Errorf("%s stores the bytes of %s as they are", p.Name(), name)
			}
			break
		}
	}
}

// Bits of blocks, headers and checksums flip under a running peer. Reads get the data from other replicas. The damage
// is found by these reads, or by a request for the replica's state if the peer has the checksums in memory. It is
// logged once for each replica and repaired within seconds.
func TestFlippedBlocksAreRepaired(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{Copies: 2})
	p := c.Peer(1)
	want := writeFiles(t, p, "d", 24, 200_000)
	c.WaitHealthy()
	ctlOK(t, p, "wait", "durable", p.Path("d")) // small files reach the stores after their fsync
	wantEncrypted(t, c, want)

	flips := 0
	for name := range want {
		where, err := p.Admin.Where(t.Context(), "/"+name)
		if err != nil {
			t.Fatal(err)
		}
		for _, q := range c.Peers() {
			if path, recordOffset, blocksOffset := findExtentRecord(t, q, where.Extents[0].ID); path != "" {
				switch flips % 3 {
				case 0:
					flipBit(t, path, blocksOffset+150, 3)
				case 1: // the checksums
					flipBit(t, path, recordOffset+128+2, 1)
				default: // the header
					flipBit(t, path, recordOffset+50, 1)
				}
				flips++
				break
			}
		}
	}
	if flips < len(want) {
		t.Fatalf("%d flips", flips)
	}

	mustReadOnAllPeers(t, c, want)
	awaitHealed(t, p, want)
	mustReadOnAllPeers(t, c, want)

	found := 0
	healed := 0
	for _, q := range c.Peers() {
		log := readLog(t, q)
		found += strings.Count(log, "replica: rotten")
		healed += strings.Count(log, "replica: healed")
	}
	if found == 0 || found != healed || found > flips {
		t.Fatalf("%d flips, %d said to be found, %d healed", flips, found, healed)
	}
}

// runScrub verifies all data on every peer, and returns once the scrub and all possible repairs are done.
func runScrub(t *testing.T, p *harness.Peer) admin.Scrub {
	t.Helper()
	var scrub admin.Scrub
	if code := p.CtlJSON(&scrub, "scrub", "start", "--wait", "--timeout", "120s"); code != 0 {
		t.Fatalf("scrub: exit code %d, %+v", code, scrub)
	}
	return scrub
}

// sumScrubHealth adds up what the peers of a scrub report.
func sumScrubHealth(scrub admin.Scrub) (health admin.Health) {
	for _, p := range scrub.Peers {
		health.Rotten += p.Rotten
		health.Missing += p.Missing
		health.Healed += p.Healed
		health.Retired += p.Retired
		health.Waiting += p.Waiting
		health.Damaged += p.Damaged
	}
	return health
}

// Hundreds of bits flip in one peer's segments while it runs. A scrub finds and repairs the damaged replicas, and the
// counters, the events and the log agree.
func TestScrubRepairsFlippedBits(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{Copies: 2})
	p := c.Peer(2)
	want := writeFiles(t, p, "d", 40, 300_000)
	c.WaitHealthy()
	ctlOK(t, p, "wait", "durable", p.Path("d"))

	flips := 300
	if harness.Soak() {
		flips = 5000
	}
	rng := testenv.PCG(t, 1, 2)
	for _, segment := range segmentPaths(t, p) {
		info, err := os.Stat(segment)
		if err != nil {
			t.Fatal(err)
		}
		for range flips {
			flipBit(t, segment, rng.Int64N(info.Size()), uint(rng.IntN(8)))
		}
	}

	statesBefore := countReplicaStates(t, p, want)
	if statesBefore["rotten"] == 0 || len(statesBefore) != 2 {
		t.Fatalf("%d flips: %v", flips, statesBefore)
	}

	health := sumScrubHealth(runScrub(t, p))
	if n := countReplicaStates(t, p, want); len(n) != 1 || n["ok"] == 0 {
		t.Fatalf("after the scrub: %v", n)
	}
	if int(health.Rotten) < statesBefore["rotten"] || health.Healed != health.Rotten ||
		health.Missing+health.Retired != 0 || health.Waiting+health.Damaged != 0 {
		t.Fatalf("%v before, then %+v", statesBefore, health)
	}
	if n := strings.Count(readLog(t, p), "replica: rotten"); n != int(health.Rotten) {
		t.Errorf("%d lines in the log for %d replicas", n, health.Rotten)
	}

	var events admin.Events
	p.CtlJSON(&events, "events")
	found := 0
	for _, e := range events.Events {
		if e.Kind == "replica rotten" {
			found++
		}
	}
	if found != int(health.Rotten) {
		t.Errorf("%d events for %d replicas", found, health.Rotten)
	}

	if st := p.Status(); st.Repair.Here.Healed != health.Healed || st.Repair.BadReplicas != 0 ||
		st.Cluster.Health != admin.Healthy {
		t.Errorf("%+v, %s %s", st.Repair, st.Cluster.Health, st.Cluster.Reason)
	}

	mustReadOnAllPeers(t, c, want)
	if secondScrub := sumScrubHealth(runScrub(t, p)); secondScrub.Rotten != health.Rotten {
		t.Errorf("a second scrub found more: %+v", secondScrub)
	}
}

// findDataFiles returns the files in a folder of a peer's data directory whose names match.
func findDataFiles(t *testing.T, p *harness.Peer, folder, pattern string) (paths []string) {
	t.Helper()
	err := filepath.WalkDir(filepath.Join(p.Data, folder), func(path string, d os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if ok, _ := filepath.Match(pattern, d.Name()); ok && d.Type().IsRegular() {
			paths = append(paths, path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return paths
}

// flipRandomBits flips random bits in the used part of a file, at most its first mebibyte. Preallocated space, as in
// the log, contains zeros and is left alone.
func flipRandomBits(t *testing.T, rng *rand.Rand, path string, flips int) {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	head, err := io.ReadAll(io.LimitReader(f, 1<<20))
	if err != nil {
		t.Fatal(err)
	}

	written := len(bytes.TrimRight(head, "\x00"))
	for range flips {
		if written > 0 {
			flipBit(t, path, rng.Int64N(int64(written)), uint(rng.IntN(8)))
		}
	}
}

// flipBitsBelowCache replaces a file with a damaged copy, so a process that has mapped it keeps its good pages.
// Otherwise any lookup could crash the daemon before a scrub, and it would be the next start that finds the damage.
func flipBitsBelowCache(t *testing.T, rng *rand.Rand, path string, flips int) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path+".rotten", b, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	flipRandomBits(t, rng, path+".rotten", flips)
	if err := os.Rename(path+".rotten", path); err != nil {
		t.Fatal(err)
	}
}

// Any file of a peer rots while the peer is stopped or after it was killed. The peer returns by itself, the drive shows
// the same data, and all replicas become good again.
func TestPeerSurvivesRotInAnyFile(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{Copies: 2})
	want := writeFiles(t, c.Peer(1), "d", 24, 200_000)
	c.WaitHealthy()
	ctlOK(t, c.Peer(1), "wait", "durable", c.Peer(1).Path("d"))
	rng := testenv.PCG(t, 3, 4)

	cases := []struct {
		name, folder, pattern string
		flips                 int
		killed                bool
	}{
		{"segments", "blocks", "*.seg", 40, false},
		{"the index's tables and manifest", "blocks/index", "[^B]*", 3, false},
		{"the index after a kill", "blocks/index", "*", 3, true},
		{"the identity of the store", "blocks", "ID", 2, false},
		{"the state", "state", "[^B]*", 3, false},
		{"the state after a kill", "state", "*", 3, true},
		{"the log", "log", "*.log", 20, false},
		{"the log after a kill", "log", "*.log", 20, true},
		{"the identity of the log", "log", "id", 2, false},
		{"the list of parts", ".", "parts.json", 3, false},
		{"the progress of the scrub", ".", "scrub.json", 3, false},
	}

	for i, tc := range cases {
		p := c.Peer(i%3 + 1) // in turn, so that the leader is among them
		if tc.killed {
			p.Kill()
		} else {
			p.Terminate()
		}

		paths := findDataFiles(t, p, tc.folder, tc.pattern)
		if len(paths) == 0 {
			t.Fatalf("%s: no files", tc.name)
		}
		for _, path := range paths {
			flipRandomBits(t, rng, path, tc.flips)
		}

		p.Up()
		p.WaitReady()
		mustReadOnAllPeers(t, c, want)
		runScrub(t, p)
		if n := countReplicaStates(t, p, want); len(n) != 1 || n["ok"] == 0 {
			t.Fatalf("%s: %v", tc.name, n)
		}
		c.WaitHealthy()
		t.Logf("%s of peer %d: fine at %s", tc.name, i%3+1, time.Now().Format(time.TimeOnly))
	}

	mustReadOnAllPeers(t, c, want)

	rotReports := 0
	for _, p := range c.Peers() {
		rotReports += strings.Count(readLog(t, p), "the log has rotted")
	}
	if rotReports != 2 {
		t.Errorf("a rotten log was reported %d times", rotReports)
	}
}

// The state, the block index or the log rots under a running peer. A scrub detects that, and the daemon restarts and
// rebuilds it. Meanwhile the drive works.
func TestRottenIndexIsRebuilt(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{Copies: 2})
	want := writeFiles(t, c.Peer(1), "d", 24, 200_000)
	c.WaitHealthy()
	ctlOK(t, c.Peer(1), "wait", "durable", c.Peer(1).Path("d"))

	rng := testenv.PCG(t, 5, 6)
	for i, tc := range []struct{ what, folder, pattern string }{
		{"the replicated state", "state", "*.sst"}, {"the block index", "blocks/index", "*.sst"},
		{"the log", "log", "*.log"},
	} {
		p := c.Peer(i + 1)
		p.Terminate() // a stop writes the tables
		p.Restart()
		c.WaitHealthy()

		oldPID := p.Daemon()
		paths := findDataFiles(t, p, tc.folder, tc.pattern)
		if len(paths) == 0 {
			t.Fatalf("%s: no files", tc.what)
		}
		for _, path := range paths {
			if tc.pattern == "*.sst" {
				flipBitsBelowCache(t, rng, path, 20)
			} else {
				flipRandomBits(t, rng, path, 20)
			}
		}

		p.Ctl("scrub", "start") // the daemon may end before it answers
		eventually(t, "the daemon to start again because of "+tc.what, func() error {
			if pid := p.Daemon(); pid == oldPID || pid == 0 {
				return fmt.Errorf("it is %d and was %d", pid, oldPID)
			}
			return nil
		})

		p.WaitReady()
		if log := readLog(t, p); !strings.Contains(log, "the daemon restarts to rebuild it") ||
			!strings.Contains(log, tc.what) {
			t.Errorf("nothing is said of %s:\n%s", tc.what, log)
		}
		mustReadOnAllPeers(t, c, want)
		c.WaitHealthy()
	}
}
