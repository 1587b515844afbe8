package integration

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/blockstore/kv/badger"
	"dfs/cluster/checkpoint"
	"dfs/fs/salvage"
	"dfs/integration/harness"
)

// salvageFixture has the data directories of a stopped cluster, and the tree that its drive had.
type salvageFixture struct {
	*testing.T
	dataDirs []string
	want     harness.TreeDigest
	stdin    string
}

func newSalvageFixture(t *testing.T, c *harness.Cluster) *salvageFixture {
	fx := &salvageFixture{T: t, want: readTreeDetails(t, c.Peer(1).Mount, false)}
	for _, p := range c.Peers() {
		fx.dataDirs = append(fx.dataDirs, p.Data)
	}
	return fx
}

// readTreeDetails is harness.ReadTree with owners, mtimes, link counts and extended attributes, and optionally
// ctimes. It leaves out the top directory.
func readTreeDetails(t *testing.T, dir string, withCtime bool) harness.TreeDigest {
	t.Helper()
	tree := harness.ReadTree(t, dir)
	delete(tree, ".")
	for name := range tree {
		path := filepath.Join(dir, name)
		buf := make([]byte, 1<<10)
		var st unix.Stat_t
		must(t, unix.Lstat(path, &st))
		tree[name] += fmt.Sprintf(" %d:%d mtime %v", st.Uid, st.Gid, st.Mtim)
		if st.Mode&unix.S_IFMT != unix.S_IFDIR {
			tree[name] += fmt.Sprint(" links ", st.Nlink)
		}
		if n, err := unix.Lgetxattr(path, "user.colour", buf); err == nil {
			tree[name] += " colour " + string(buf[:n])
		}
		if withCtime {
			tree[name] += fmt.Sprint(" ctime ", st.Ctim)
		}
	}
	return tree
}

// runOnCopy runs fn with a copy of the directories.
func (fx *salvageFixture) runOnCopy(name string, fn func(fx *salvageFixture)) {
	fx.Run(name, func(t *testing.T) {
		clone := &salvageFixture{T: t, want: maps.Clone(fx.want)}
		dir := t.TempDir()
		for i, source := range fx.dataDirs {
			clone.dataDirs = append(clone.dataDirs, filepath.Join(dir, fmt.Sprint(i+1)))
			if out, err := exec.Command("cp", "-a", "--sparse=always", source,
				clone.dataDirs[i]).CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
		}
		fn(clone)
	})
}

// runSalvage runs dfsd salvage, and checks its exit code.
func (fx *salvageFixture) runSalvage(code int, args ...string) (stdout, stderr string) {
	fx.Helper()
	cmd := exec.Command(harness.Program("dfsd"), append([]string{"salvage"}, args...)...)
	var out, errOut bytes.Buffer
	cmd.Stdin = strings.NewReader(fx.stdin)
	cmd.Stdout = &out
	cmd.Stderr = &errOut
	if err := cmd.Run(); cmd.ProcessState.ExitCode() != code {
		fx.Fatalf("%v, want exit code %d:\n%s%s", err, code, &out, &errOut)
	}
	return out.String(), errOut.String()
}

// wantSalvaged expects the tree in fx.want, with the files that the report names as partial beside it.
func (fx *salvageFixture) wantSalvaged(code int, flags ...string) (target string, report salvage.Report) {
	fx.Helper()
	target = filepath.Join(fx.TempDir(), "saved")
	out, _ := fx.runSalvage(code, slices.Concat(fx.dataDirs, flags, []string{"--json", "--to", target})...)
	must(fx.T, json.Unmarshal([]byte(out), &report))

	got := readTreeDetails(fx.T, target, false)
	for _, missing := range report.Missing {
		delete(got, missing.Partial)
	}
	if code != 0 {
		delete(got, filepath.Base(report.List))
	}
	harness.WantSameTree(fx.T, "the salvaged tree", got, fx.want)
	if fx.Failed() {
		fx.Log(out)
	}
	return target, report
}

// wantRefused expects an error, and that the target was not made.
func (fx *salvageFixture) wantRefused(code int, text string, flags ...string) {
	fx.Helper()
	target := filepath.Join(fx.TempDir(), "saved")
	_, stderr := fx.runSalvage(code, slices.Concat(fx.dataDirs, flags, []string{"--to", target})...)
	if _, err := os.Stat(target); err == nil || !strings.Contains(stderr, text) {
		fx.Errorf("want %q and no target (%v): %s", text, err, stderr)
	}
}

// globFiles returns the files of a peer that match a pattern. There must be some.
func (fx *salvageFixture) globFiles(peer int, pattern string) []string {
	fx.Helper()
	found, _ := filepath.Glob(filepath.Join(fx.dataDirs[peer], pattern))
	if len(found) == 0 {
		fx.Fatalf("%s has no %s", fx.dataDirs[peer], pattern)
	}
	return found
}

func (fx *salvageFixture) removeParts(peer int, names ...string) {
	for _, name := range names {
		must(fx.T, os.RemoveAll(filepath.Join(fx.dataDirs[peer], name)))
	}
}

func (fx *salvageFixture) flipBit(path string, offset int) {
	fx.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	must(fx.T, err)
	defer f.Close()
	b := []byte{0}
	_, err = f.ReadAt(b, int64(offset))
	must(fx.T, err)
	_, err = f.WriteAt([]byte{b[0] ^ 4}, int64(offset))
	must(fx.T, err)
}

// forEachReplica calls fn with the place of the first block of each replica of an extent, and returns their number.
func (fx *salvageFixture) forEachReplica(extent string, fn func(n int, path string, offset int)) (n int) {
	id, err := hex.DecodeString(extent)
	must(fx.T, err)
	for peer := range fx.dataDirs {
		for _, path := range fx.globFiles(peer, "blocks/*.seg") {
			b, err := os.ReadFile(path)
			must(fx.T, err)
			if header := bytes.Index(b, id) - 48; header >= 0 {
				fn(n, path, header+128+4*int(binary.LittleEndian.Uint32(b[header+100:])))
				n++
			}
		}
	}
	return n
}

// logEntryOffsets returns the offsets of the entries in a segment of a log.
func (fx *salvageFixture) logEntryOffsets(path string) (offsets []int) {
	b, err := os.ReadFile(path)
	must(fx.T, err)
	lengthAt := func(offset int) int { return int(binary.LittleEndian.Uint32(b[offset:])) }
	for offset := 0; lengthAt(offset) != 0; offset += (24 + lengthAt(offset) + 7) &^ 7 {
		if kind := b[offset+16]; kind == 2 || kind == 5 {
			offsets = append(offsets, offset)
		}
	}
	return offsets
}

func (fx *salvageFixture) mount(source, target, kind string, flags uintptr, options string) {
	fx.Helper()
	if err := unix.Mount(source, target, kind, flags, options); err != nil {
		harness.SkipOrFail(fx.T, fmt.Sprint("cannot mount: ", err))
	}
	if flags&unix.MS_REMOUNT == 0 {
		fx.Cleanup(func() { unix.Unmount(target, unix.MNT_DETACH) })
	}
}

// writeEveryFileKind fills a drive. It uses nothing that the first release lacks.
func writeEveryFileKind(t *testing.T, p *harness.Peer) {
	writeContent := func(name string, b []byte) { must(t, os.WriteFile(p.Path(name), b, 0o644)) }
	must(t, os.MkdirAll(p.Path("a", "b", "empty"), 0o755))
	writeContent("plain", seededBytes(1, 200_000))
	writeContent("plain.partial", []byte("a name that salvage must not take"))
	writeContent("tiny", []byte("in the inode"))
	writeContent("nothing", nil)

	for i, name := range []string{"line\nbreak", "\xff\xfe", "-dash", `back\slash`, strings.Repeat("n", 255), "A"} {
		writeContent(name, seededBytes(uint64(i), 700))
	}
	for i := range 300 { // more names than are read at once
		must(t, os.Symlink("/nowhere", p.Path("a", fmt.Sprint("link-", i))))
	}
	writeContent("a/b/cut", seededBytes(2, 9000))
	must(t, os.Truncate(p.Path("a/b/cut"), 1000))
	must(t, os.Truncate(p.Path("a/b/cut"), 5000))

	f, err := os.Create(p.Path("sparse"))
	must(t, err)
	for i := range int64(300) { // more extents, too
		_, err = f.WriteAt(seededBytes(uint64(i), 100), i*40_000+7)
		must(t, err)
	}
	must(t, f.Truncate(16<<20))
	must(t, f.Close())

	(&modelTree{t: t, want: map[string][]byte{}}).copyFile(p.Path("a/b/cut"), "")
	must(t, os.Link(p.Path("a/b/cut"), p.Path("second name")))
	must(t, unix.Mkfifo(p.Path("fifo"), 0o640))
	if os.Geteuid() == 0 {
		must(t, os.Chown(p.Path("tiny"), 1234, 5678))
		must(t, os.Lchown(p.Path("a/link-0"), 12, 56))
	}
	must(t, os.Chmod(p.Path("tiny"), 0o750|fs.ModeSetuid))
	must(t, os.Chmod(p.Path("a/b"), 0o750|fs.ModeSticky))
	must(t, unix.UtimesNano(p.Path("a/b"), []unix.Timespec{{Sec: 1}, {Sec: -86400, Nsec: 123}}))
}

func mustCtl(t *testing.T, p *harness.Peer, args ...string) {
	t.Helper()
	if out, code := p.Ctl(args...); code != 0 {
		t.Fatalf("dfsctl %v: exit code %d: %s", args, code, out)
	}
}

// Three encrypted peers with replicas, stripes and packs are killed. Their directories are then damaged in many ways.
func TestSalvageRecoversTreeFromDamagedPeers(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	p := c.Peer(1)

	must(t, os.Mkdir(p.Path("coded"), 0o755))
	mustCtl(t, p, "layout", "set", p.Path("coded"), "ec=2+1")
	for i := range 12 {
		must(t, os.WriteFile(p.Path("coded", fmt.Sprint(i)), seededBytes(uint64(i), 1000+i*i*i*500), 0o644))
	}
	mustCtl(t, p, "layout", "convert", "--wait", p.Path("coded"))
	writeEveryFileKind(t, p)
	must(t, unix.Setxattr(p.Path("tiny"), "user.colour", []byte("red"), 0))
	must(t, unix.Setxattr(p.Path("a"), "user.colour", []byte("blue"), 0))
	mustCtl(t, p, "wait", "durable", p.Mount)

	extentOf := func(path string, replicas int) string {
		where, err := p.Admin.Where(t.Context(), path)
		if err != nil || len(where.Extents) == 0 || len(where.Extents[0].Replicas) != replicas {
			t.Fatalf("%s: %+v, %v", path, where, err)
		}
		return where.Extents[0].ID
	}
	plainExtent, shardExtent := extentOf("/plain", 2), extentOf("/coded/11", 3)

	harness.ReadTree(t, c.Peer(2).Mount) // ends the delegations
	fx := newSalvageFixture(t, c)
	fx.wantRefused(7, "still runs")
	c.KillAll()

	fx.runOnCopy("nothing is written", func(fx *salvageFixture) {
		parent := filepath.Dir(fx.dataDirs[0])
		before := readTreeDetails(fx.T, parent, true)
		target, report := fx.wantSalvaged(0)
		harness.WantSameTree(fx.T, "the data directories", readTreeDetails(fx.T, parent, true), before)
		var st syscall.Stat_t
		must(fx.T, syscall.Stat(filepath.Join(target, "sparse"), &st))
		if st.Blocks*512 > 4<<20 || len(report.Notes) > 0 {
			fx.Errorf("the sparse file has %d blocks; notes: %q", st.Blocks, report.Notes)
		}

		fx.mount(parent, parent, "", unix.MS_BIND, "")
		fx.mount("", parent, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, "")
		fx.wantSalvaged(0)
	})

	fx.runOnCopy("one peer is lost, and of another only segments are left", func(fx *salvageFixture) {
		fx.dataDirs = fx.dataDirs[1:]
		fx.removeParts(0, "identity", "log", "state", "checkpoint", "journal", "blocks/index", "blocks/ID",
			"blocks/ID.copy")
		fx.removeParts(1, "identity/cert.pem", "identity/secret", "identity/cluster.json")
		must(fx.T, os.Chmod(fx.globFiles(1, "identity/key.pem")[0], 0o644))
		fx.wantSalvaged(0)
	})

	fx.runOnCopy("no state, and each log has another hole", func(fx *salvageFixture) {
		for peer := range fx.dataDirs {
			fx.removeParts(peer, "state", "checkpoint")
		}
		for peer := range fx.dataDirs {
			path := fx.globFiles(peer, "log/*.log")[0]
			offset := fx.logEntryOffsets(path)
			fx.flipBit(path, offset[len(offset)*(peer+3)/6]+30)
		}
		fx.wantSalvaged(0)

		fx.dataDirs = fx.dataDirs[:1] // its files are from before the hole
		target := filepath.Join(fx.TempDir(), "saved")
		if out, _ := fx.runSalvage(6, fx.dataDirs[0], "--to", target); !strings.Contains(out,
			"later changes are missing") {
			fx.Error(out)
		}
	})

	fx.runOnCopy("bad blocks", func(fx *salvageFixture) {
		// The two blocks are in one encrypted run.
		if n := fx.forEachReplica(plainExtent, func(n int, path string, offset int) {
			fx.flipBit(path, offset+600+512*n)
		}); n != 2 {
			fx.Fatal(n, "replicas")
		}
		for i := range 3 {
			id := shardExtent[:len(shardExtent)-2] + fmt.Sprintf("%02x", i)
			if n := fx.forEachReplica(id, func(_ int, path string, offset int) {
				fx.flipBit(path, offset+5000*i)
			}); n != 1 {
				fx.Fatal(n, "shards")
			}
		}
		fx.wantSalvaged(0)

		fx.forEachReplica(plainExtent, func(_ int, path string, offset int) { fx.flipBit(path, offset+9000) })
		delete(fx.want, "plain")
		target, report := fx.wantSalvaged(6)
		if len(report.Missing) != 1 || report.Missing[0].Path != "/plain" ||
			!slices.Equal(report.Missing[0].Ranges, []salvage.Range{{Offset: 8192, Length: 4096}}) {
			fx.Fatalf("%+v", report)
		}

		wantPartial := seededBytes(1, 200_000)
		clear(wantPartial[8192:][:4096])
		mustRead(fx.T, filepath.Join(target, report.Missing[0].Partial), wantPartial)
		if list, err := os.ReadFile(report.List); err != nil ||
			!bytes.Contains(list, []byte("4096 bytes at offset 8192")) {
			fx.Errorf("%s, %v", list, err)
		}
	})

	fx.runOnCopy("locked", func(fx *salvageFixture) {
		key := filepath.Join(fx.TempDir(), "key")
		must(fx.T, os.WriteFile(key, []byte("open sesame\n"), 0o600))
		if out, err := exec.Command(harness.Program("dfsd"), "lock", "--data", fx.dataDirs[0], "--unlock-file",
			key).CombinedOutput(); err != nil {
			fx.Fatalf("%v: %s", err, out)
		}
		must(fx.T, os.Rename(key, key+".moved"))
		fx.removeParts(1, "identity")
		fx.removeParts(2, "identity")

		fx.wantRefused(4, "--unlock")
		fx.stdin = "open barley\n"
		fx.wantRefused(4, "does not open", "--unlock")
		fx.stdin = "open sesame\n"
		fx.wantSalvaged(0, "--unlock")
		fx.wantSalvaged(0, "--unlock-file", key+".moved")
		fx.removeParts(0, "identity")
		fx.wantRefused(1, "no usable metadata")
	})

	t.Run("bad targets", func(t *testing.T) {
		fx := &salvageFixture{T: t, dataDirs: fx.dataDirs}
		dir := t.TempDir()
		must(t, os.Symlink(filepath.Join(fx.dataDirs[1], "blocks"), filepath.Join(dir, "link")))
		fx.runSalvage(2, append(fx.dataDirs, "--to", filepath.Join(dir, "link", "new", "saved"))...)
		fx.runSalvage(7, append(fx.dataDirs, "--to", dir)...)
		fx.runSalvage(2, fx.dataDirs...)
		fx.wantRefused(3, "no data directory", dir)
		fx.wantRefused(3, "--only", "--only", "/absent")

		fx.mount("tmpfs", dir, "tmpfs", 0, "size=1m")
		_, stderr := fx.runSalvage(1, append(fx.dataDirs, "--to", dir)...)
		if leftovers, _ := os.ReadDir(dir); len(leftovers) > 0 || !strings.Contains(stderr, "larger disk") {
			t.Errorf("%v are left: %s", leftovers, stderr)
		}
	})
}

// Every file whose close has returned is salvaged from a killed peer, also those that only its journal has.
func TestSalvageRecoversJournaledFiles(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{})
	p := c.Peer(1)
	must(t, os.Mkdir(p.Path("new"), 0o755))
	const files = 200
	for i := range files {
		must(t, os.WriteFile(p.Path("new", "temporary"), seededBytes(uint64(i), 10+i*50), 0o644))
		must(t, os.Rename(p.Path("new", "temporary"), p.Path("new", fmt.Sprint(i))))
	}

	p.Kill()
	(&salvageFixture{T: t, dataDirs: []string{p.Data}}).runOnCopy("a copy", func(fx *salvageFixture) {
		target := filepath.Join(fx.TempDir(), "saved")
		fx.runSalvage(0, fx.dataDirs[0], "--only", "/new", "--to", target)
		for i := range files {
			mustRead(fx.T, filepath.Join(target, fmt.Sprint(i)), seededBytes(uint64(i), 10+i*50))
		}
	})
}

// The only peer has lost its state and the start of its log. The checkpoint replaces them. Without the rest of the log,
// it has only the beginning of a file, which must not look whole.
func TestSalvageFallsBackToCheckpoint(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{})
	p := c.Peer(1)
	for _, name := range []string{"same", "grows"} {
		must(t, os.WriteFile(p.Path(name), seededBytes(1, 5000), 0o644))
	}
	must(t, os.WriteFile(p.Path("large"), seededBytes(3, 4<<20), 0o644))
	for i, name := 0, p.Path("large"); i < 6; i, name = i+1, name+".copy" { // clones need room only in the target
		(&modelTree{t: t, want: map[string][]byte{}}).copyFile(name, "")
	}

	p.Terminate()
	checkpointFile := checkpoint.Path(filepath.Join(p.Data, "checkpoint"))
	must(t, os.RemoveAll(checkpointFile))
	p.Restart()
	waitUntil(t, "there is a new checkpoint", func() bool { _, err := os.Stat(checkpointFile); return err == nil })

	f, err := os.OpenFile(p.Path("grows"), os.O_WRONLY|os.O_APPEND, 0)
	must(t, err)
	// A small append may still be only in the log, and leave no trace without it.
	_, err = f.Write(seededBytes(2, 1<<20))
	must(t, errors.Join(err, f.Close()))
	fx := newSalvageFixture(t, c)
	p.Terminate()

	fx.runOnCopy("a state that was put aside", func(fx *salvageFixture) {
		_, err := badger.PutAside(filepath.Join(fx.dataDirs[0], "state"))
		must(fx.T, err)
		fx.removeParts(0, "log", "checkpoint")
		fx.wantSalvaged(6) // nothing tells whether the peer has run since
	})

	t.Run("the target fills up", func(t *testing.T) {
		fx, want := &salvageFixture{T: t, dataDirs: fx.dataDirs}, fx.want
		dir := t.TempDir()
		fx.mount("tmpfs", dir, "tmpfs", 0, "size=24m")
		_, stderr := fx.runSalvage(1, fx.dataDirs[0], "--to", dir)
		written := harness.ReadTree(t, dir)
		if written["dfs-salvage.unfinished"] == "" || !strings.Contains(stderr, "only some of the files") {
			t.Errorf("%v: %s", written, stderr)
		}
		for name, got := range written {
			if got[0] != 'd' && !strings.HasPrefix(want[name], got) {
				t.Errorf("%s is %s", name, got)
			}
		}
	})

	fx.removeParts(0, "state")
	log := fx.globFiles(0, "log/*.log")[0]
	fx.flipBit(log, fx.logEntryOffsets(log)[1]+30)
	fx.wantSalvaged(0)

	fx.removeParts(0, "log")
	delete(fx.want, "grows")
	if _, report := fx.wantSalvaged(6); len(report.Missing) != 1 || report.Missing[0].Partial != "grows.partial" {
		t.Errorf("%+v", report)
	}
}

// After a recovery the new epoch counts, and the files of the old one can be asked for. Other clusters are refused.
func TestSalvagePrefersNewestEpoch(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Args: []string{"--cut-off-after", "1s"}})
	oldVoter, survivor := c.Peer(1), c.Peer(2)
	must(t, os.WriteFile(oldVoter.Path("both"), seededBytes(1, 5000), 0o644))
	mustCtl(t, oldVoter, "wait", "durable", oldVoter.Mount)

	survivor.Terminate()
	must(t, os.WriteFile(oldVoter.Path("old"), seededBytes(2, 5000), 0o644))
	fx := newSalvageFixture(t, c)
	oldEpochTree := fx.want
	oldVoter.Terminate()
	oldVoter.MarkRemoved()

	survivor.Up()
	recoverAlone(t, survivor)
	must(t, os.WriteFile(survivor.Path("new"), seededBytes(3, 5000), 0o644))
	fx.want = readTreeDetails(t, survivor.Mount, false)
	survivor.Terminate()

	if _, report := fx.wantSalvaged(0); !strings.Contains(strings.Join(report.Notes, " "),
		"--metadata-from "+oldVoter.Data) {
		t.Errorf("%+v", report)
	}
	fx.runOnCopy("only a state that was closed", func(fx *salvageFixture) {
		fx.removeParts(1, "log", "checkpoint")
		fx.wantSalvaged(0)
	})
	fx.want = oldEpochTree
	fx.wantSalvaged(0, "--metadata-from", oldVoter.Data)

	other := harness.Start(t, 1, harness.Options{}).Peer(1)
	other.Terminate()
	fx.wantRefused(7, "different clusters", other.Data)
}

// The directories of each release are salvaged, also when the log is gone and the only state is damaged.
func TestSalvageReadsDataOfEveryRelease(t *testing.T) {
	harness.Parallel(t)
	harness.EachRelease(t, func(t *testing.T, release *harness.Release) {
		c := harness.Start(t, 1, harness.Options{ProgramsDir: release.Programs(t)})
		p := c.Peer(1)
		writeEveryFileKind(t, p)
		fx := newSalvageFixture(t, c)
		p.Terminate()
		fx.wantSalvaged(0)

		fx.runOnCopy("only the log", func(fx *salvageFixture) {
			fx.removeParts(0, "state")
			fx.wantSalvaged(0)
		})

		fx.runOnCopy("only a damaged state", func(fx *salvageFixture) {
			fx.removeParts(0, "log")
			table := fx.globFiles(0, "state/*/*.sst")[0]
			original, err := os.ReadFile(table)
			must(fx.T, err)
			fx.flipBit(table, 100) // a later block may hold a logged extent, and be too large to be corrected
			fx.wantSalvaged(0)

			// Names, inodes and maps are lost in turn. A file under its own name must always be right.
			const places = 5
			copied := 0
			for i := 1; i < places; i++ {
				b := slices.Clone(original)
				clear(b[len(b)*i/places:][:512])
				must(fx.T, os.WriteFile(table, b, 0o600))
				target := filepath.Join(fx.TempDir(), "saved")
				out, _ := fx.runSalvage(6, fx.dataDirs[0], "--to", target)
				for name, got := range readTreeDetails(fx.T, target, false) {
					want, known := fx.want[name]
					if got == want {
						copied++
					} else if known && got[0] != 'd' && got[:strings.LastIndex(got, " links")] !=
						want[:strings.LastIndex(want, " links")] {
						fx.Errorf("%s is %s, not %s:\n%s", name, got, want, out)
					}
				}
			}
			if copied < len(fx.want) {
				fx.Errorf("%d runs have copied only %d of %d files each", places-1, copied/(places-1), len(fx.want))
			}
		})
	})
}
