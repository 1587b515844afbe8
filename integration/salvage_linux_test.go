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

// wreck is the data directories of a stopped cluster, and the tree that its drive had.
type wreck struct {
	*testing.T
	data  []string
	want  harness.TreeDigest
	stdin string
}

func wreckOf(t *testing.T, c *harness.Cluster) *wreck {
	w := &wreck{T: t, want: details(t, c.Peer(1).Mount, false)}
	for _, p := range c.Peers() {
		w.data = append(w.data, p.Data)
	}
	return w
}

// details is harness.ReadTree with owners, mtimes, link counts and extended attributes, and with exact also ctimes. It
// leaves out the top directory.
func details(t *testing.T, dir string, exact bool) harness.TreeDigest {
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
		if exact {
			tree[name] += fmt.Sprint(" ctime ", st.Ctim)
		}
	}
	return tree
}

// try runs fn with a copy of the directories.
func (w *wreck) try(name string, fn func(w *wreck)) {
	w.Run(name, func(t *testing.T) {
		c := &wreck{T: t, want: maps.Clone(w.want)}
		dir := t.TempDir()
		for i, from := range w.data {
			c.data = append(c.data, filepath.Join(dir, fmt.Sprint(i+1)))
			if out, err := exec.Command("cp", "-a", "--sparse=always", from, c.data[i]).CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
		}
		fn(c)
	})
}

// run runs dfsd salvage, and checks its exit code.
func (w *wreck) run(code int, args ...string) (stdout, stderr string) {
	w.Helper()
	cmd := exec.Command(harness.Program("dfsd"), append([]string{"salvage"}, args...)...)
	var out, errs bytes.Buffer
	cmd.Stdin = strings.NewReader(w.stdin)
	cmd.Stdout = &out
	cmd.Stderr = &errs
	if err := cmd.Run(); cmd.ProcessState.ExitCode() != code {
		w.Fatalf("%v, want exit code %d:\n%s%s", err, code, &out, &errs)
	}
	return out.String(), errs.String()
}

// salvage expects the tree in w.want, with the files that the report names as partial beside it.
func (w *wreck) salvage(code int, flags ...string) (to string, r salvage.Report) {
	w.Helper()
	to = filepath.Join(w.TempDir(), "saved")
	out, _ := w.run(code, slices.Concat(w.data, flags, []string{"--json", "--to", to})...)
	must(w.T, json.Unmarshal([]byte(out), &r))
	got := details(w.T, to, false)
	for _, l := range r.Missing {
		delete(got, l.Partial)
	}
	if code != 0 {
		delete(got, filepath.Base(r.List))
	}
	harness.WantSameTree(w.T, "the salvaged tree", got, w.want)
	if w.Failed() {
		w.Log(out)
	}
	return to, r
}

// refused expects an error, and that the target was not made.
func (w *wreck) refused(code int, text string, flags ...string) {
	w.Helper()
	to := filepath.Join(w.TempDir(), "saved")
	_, errs := w.run(code, slices.Concat(w.data, flags, []string{"--to", to})...)
	if _, err := os.Stat(to); err == nil || !strings.Contains(errs, text) {
		w.Errorf("want %q and no target (%v): %s", text, err, errs)
	}
}

// files returns the files of a peer that match a pattern. There must be some.
func (w *wreck) files(peer int, pattern string) []string {
	w.Helper()
	found, _ := filepath.Glob(filepath.Join(w.data[peer], pattern))
	if len(found) == 0 {
		w.Fatalf("%s has no %s", w.data[peer], pattern)
	}
	return found
}

func (w *wreck) remove(peer int, names ...string) {
	for _, name := range names {
		must(w.T, os.RemoveAll(filepath.Join(w.data[peer], name)))
	}
}

func (w *wreck) flip(path string, at int) {
	w.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	must(w.T, err)
	defer f.Close()
	b := []byte{0}
	_, err = f.ReadAt(b, int64(at))
	must(w.T, err)
	_, err = f.WriteAt([]byte{b[0] ^ 4}, int64(at))
	must(w.T, err)
}

// replicas calls fn with the place of the first block of each replica of an extent, and returns their number.
func (w *wreck) replicas(extent string, fn func(n int, path string, at int)) (n int) {
	id, err := hex.DecodeString(extent)
	must(w.T, err)
	for peer := range w.data {
		for _, path := range w.files(peer, "blocks/*.seg") {
			b, err := os.ReadFile(path)
			must(w.T, err)
			if header := bytes.Index(b, id) - 48; header >= 0 {
				fn(n, path, header+128+4*int(binary.LittleEndian.Uint32(b[header+100:])))
				n++
			}
		}
	}
	return n
}

// entries returns the offsets of the entries in a segment of a log.
func (w *wreck) entries(path string) (offsets []int) {
	b, err := os.ReadFile(path)
	must(w.T, err)
	length := func(at int) int { return int(binary.LittleEndian.Uint32(b[at:])) }
	for at := 0; length(at) != 0; at += (24 + length(at) + 7) &^ 7 {
		if kind := b[at+16]; kind == 2 || kind == 5 {
			offsets = append(offsets, at)
		}
	}
	return offsets
}

func (w *wreck) mount(source, target, kind string, flags uintptr, options string) {
	w.Helper()
	if err := unix.Mount(source, target, kind, flags, options); err != nil {
		harness.SkipOrFail(w.T, fmt.Sprint("cannot mount: ", err))
	}
	if flags&unix.MS_REMOUNT == 0 {
		w.Cleanup(func() { unix.Unmount(target, unix.MNT_DETACH) })
	}
}

// everyKindOfFile fills a drive. It uses nothing that the first release lacks.
func everyKindOfFile(t *testing.T, p *harness.Peer) {
	write := func(name string, b []byte) { must(t, os.WriteFile(p.Path(name), b, 0o644)) }
	must(t, os.MkdirAll(p.Path("a", "b", "empty"), 0o755))
	write("plain", content(1, 200_000))
	write("plain.partial", []byte("a name that salvage must not take"))
	write("tiny", []byte("in the inode"))
	write("nothing", nil)

	for i, name := range []string{"line\nbreak", "\xff\xfe", "-dash", `back\slash`, strings.Repeat("n", 255), "A"} {
		write(name, content(uint64(i), 700))
	}
	for i := range 300 { // more names than are read at once
		must(t, os.Symlink("/nowhere", p.Path("a", fmt.Sprint("link-", i))))
	}
	write("a/b/cut", content(2, 9000))
	must(t, os.Truncate(p.Path("a/b/cut"), 1000))
	must(t, os.Truncate(p.Path("a/b/cut"), 5000))

	f, err := os.Create(p.Path("sparse"))
	must(t, err)
	for i := range int64(300) { // more extents, too
		_, err = f.WriteAt(content(uint64(i), 100), i*40_000+7)
		must(t, err)
	}
	must(t, f.Truncate(16<<20))
	must(t, f.Close())

	(&coded{t: t, plain: map[string][]byte{}}).copy(p.Path("a/b/cut"), "")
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
func TestSalvageOfKilledPeers(t *testing.T) {
	harness.Together(t)
	c := harness.Start(t, 3, harness.Options{})
	p := c.Peer(1)

	must(t, os.Mkdir(p.Path("coded"), 0o755))
	mustCtl(t, p, "layout", "set", p.Path("coded"), "ec=2+1")
	for i := range 12 {
		must(t, os.WriteFile(p.Path("coded", fmt.Sprint(i)), content(uint64(i), 1000+i*i*i*500), 0o644))
	}
	mustCtl(t, p, "layout", "convert", "--wait", p.Path("coded"))
	everyKindOfFile(t, p)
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
	plain, shard := extentOf("/plain", 2), extentOf("/coded/11", 3)

	harness.ReadTree(t, c.Peer(2).Mount) // ends the delegations
	w := wreckOf(t, c)
	w.refused(7, "still runs")
	c.KillAll()

	w.try("nothing is written", func(w *wreck) {
		parent := filepath.Dir(w.data[0])
		before := details(w.T, parent, true)
		to, r := w.salvage(0)
		harness.WantSameTree(w.T, "the data directories", details(w.T, parent, true), before)
		var st syscall.Stat_t
		must(w.T, syscall.Stat(filepath.Join(to, "sparse"), &st))
		if st.Blocks*512 > 4<<20 || len(r.Notes) > 0 {
			w.Errorf("the sparse file has %d blocks; notes: %q", st.Blocks, r.Notes)
		}
		w.mount(parent, parent, "", unix.MS_BIND, "")
		w.mount("", parent, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, "")
		w.salvage(0)
	})

	w.try("one peer is lost, and of another only segments are left", func(w *wreck) {
		w.data = w.data[1:]
		w.remove(0, "identity", "log", "state", "checkpoint", "journal", "blocks/index", "blocks/ID", "blocks/ID.copy")
		w.remove(1, "identity/cert.pem", "identity/secret", "identity/cluster.json")
		must(w.T, os.Chmod(w.files(1, "identity/key.pem")[0], 0o644))
		w.salvage(0)
	})

	w.try("no state, and each log has another hole", func(w *wreck) {
		for peer := range w.data {
			w.remove(peer, "state", "checkpoint")
		}
		for peer := range w.data {
			path := w.files(peer, "log/*.log")[0]
			at := w.entries(path)
			w.flip(path, at[len(at)*(peer+3)/6]+30)
		}
		w.salvage(0)

		w.data = w.data[:1] // its files are from before the hole
		to := filepath.Join(w.TempDir(), "saved")
		if out, _ := w.run(6, w.data[0], "--to", to); !strings.Contains(out, "later changes are missing") {
			w.Error(out)
		}
	})

	w.try("bad blocks", func(w *wreck) {
		// The two blocks are in one encrypted run.
		if n := w.replicas(plain, func(n int, path string, at int) { w.flip(path, at+600+512*n) }); n != 2 {
			w.Fatal(n, "replicas")
		}
		for i := range 3 {
			id := shard[:len(shard)-2] + fmt.Sprintf("%02x", i)
			if n := w.replicas(id, func(_ int, path string, at int) { w.flip(path, at+5000*i) }); n != 1 {
				w.Fatal(n, "shards")
			}
		}
		w.salvage(0)

		w.replicas(plain, func(_ int, path string, at int) { w.flip(path, at+9000) })
		delete(w.want, "plain")
		to, r := w.salvage(6)
		if len(r.Missing) != 1 || r.Missing[0].Path != "/plain" ||
			!slices.Equal(r.Missing[0].Ranges, []salvage.Range{{Offset: 8192, Length: 4096}}) {
			w.Fatalf("%+v", r)
		}
		rest := content(1, 200_000)
		clear(rest[8192:][:4096])
		mustRead(w.T, filepath.Join(to, r.Missing[0].Partial), rest)
		if list, err := os.ReadFile(r.List); err != nil || !bytes.Contains(list, []byte("4096 bytes at offset 8192")) {
			w.Errorf("%s, %v", list, err)
		}
	})

	w.try("locked", func(w *wreck) {
		key := filepath.Join(w.TempDir(), "key")
		must(w.T, os.WriteFile(key, []byte("open sesame\n"), 0o600))
		if out, err := exec.Command(harness.Program("dfsd"), "lock", "--data", w.data[0], "--unlock-file",
			key).CombinedOutput(); err != nil {
			w.Fatalf("%v: %s", err, out)
		}
		must(w.T, os.Rename(key, key+".moved"))
		w.remove(1, "identity")
		w.remove(2, "identity")

		w.refused(4, "--unlock")
		w.stdin = "open barley\n"
		w.refused(4, "does not open", "--unlock")
		w.stdin = "open sesame\n"
		w.salvage(0, "--unlock")
		w.salvage(0, "--unlock-file", key+".moved")
		w.remove(0, "identity")
		w.refused(1, "no usable metadata")
	})

	t.Run("bad targets", func(t *testing.T) {
		w := &wreck{T: t, data: w.data}
		dir := t.TempDir()
		must(t, os.Symlink(filepath.Join(w.data[1], "blocks"), filepath.Join(dir, "link")))
		w.run(2, append(w.data, "--to", filepath.Join(dir, "link", "new", "saved"))...)
		w.run(7, append(w.data, "--to", dir)...)
		w.run(2, w.data...)
		w.refused(3, "no data directory", dir)
		w.refused(3, "--only", "--only", "/absent")
		w.mount("tmpfs", dir, "tmpfs", 0, "size=1m")
		_, errs := w.run(1, append(w.data, "--to", dir)...)
		if left, _ := os.ReadDir(dir); len(left) > 0 || !strings.Contains(errs, "larger disk") {
			t.Errorf("%v are left: %s", left, errs)
		}
	})
}

// Every file whose close has returned is salvaged from a killed peer, also those that only its journal has.
func TestSalvageOfClosedFiles(t *testing.T) {
	harness.Together(t)
	c := harness.Start(t, 1, harness.Options{})
	p := c.Peer(1)
	must(t, os.Mkdir(p.Path("new"), 0o755))
	const files = 200
	for i := range files {
		must(t, os.WriteFile(p.Path("new", "temporary"), content(uint64(i), 10+i*50), 0o644))
		must(t, os.Rename(p.Path("new", "temporary"), p.Path("new", fmt.Sprint(i))))
	}

	p.Kill()
	(&wreck{T: t, data: []string{p.Data}}).try("a copy", func(w *wreck) {
		to := filepath.Join(w.TempDir(), "saved")
		w.run(0, w.data[0], "--only", "/new", "--to", to)
		for i := range files {
			mustRead(w.T, filepath.Join(to, fmt.Sprint(i)), content(uint64(i), 10+i*50))
		}
	})
}

// The only peer has lost its state and the start of its log. The checkpoint replaces them. Without the rest of the log,
// it has only the beginning of a file, which must not look whole.
func TestSalvageFromACheckpoint(t *testing.T) {
	harness.Together(t)
	c := harness.Start(t, 1, harness.Options{})
	p := c.Peer(1)
	for _, name := range []string{"same", "grows"} {
		must(t, os.WriteFile(p.Path(name), content(1, 5000), 0o644))
	}
	must(t, os.WriteFile(p.Path("large"), content(3, 4<<20), 0o644))
	for i, name := 0, p.Path("large"); i < 6; i, name = i+1, name+".copy" { // clones need room only in the target
		(&coded{t: t, plain: map[string][]byte{}}).copy(name, "")
	}

	p.Terminate()
	saved := checkpoint.Path(filepath.Join(p.Data, "checkpoint"))
	must(t, os.RemoveAll(saved))
	p.Restart()
	until(t, "there is a new checkpoint", func() bool { _, err := os.Stat(saved); return err == nil })

	f, err := os.OpenFile(p.Path("grows"), os.O_WRONLY|os.O_APPEND, 0)
	must(t, err)
	_, err = f.Write(content(2, 1<<20)) // a small append may still be only in the log, and leave no trace without it
	must(t, errors.Join(err, f.Close()))
	w := wreckOf(t, c)
	p.Terminate()

	w.try("a state that was put aside", func(w *wreck) {
		_, err := badger.PutAside(filepath.Join(w.data[0], "state"))
		must(w.T, err)
		w.remove(0, "log", "checkpoint")
		w.salvage(6) // nothing tells whether the peer has run since
	})

	t.Run("the target fills up", func(t *testing.T) {
		w, want := &wreck{T: t, data: w.data}, w.want
		dir := t.TempDir()
		w.mount("tmpfs", dir, "tmpfs", 0, "size=24m")
		_, errs := w.run(1, w.data[0], "--to", dir)
		left := harness.ReadTree(t, dir)
		if left["dfs-salvage.unfinished"] == "" || !strings.Contains(errs, "only some of the files") {
			t.Errorf("%v: %s", left, errs)
		}
		for name, got := range left {
			if got[0] != 'd' && !strings.HasPrefix(want[name], got) {
				t.Errorf("%s is %s", name, got)
			}
		}
	})

	w.remove(0, "state")
	log := w.files(0, "log/*.log")[0]
	w.flip(log, w.entries(log)[1]+30)
	w.salvage(0)

	w.remove(0, "log")
	delete(w.want, "grows")
	if _, r := w.salvage(6); len(r.Missing) != 1 || r.Missing[0].Partial != "grows.partial" {
		t.Errorf("%+v", r)
	}
}

// After a recovery the new epoch counts, and the files of the old one can be asked for. Other clusters are refused.
func TestSalvageOfTwoEpochs(t *testing.T) {
	harness.Together(t)
	c := harness.Start(t, 2, harness.Options{Args: []string{"--cut-off-after", "1s"}})
	old, left := c.Peer(1), c.Peer(2)
	must(t, os.WriteFile(old.Path("both"), content(1, 5000), 0o644))
	mustCtl(t, old, "wait", "durable", old.Mount)

	left.Terminate()
	must(t, os.WriteFile(old.Path("old"), content(2, 5000), 0o644))
	w := wreckOf(t, c)
	before := w.want
	old.Terminate()
	old.Forget()

	left.Up()
	recoverAlone(t, left)
	must(t, os.WriteFile(left.Path("new"), content(3, 5000), 0o644))
	w.want = details(t, left.Mount, false)
	left.Terminate()

	if _, r := w.salvage(0); !strings.Contains(strings.Join(r.Notes, " "), "--metadata-from "+old.Data) {
		t.Errorf("%+v", r)
	}
	w.try("only a state that was closed", func(w *wreck) {
		w.remove(1, "log", "checkpoint")
		w.salvage(0)
	})
	w.want = before
	w.salvage(0, "--metadata-from", old.Data)

	other := harness.Start(t, 1, harness.Options{}).Peer(1)
	other.Terminate()
	w.refused(7, "different clusters", other.Data)
}

// The directories of each release are salvaged, also when the log is gone and the only state is damaged.
func TestSalvageOfReleases(t *testing.T) {
	harness.Together(t)
	harness.EachRelease(t, func(t *testing.T, release *harness.Release) {
		c := harness.Start(t, 1, harness.Options{From: release.Programs(t)})
		p := c.Peer(1)
		everyKindOfFile(t, p)
		w := wreckOf(t, c)
		p.Terminate()
		w.salvage(0)
		w.try("only the log", func(w *wreck) {
			w.remove(0, "state")
			w.salvage(0)
		})
		w.try("only a damaged state", func(w *wreck) {
			w.remove(0, "log")
			table := w.files(0, "state/*/*.sst")[0]
			sound, err := os.ReadFile(table)
			must(w.T, err)
			w.flip(table, 100) // a later block may hold a logged extent, and be too large to be corrected
			w.salvage(0)

			// Names, inodes and maps are lost in turn. A file under its own name must always be right.
			const places = 5
			copied := 0
			for i := 1; i < places; i++ {
				b := slices.Clone(sound)
				clear(b[len(b)*i/places:][:512])
				must(w.T, os.WriteFile(table, b, 0o600))
				to := filepath.Join(w.TempDir(), "saved")
				out, _ := w.run(6, w.data[0], "--to", to)
				for name, got := range details(w.T, to, false) {
					want, named := w.want[name]
					if got == want {
						copied++
					} else if named && got[0] != 'd' && got[:strings.LastIndex(got, " links")] !=
						want[:strings.LastIndex(want, " links")] {
						w.Errorf("%s is %s, not %s:\n%s", name, got, want, out)
					}
				}
			}
			if copied < len(w.want) {
				w.Errorf("%d runs have copied only %d of %d files each", places-1, copied/(places-1), len(w.want))
			}
		})
	})
}
