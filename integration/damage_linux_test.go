package integration

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// fileKind is a kind of file in a data directory.
type fileKind struct {
	pattern       string
	needsKill     bool // only a kill leaves it
	needsStop     bool // only a stop is sure to leave it
	irreplaceable bool // nothing on the peer can replace it, so the peer may refuse to start until it is put back
}

var fileKinds = []fileKind{
	{pattern: "state/[0-9]*/*.sst"}, {pattern: "state/[0-9]*/MANIFEST"}, {pattern: "state/[0-9]*/KEYREGISTRY"},
	{pattern: "state/[0-9]*/DISCARD"}, {pattern: "state/[0-9]*/*.vlog"}, {pattern: "state/KEY"},
	{pattern: "state/[0-9]*/*.mem", needsKill: true}, {pattern: "state/BOOT", needsKill: true},
	{pattern: "checkpoint/state*"}, {pattern: "log/*.log"}, {pattern: "log/id"}, {pattern: "log/id.copy"},
	{pattern: "blocks/index/[0-9]*/*.sst", needsStop: true}, {pattern: "blocks/index/[0-9]*/MANIFEST"},
	{pattern: "blocks/index/[0-9]*/KEYREGISTRY"}, {pattern: "blocks/index/[0-9]*/*.mem", needsKill: true},
	{pattern: "blocks/ID"}, {pattern: "blocks/ID.copy"}, {pattern: segmentFiles},
	{pattern: "journal/journal.*", needsKill: true},
	{pattern: "parts.json"}, {pattern: "members.json"}, {pattern: "scrub.json"},
	{pattern: "flags.json", irreplaceable: true}, {pattern: "plane.token", irreplaceable: true},
	// http.key is left out. Only a peer that listens beyond loopback has it, and reads it like plane.token.
	{pattern: "identity/key.pem", irreplaceable: true}, {pattern: "identity/cert.pem", irreplaceable: true},
	{pattern: "identity/authority.pem", irreplaceable: true}, {pattern: "identity/secret", irreplaceable: true},
	{pattern: "identity/cluster.json", irreplaceable: true},
}

const segmentFiles = "blocks/*.seg"

// fileFault either damages a file, or makes its system calls fail with errno.
type fileFault struct {
	name   string
	damage func(f *os.File, at int64) error
	errno  syscall.Errno
}

var fileFaults = []fileFault{
	{name: "bit", damage: func(f *os.File, at int64) error {
		b := make([]byte, 1)
		_, err := f.ReadAt(b, at)
		_, writeErr := f.WriteAt([]byte{b[0] ^ 1<<(at%8)}, at)
		return errors.Join(err, writeErr)
	}},
	{name: "sector", damage: func(f *os.File, at int64) error {
		info, err := f.Stat()
		at &^= 511
		if err == nil {
			_, err = f.WriteAt(make([]byte, min(512, info.Size()-at)), at)
		}
		return err
	}},
	{name: "truncation", damage: (*os.File).Truncate},
	{name: "missing", damage: func(f *os.File, _ int64) error { return os.Remove(f.Name()) }},
	{name: "EACCES", errno: syscall.EACCES}, {name: "EMFILE", errno: syscall.EMFILE},
	{name: "ENOSPC", errno: syscall.ENOSPC}, {name: "ENOMEM", errno: syscall.ENOMEM}, {name: "EIO", errno: syscall.EIO},
}

// excludedCases are the cases in which a peer would use addresses or paths outside of the test.
var excludedCases = map[string]bool{"flags.json bit": true, "flags.json missing": true, "members.json bit": true}

// damageFixture is a cluster whose data directories get damaged, with the files that it must keep.
type damageFixture struct {
	*harness.Cluster
	t        *testing.T
	want     map[string][]byte
	dirCount int
}

func newDamageFixture(t *testing.T, peers int, from string) *damageFixture {
	c := harness.Start(t, peers, harness.Options{Env: []string{"DFS_LOG_KEEP=20"}, ProgramsDir: from})
	want := writeFiles(t, c.Peer(1), "d", 8, 20_000)
	ctlOK(t, c.Peer(1), "wait", "durable", c.Peer(1).Path("d")) // small files reach the stores after their fsync
	return &damageFixture{Cluster: c, t: t, want: want}
}

// truncateLogs writes entries until every peer has deleted the first segment of its log.
func (fx *damageFixture) truncateLogs() {
	t := fx.t
	c := fx.Cluster
	for i := range 240 { // the first segment is full before a flush and a checkpoint are due
		fx.must(syscall.Setxattr(c.Peer(1).Mount, "user.fill", seededBytes(uint64(i), 3000), 0))
	}
	for _, p := range c.Peers() {
		waitUntil(t, "the log is cut", func() bool {
			_, err := os.Stat(filepath.Join(p.Data, "log", "0000000000000001.log"))
			return errors.Is(err, fs.ErrNotExist)
		})
	}
}

func (fx *damageFixture) must(err error) {
	fx.t.Helper()
	if err != nil {
		fx.t.Fatal(err)
	}
}

// writeNewFiles adds synced files through p: one in blocks, and one in the metadata. Their new directory fills the
// journal.
func (fx *damageFixture) writeNewFiles(p *harness.Peer) {
	fx.t.Helper()
	fx.dirCount++
	dir := fmt.Sprint("new", fx.dirCount)
	fx.must(os.Mkdir(p.Path(dir), 0o755))
	for _, size := range []int{100, 3000} {
		name := filepath.Join(dir, fmt.Sprint(size))
		fx.want[name] = seededBytes(uint64(fx.dirCount), size)
		fx.must(writeSynced(p.Path(name), fx.want[name]))
	}
}

// verifyFiles compares all files. With mayLose a file may answer EIO instead, if fsck names it; it is then removed.
func (fx *damageFixture) verifyFiles(p *harness.Peer, mayLose bool) {
	fx.t.Helper()
	for name, want := range fx.want {
		got, err := os.ReadFile(p.Path(name))
		if mayLose && errors.Is(err, syscall.EIO) {
			if out, code := p.Ctl("fsck", p.Path(name)); code == 0 || !strings.Contains(out, name) {
				fx.t.Errorf("fsck does not name the loss of %s: %d %s", name, code, out)
			}
			fx.must(os.Remove(p.Path(name)))
			ctlOK(fx.t, p, "trash", "empty", p.Mount, "--yes")
			delete(fx.want, name)
		} else if err != nil || !bytes.Equal(got, want) {
			fx.t.Fatalf("%s, %s: %d of %d bytes, %v", p.Name(), name, len(got), len(want), err)
		}
	}
}

// damageFile damages one file that matches, within the given share of its used bytes. undo restores the file.
func (fx *damageFixture) damageFile(p *harness.Peer, rng *rand.Rand, pattern string, fault fileFault, share float64) (
	path string, undo func(),
) {
	fx.t.Helper()
	paths, _ := filepath.Glob(filepath.Join(p.Data, pattern))
	if len(paths) == 0 {
		fx.t.Fatalf("no file %s", pattern)
	}

	path = paths[rng.IntN(len(paths))]
	original, err := os.ReadFile(path)
	fx.must(err)
	if len(original) > 0 {
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		fx.must(err)
		used := len(bytes.TrimRight(original, "\x00"))
		fx.must(errors.Join(fault.damage(f, int64(rng.Float64()*share*float64(used))), f.Close()))
	}
	return path, func() { fx.must(os.WriteFile(path, original, 0o600)) }
}

// awaitReadyOrExit waits until a peer that was started serves, or has ended.
func (fx *damageFixture) awaitReadyOrExit(p *harness.Peer) (ready bool) {
	fx.t.Helper()
	waitUntil(fx.t, p.Name()+" serves or ends", func() bool {
		s, err := p.Admin.Status(fx.t.Context())
		ready = err == nil && s.Self.Ready
		return ready || !p.IsRunning()
	})
	return ready
}

// checkFault stops a peer, damages one kind of its files, and starts it. The drive must work, or the peer must refuse
// with the cause and work again after the remedy.
func (fx *damageFixture) checkFault(p *harness.Peer, rng *rand.Rand, kind fileKind, fault fileFault) {
	t := fx.t
	singlePeer := len(fx.Peers()) == 1
	fx.writeNewFiles(p)

	// After a kill, the end of a single peer's log is the only copy of the last second.
	onlyCopy := singlePeer && kind.pattern == "log/*.log" && fault.damage != nil
	killed := kind.needsKill || (rng.IntN(3) == 0 && !kind.needsStop && (!onlyCopy || fault.name == "bit"))
	share := 1.0
	if killed {
		p.Kill()
		if onlyCopy {
			share = 0.5
		}
	} else {
		p.Terminate()
	}

	logOffset := len(readLog(t, p))
	newLog := func() string { return readLog(t, p)[logOffset:] }
	if fault.damage == nil {
		injector := p.UpFailing(fault.errno, rng.IntN(2), func(path string) bool {
			ok, _ := filepath.Match(filepath.Join(p.Data, kind.pattern), path)
			return ok
		})

		served := fx.awaitReadyOrExit(p)
		// If badger cannot open DISCARD, it prints the cause and ends the process itself.
		hasNextStep := strings.Contains(newLog(), "next: ") || strings.HasSuffix(kind.pattern, "DISCARD")
		if served {
			p.Terminate()
		} else if !strings.Contains(newLog(), fault.errno.Error()) || !hasNextStep {
			t.Errorf("the refusal lacks the cause or a next step:\n%s", newLog())
		}

		t.Logf("killed %v, %d calls failed, served %v", killed, injector.Hits(), served)

		p.Restart()
		damaged := strings.Contains(newLog(), "put aside") || strings.Contains(newLog(), "has rotted")
		// A write that fails in badger's background work can really damage the state.
		if damaged && !strings.Contains(newLog(), "a compaction could not write a table") &&
			!strings.Contains(newLog(), "MANIFEST: "+fault.errno.Error()+": {") &&
			!strings.Contains(newLog(), "error flushing memtable") {
			t.Errorf("an error was taken for damage:\n%s", newLog())
		}
		fx.verifyFiles(p, false)
		return
	}

	path, undo := fx.damageFile(p, rng, kind.pattern, fault, share)
	p.Up()
	served := fx.awaitReadyOrExit(p)
	t.Logf("killed %v, %s, served %v", killed, path, served)
	if !served {
		part, _, _ := strings.Cut(kind.pattern, "/")
		if (!kind.irreplaceable && !(onlyCopy && killed)) || !strings.Contains(newLog(), part) ||
			!strings.Contains(newLog(), "next: ") {
			t.Errorf("a needless refusal, or one without the cause and a next step:\n%s", newLog())
		}
		undo()
		p.Restart()
	}

	fx.verifyFiles(p, singlePeer && kind.pattern == segmentFiles)
	if served && kind.irreplaceable {
		p.Terminate()
		undo()
		p.Restart()
	}

	runScrub(t, p) // replaces the replicas that are still damaged
	for _, part := range []string{"state", "log", "blocks/index"} {
		if leftovers, _ := filepath.Glob(filepath.Join(p.Data, part, "damaged-*")); len(leftovers) > 0 {
			t.Errorf("%v are still there after their replacement", leftovers)
		}
	}
}

// Each kind of file of a data directory meets each kind of damage and error, on the only peer of a drive and on one of
// three. Without DFS_SOAK a seeded sample runs.
func TestPeerRecoversFromFaultsInAnyDataFile(t *testing.T) {
	harness.Parallel(t)
	for _, size := range []struct{ peers, sample int }{{1, 6}, {3, 2}} {
		runCases := func(name string, cases []int) {
			t.Run(fmt.Sprint(size.peers, "/", name), func(t *testing.T) {
				harness.Parallel(t)
				fx := newDamageFixture(t, size.peers, "")
				fx.truncateLogs()
				p := fx.Peer(1)
				p.Terminate() // a stop writes tables
				p.Restart()
				runScrub(t, p)
				for _, i := range cases {
					kind := fileKinds[i/len(fileFaults)]
					fault := fileFaults[i%len(fileFaults)]
					if !excludedCases[kind.pattern+" "+fault.name] {
						t.Logf("%s of %s", fault.name, kind.pattern)
						fx.checkFault(p, testenv.PCG(t, uint64(size.peers), uint64(i)), kind, fault)
					}
				}
				fx.WaitHealthy()
			})
		}
		cases := rand.New(rand.NewPCG(uint64(size.peers), 1)).Perm(len(fileKinds) * len(fileFaults))
		if !harness.Soak() {
			runCases("sample", cases[:size.sample])
			continue
		}
		for casesOfKind := range slices.Chunk(slices.Sorted(slices.Values(cases)), len(fileFaults)) {
			pattern := fileKinds[casesOfKind[0]/len(fileFaults)].pattern
			runCases(strings.NewReplacer("[0-9]*/", "", "/", "-", "*", "").Replace(pattern), casesOfKind)
		}
	}
}

// Different bits flip in the state of each peer, so none can send a snapshot. Each rebuilds its state by itself. The
// data directories are from an earlier release, which made no checkpoints.
func TestAllPeersRebuildRottenStateFromCheckpoints(t *testing.T) {
	harness.Parallel(t)
	harness.EachRelease(t, checkAllStatesRebuild)
}

func checkAllStatesRebuild(t *testing.T, r *harness.Release) {
	harness.Parallel(t)
	fx := newDamageFixture(t, 3, r.Programs(t))
	if r != harness.Releases[0] { // the first release cuts its log only after many more entries
		fx.truncateLogs()
	}

	restartAll := func(whileStopped func(*harness.Peer)) {
		for _, p := range fx.Peers() {
			p.Terminate()
			whileStopped(p)
		}
		fx.RestartAll()
	}

	restartAll(func(p *harness.Peer) { p.ProgramsDir = "" })
	for _, p := range fx.Peers() {
		waitUntil(t, "a checkpoint", func() bool {
			_, err := os.Stat(filepath.Join(p.Data, "checkpoint", "state"))
			return err == nil
		})
		fx.writeNewFiles(p)
	}

	rng := testenv.PCG(t, 7, 8)
	restartAll(func(p *harness.Peer) {
		for range 5 { // a compressed block with one other bit may expand to the same bytes
			fx.damageFile(p, rng, fileKinds[0].pattern, fileFaults[0], 1)
		}
	})

	for _, p := range fx.Peers() {
		if p.CountInLog("the state is rebuilt from the checkpoint") != 1 {
			t.Errorf("%s has not used its checkpoint:\n%s", p.Name(), readLog(t, p))
		}
		fx.verifyFiles(p, false)
	}
}
