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
	pattern string
	killed  bool // only a kill leaves it
	stopped bool // only a stop is sure to leave it
	unique  bool // nothing on the peer can replace it, so the peer may refuse to start until it is put back
}

var fileKinds = []fileKind{
	{pattern: "state/[0-9]*/*.sst"}, {pattern: "state/[0-9]*/MANIFEST"}, {pattern: "state/[0-9]*/KEYREGISTRY"},
	{pattern: "state/[0-9]*/DISCARD"}, {pattern: "state/[0-9]*/*.vlog"}, {pattern: "state/KEY"},
	{pattern: "state/[0-9]*/*.mem", killed: true}, {pattern: "state/BOOT", killed: true},
	{pattern: "checkpoint/state*"}, {pattern: "log/*.log"}, {pattern: "log/id"}, {pattern: "log/id.copy"},
	{pattern: "blocks/index/[0-9]*/*.sst", stopped: true}, {pattern: "blocks/index/[0-9]*/MANIFEST"},
	{pattern: "blocks/index/[0-9]*/KEYREGISTRY"}, {pattern: "blocks/index/[0-9]*/*.mem", killed: true},
	{pattern: "blocks/ID"}, {pattern: "blocks/ID.copy"}, {pattern: segmentFiles},
	{pattern: "journal/journal.*", killed: true},
	{pattern: "parts.json"}, {pattern: "members.json"}, {pattern: "scrub.json"},
	{pattern: "flags.json", unique: true}, {pattern: "plane.token", unique: true},
	// http.key is left out. Only a peer that listens beyond loopback has it, and reads it like plane.token.
	{pattern: "identity/key.pem", unique: true}, {pattern: "identity/cert.pem", unique: true},
	{pattern: "identity/authority.pem", unique: true}, {pattern: "identity/secret", unique: true},
	{pattern: "identity/cluster.json", unique: true},
}

const segmentFiles = "blocks/*.seg"

// injury is damage to a file, or else an error of the calls for it.
type injury struct {
	name   string
	damage func(f *os.File, at int64) error
	errno  syscall.Errno
}

var injuries = []injury{
	{name: "bit", damage: func(f *os.File, at int64) error {
		b := make([]byte, 1)
		_, err := f.ReadAt(b, at)
		_, werr := f.WriteAt([]byte{b[0] ^ 1<<(at%8)}, at)
		return errors.Join(err, werr)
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

// strays are the cases in which a peer would use addresses or paths outside of the test.
var strays = map[string]bool{"flags.json bit": true, "flags.json missing": true, "members.json bit": true}

// patient is a cluster with files.
type patient struct {
	*harness.Cluster
	t    *testing.T
	want map[string][]byte
	made int
}

func newPatient(t *testing.T, peers int, from string) *patient {
	c := harness.Start(t, peers, harness.Options{Env: []string{"DFS_LOG_KEEP=20"}, From: from})
	want := files(t, c.Peer(1), "d", 8, 20_000)
	ctlOK(t, c.Peer(1), "wait", "durable", c.Peer(1).Path("d")) // small files reach the stores after their fsync
	return &patient{Cluster: c, t: t, want: want}
}

// cutLogs makes the logs lose their beginning.
func (x *patient) cutLogs() {
	t := x.t
	c := x.Cluster
	for i := range 240 { // the first segment is full before a flush and a checkpoint are due
		x.must(syscall.Setxattr(c.Peer(1).Mount, "user.fill", content(uint64(i), 3000), 0))
	}
	for _, p := range c.Peers() {
		until(t, "the log is cut", func() bool {
			_, err := os.Stat(filepath.Join(p.Data, "log", "0000000000000001.log"))
			return errors.Is(err, fs.ErrNotExist)
		})
	}
}

func (x *patient) must(err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatal(err)
	}
}

// write adds synced files through p: one in blocks, and one in the metadata. Their new directory fills the journal.
func (x *patient) write(p *harness.Peer) {
	x.t.Helper()
	x.made++
	dir := fmt.Sprint("new", x.made)
	x.must(os.Mkdir(p.Path(dir), 0o755))
	for _, size := range []int{100, 3000} {
		name := filepath.Join(dir, fmt.Sprint(size))
		x.want[name] = content(uint64(x.made), size)
		x.must(writeSynced(p.Path(name), x.want[name]))
	}
}

// read compares all files. With mayLose a file may answer EIO instead, if fsck names it; it is then removed.
func (x *patient) read(p *harness.Peer, mayLose bool) {
	x.t.Helper()
	for name, want := range x.want {
		got, err := os.ReadFile(p.Path(name))
		if mayLose && errors.Is(err, syscall.EIO) {
			if out, code := p.Ctl("fsck", p.Path(name)); code == 0 || !strings.Contains(out, name) {
				x.t.Errorf("fsck does not name the loss of %s: %d %s", name, code, out)
			}
			x.must(os.Remove(p.Path(name)))
			ctlOK(x.t, p, "trash", "empty", p.Mount, "--yes")
			delete(x.want, name)
		} else if err != nil || !bytes.Equal(got, want) {
			x.t.Fatalf("%s, %s: %d of %d bytes, %v", p.Name(), name, len(got), len(want), err)
		}
	}
}

// damage harms one file that matches, within the given share of its used bytes. The result puts the file back.
func (x *patient) damage(p *harness.Peer, rng *rand.Rand, pattern string, h injury, share float64) (
	path string, undo func(),
) {
	x.t.Helper()
	paths, _ := filepath.Glob(filepath.Join(p.Data, pattern))
	if len(paths) == 0 {
		x.t.Fatalf("no file %s", pattern)
	}

	path = paths[rng.IntN(len(paths))]
	whole, err := os.ReadFile(path)
	x.must(err)
	if len(whole) > 0 {
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		x.must(err)
		used := len(bytes.TrimRight(whole, "\x00"))
		x.must(errors.Join(h.damage(f, int64(rng.Float64()*share*float64(used))), f.Close()))
	}
	return path, func() { x.must(os.WriteFile(path, whole, 0o600)) }
}

// serves waits until a peer that was started serves, or has ended.
func (x *patient) serves(p *harness.Peer) (ready bool) {
	x.t.Helper()
	until(x.t, p.Name()+" serves or ends", func() bool {
		s, err := p.Admin.Status(x.t.Context())
		ready = err == nil && s.Self.Ready
		return ready || !p.IsRunning()
	})
	return ready
}

// suffer stops a peer, harms a kind of its files, and starts it. The drive must work, or the peer must refuse with the
// cause and be whole after the remedy.
func (x *patient) suffer(p *harness.Peer, rng *rand.Rand, kind fileKind, h injury) {
	t := x.t
	alone := len(x.Peers()) == 1
	x.write(p)

	// After a kill, the end of a single peer's log is the only copy of the last second.
	onlyCopy := alone && kind.pattern == "log/*.log" && h.damage != nil
	killed := kind.killed || (rng.IntN(3) == 0 && !kind.stopped && (!onlyCopy || h.name == "bit"))
	share := 1.0
	if killed {
		p.Kill()
		if onlyCopy {
			share = 0.5
		}
	} else {
		p.Terminate()
	}

	before := len(logOf(t, p))
	said := func() string { return logOf(t, p)[before:] }
	if h.damage == nil {
		failing := p.UpFailing(h.errno, rng.IntN(2), func(path string) bool {
			ok, _ := filepath.Match(filepath.Join(p.Data, kind.pattern), path)
			return ok
		})

		served := x.serves(p)
		// If badger cannot open DISCARD, it prints the cause and ends the process itself.
		advised := strings.Contains(said(), "next: ") || strings.HasSuffix(kind.pattern, "DISCARD")
		if served {
			p.Terminate()
		} else if !strings.Contains(said(), h.errno.Error()) || !advised {
			t.Errorf("the refusal lacks the cause or a next step:\n%s", said())
		}
		t.Logf("killed %v, %d calls failed, served %v", killed, failing.Hits(), served)

		p.Restart()
		damaged := strings.Contains(said(), "put aside") || strings.Contains(said(), "has rotted")
		// A write that fails in badger's background work can really damage the state.
		if damaged && !strings.Contains(said(), "a compaction could not write a table") &&
			!strings.Contains(said(), "MANIFEST: "+h.errno.Error()+": {") &&
			!strings.Contains(said(), "error flushing memtable") {
			t.Errorf("an error was taken for damage:\n%s", said())
		}
		x.read(p, false)
		return
	}

	path, undo := x.damage(p, rng, kind.pattern, h, share)
	p.Up()
	served := x.serves(p)
	t.Logf("killed %v, %s, served %v", killed, path, served)
	if !served {
		part, _, _ := strings.Cut(kind.pattern, "/")
		if (!kind.unique && !(onlyCopy && killed)) || !strings.Contains(said(), part) ||
			!strings.Contains(said(), "next: ") {
			t.Errorf("a needless refusal, or one without the cause and a next step:\n%s", said())
		}
		undo()
		p.Restart()
	}

	x.read(p, alone && kind.pattern == segmentFiles)
	if served && kind.unique {
		p.Terminate()
		undo()
		p.Restart()
	}

	scrub(t, p) // replaces what is still damaged
	for _, part := range []string{"state", "log", "blocks/index"} {
		if left, _ := filepath.Glob(filepath.Join(p.Data, part, "damaged-*")); len(left) > 0 {
			t.Errorf("%v are still there after their replacement", left)
		}
	}
}

// Each kind of file of a data directory meets each kind of damage and error, on the only peer of a drive and on one of
// three. Without DFS_SOAK a seeded sample runs.
func TestDamageAndErrorsInEveryFile(t *testing.T) {
	harness.Together(t)
	for _, size := range []struct{ peers, sample int }{{1, 6}, {3, 2}} {
		run := func(name string, cases []int) {
			t.Run(fmt.Sprint(size.peers, "/", name), func(t *testing.T) {
				harness.Together(t)
				x := newPatient(t, size.peers, "")
				x.cutLogs()
				p := x.Peer(1)
				p.Terminate() // a stop writes tables
				p.Restart()
				scrub(t, p)
				for _, i := range cases {
					kind := fileKinds[i/len(injuries)]
					h := injuries[i%len(injuries)]
					if !strays[kind.pattern+" "+h.name] {
						t.Logf("%s of %s", h.name, kind.pattern)
						x.suffer(p, testenv.PCG(t, uint64(size.peers), uint64(i)), kind, h)
					}
				}
				x.WaitHealthy()
			})
		}
		cases := rand.New(rand.NewPCG(uint64(size.peers), 1)).Perm(len(fileKinds) * len(injuries))
		if !harness.Soak() {
			run("sample", cases[:size.sample])
			continue
		}
		for ofKind := range slices.Chunk(slices.Sorted(slices.Values(cases)), len(injuries)) {
			pattern := fileKinds[ofKind[0]/len(injuries)].pattern
			run(strings.NewReplacer("[0-9]*/", "", "/", "-", "*", "").Replace(pattern), ofKind)
		}
	}
}

// Different bits flip in the state of each peer, so none can send a snapshot. Each rebuilds its state by itself. The
// data directories are from an earlier release, which made no checkpoints.
func TestEveryStateRotsAtOnce(t *testing.T) {
	harness.Together(t)
	harness.EachRelease(t, everyStateRots)
}

func everyStateRots(t *testing.T, r *harness.Release) {
	harness.Together(t)
	x := newPatient(t, 3, r.Programs(t))
	if r != harness.Releases[0] { // the first release cuts its log only after many more entries
		x.cutLogs()
	}

	restart := func(meanwhile func(*harness.Peer)) {
		for _, p := range x.Peers() {
			p.Terminate()
			meanwhile(p)
		}
		x.RestartAll()
	}

	restart(func(p *harness.Peer) { p.From = "" })
	for _, p := range x.Peers() {
		until(t, "a checkpoint", func() bool {
			_, err := os.Stat(filepath.Join(p.Data, "checkpoint", "state"))
			return err == nil
		})
		x.write(p)
	}

	rng := testenv.PCG(t, 7, 8)
	restart(func(p *harness.Peer) {
		for range 5 { // a compressed block with one other bit may expand to the same bytes
			x.damage(p, rng, fileKinds[0].pattern, injuries[0], 1)
		}
	})

	for _, p := range x.Peers() {
		if p.CountInLog("the state is rebuilt from the checkpoint") != 1 {
			t.Errorf("%s has not used its checkpoint:\n%s", p.Name(), logOf(t, p))
		}
		x.read(p, false)
	}
}
