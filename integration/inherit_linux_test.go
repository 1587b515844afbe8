package integration

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cluster/level"
	"dfs/integration/harness"
)

// Today's version opens a data directory of each release completely, whether the peer was stopped or killed: every
// byte and attribute, and the data of the control plane.
func TestDataOfEachReleaseOpens(t *testing.T) {
	harness.Together(t)
	harness.EachRelease(t, dataOpens)
}

func dataOpens(t *testing.T, r *harness.Release) {
	from := r.Programs(t)
	for name, end := range map[string]func(*testing.T, *harness.Peer){
		"stopped": func(t *testing.T, p *harness.Peer) {
			if code, _ := p.Terminate(); code != 0 {
				t.Errorf("exit code %d", code)
			}
		},
		"killed": func(_ *testing.T, p *harness.Peer) { p.Kill() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := harness.Start(t, 1, harness.Options{From: from}).Peer(1)
			estate(t, p)
			files, docs := attributes(t, p), documents(t, p)
			if a, b := firstExtent(t, p, "9000001"), firstExtent(t, p, "clone"); a != b {
				t.Errorf("the clone shares nothing: %s and %s", a, b)
			}
			want := harness.ReadTree(t, p.Mount)
			last := content(99, 70_000)
			for i := range 50 { // after a kill, some of this is only in the journal
				must(t, os.WriteFile(p.Path("last", fmt.Sprint(i)), last[i*1000:], 0o600))
			}
			end(t, p)
			p.From = ""
			p.Restart()

			for i := range 50 {
				if got, err := os.ReadFile(p.Path("last", fmt.Sprint(i))); err != nil ||
					string(got) != string(last[i*1000:]) {
					t.Errorf("file %d of the last moment: %d bytes, %v", i, len(got), err)
				}
				must(t, os.Remove(p.Path("last", fmt.Sprint(i))))
			}
			harness.Same(t, "files", harness.ReadTree(t, p.Mount), want)
			harness.Same(t, "attributes", attributes(t, p), files)
			now := documents(t, p)
			for _, what := range slices.Sorted(maps.Keys(docs)) {
				if !includes(now[what], docs[what]) {
					t.Errorf("dfsctl %s\nwas %v\nis  %v", what, docs[what], now[what])
				}
			}
			if out, code := p.Ctl("fsck"); code != 0 {
				t.Errorf("fsck: %d %s", code, out)
			}
			until(t, "the new format level begins",
				func() bool { return p.Status().Cluster.FormatLevel == level.Newest })

			// Once the drive is encrypted, old names disappear from the log and the state, too.
			if r.Level < level.Encryption && !showsOldName(t, p) {
				t.Error("the old data shows no name: the next search proves nothing")
			}
			if out, code := p.Ctl("cluster", "encrypt"); code != 0 {
				t.Errorf("encrypt: %d %s", code, out)
			}

			// The drive can be used as before.
			out, code := p.Ctl("queue", "receive", "q", "--ack", "--timeout", "5s")
			if code != 0 || !strings.Contains(out, "first") {
				t.Errorf("a message: %d %s", code, out)
			}
			must(t, os.WriteFile(p.Path("sizes", "4096"), last, 0o644))
			if got, err := os.ReadFile(p.Path("sizes", "4096")); err != nil || string(got) != string(last) {
				t.Errorf("written anew: %d bytes, %v", len(got), err)
			}
			until(t, "no old name is on the disk", func() bool { return !showsOldName(t, p) })
		})
	}
}

// oldName is a name that estate creates.
const oldName = "a-name-from-before"

// showsOldName reports whether a file with names shows it.
func showsOldName(t *testing.T, p *harness.Peer) (found bool) {
	t.Helper()
	for _, part := range []string{"log", "state", "journal"} {
		must(t, filepath.WalkDir(filepath.Join(p.Data, part), func(path string, d fs.DirEntry, err error) error {
			if errors.Is(err, fs.ErrNotExist) || err == nil && !d.Type().IsRegular() {
				return nil // deleted meanwhile, or a directory
			}
			b, rerr := os.ReadFile(path)
			found = found || bytes.Contains(b, []byte(oldName))
			if errors.Is(rerr, fs.ErrNotExist) {
				rerr = nil
			}
			return errors.Join(err, rerr)
		}))
	}
	return found
}

// estate creates data of every kind on a peer.
func estate(t *testing.T, p *harness.Peer) {
	t.Helper()
	for _, dir := range []string{"sizes", "links", "laid", "last"} {
		must(t, os.Mkdir(p.Path(dir), 0o755))
	}
	for _, n := range []int{0, 1, 511, 512, 513, 4096, 100_000, 1 << 20, 4<<20 + 1, 9_000_001} {
		must(t, os.WriteFile(p.Path("sizes", fmt.Sprint(n)), content(uint64(n), n), 0o640))
	}
	big := p.Path("sizes", "9000001")
	f, err := os.OpenFile(big, os.O_RDWR, 0)
	must(t, err)
	_, err = f.WriteAt([]byte("rewritten"), 5_000_003)
	const hole = unix.FALLOC_FL_PUNCH_HOLE | unix.FALLOC_FL_KEEP_SIZE
	must(t, errors.Join(err, unix.Fallocate(int(f.Fd()), hole, 1<<20, 2<<20), f.Sync()))
	clone, err := os.Create(p.Path("sizes", "clone"))
	must(t, err)
	for n := 1; err == nil && n > 0; {
		n, err = unix.CopyFileRange(int(f.Fd()), nil, int(clone.Fd()), nil, 16<<20, 0)
	}
	must(t, errors.Join(err, clone.Close(), f.Close()))
	must(t, os.Truncate(p.Path("sizes", "100000"), 70_001))
	must(t, os.Truncate(p.Path("sizes", "1048576"), 3<<20))

	must(t, os.Symlink("../sizes/513", p.Path("links", "symbolic")))
	must(t, os.Symlink("nowhere", p.Path("links", oldName)))
	must(t, os.Link(p.Path("sizes", "513"), p.Path("links", "hard")))
	must(t, unix.Mkfifo(p.Path("links", "pipe"), 0o600))
	must(t, os.Chmod(p.Path("links"), 0o755|fs.ModeSetgid))
	must(t, unix.Setxattr(p.Path("sizes", "512"), "user.note", []byte("kept"), 0))
	must(t, unix.Setxattr(p.Path("sizes"), "user.empty", nil, 0))
	if os.Geteuid() == 0 {
		must(t, unix.Setxattr(p.Path("sizes", "4096"), "system.posix_acl_access", aclFor(4), 0))
		must(t, unix.Setxattr(p.Path("links"), "system.posix_acl_default", aclFor(5), 0))
		must(t, os.WriteFile(p.Path("links", "heir"), []byte("inherits"), 0o666))
		must(t, os.Chown(p.Path("sizes", "0"), stranger, stranger))
	}
	must(t, os.Chtimes(p.Path("sizes", "1"), time.Unix(1, 2), time.Unix(3, 4)))

	for _, args := range [][]string{
		{"layout", "set", p.Path("laid"), "copies=3,policy=least-stored,unit=64K"},
		{"kv", "set", "a", "1"}, {"kv", "set", "a", "2"}, {"kv", "set", "b/c", "text"},
		{"kv", "set", "gone", "x"}, {"kv", "delete", "gone"},
		{"queue", "create", "dead"}, {"queue", "create", "q", "--tries", "3", "--dead", "dead"},
		{"queue", "send", "q", "first"}, {"queue", "send", "q", "second"},
		{"sem", "create", "s", "--permits", "3"}, {"sem", "wait", "s", "--hold", "1h"},
		{"bank", "resource", "cpu=4"}, {"bank", "register", "p", "cpu=3"}, {"bank", "request", "p", "cpu=2"},
		{"mem", "create", "m", "100", "--fit", "best"}, {"mem", "allocate", "m", "x", "30"},
		{"run", "--", "echo", "done"},
	} {
		if out, code := p.Ctl(args...); code != 0 {
			t.Fatalf("%q: %d %s", args, code, out)
		}
	}
	must(t, os.WriteFile(p.Path("laid", "file"), content(7, 200_000), 0o644))
}

// firstExtent returns the id of the first extent of a file that estate created.
func firstExtent(t *testing.T, p *harness.Peer, name string) string {
	t.Helper()
	w, err := p.Admin.Where(t.Context(), "/sizes/"+name)
	must(t, err)
	if len(w.Extents) == 0 {
		return "none of " + name
	}
	return w.Extents[0].ID
}

// documents returns what dfsctl reports about the peer, by command.
func documents(t *testing.T, p *harness.Peer) map[string]any {
	t.Helper()
	docs := map[string]any{}
	for _, args := range [][]string{
		{"layout", "get", p.Path("laid")}, {"layout", "get", p.Path("laid", "file")},
		{"where", p.Path("sizes", "9000001")}, {"where", p.Path("sizes", "clone")}, {"where", p.Path("laid", "file")},
		{"kv", "list"}, {"queue", "list"}, {"queue", "peek", "q"}, {"sem", "list"}, {"sem", "info", "s"},
		{"bank", "state"}, {"mem", "show", "m"},
		{"task", "history"}, {"task", "info", newest(p).ID}, {"task", "logs", newest(p).ID},
		{"sched", "discipline", "get"}, {"token", "list"},
	} {
		out, code := p.Ctl(append(args, "--json")...)
		var doc any
		if err := json.Unmarshal([]byte(out), &doc); code != 0 || err != nil {
			doc = out // plain text
		}
		docs[strings.Join(args, " ")] = doc
	}
	return docs
}

// includes reports whether a document contains everything that an earlier one did. Later versions add fields.
func includes(now, was any) bool {
	switch was := was.(type) {
	case map[string]any:
		is, ok := now.(map[string]any)
		for k, v := range was {
			if k == "note" || k == "reasons" { // free text: the wording may change
				continue
			}
			if ok = ok && includes(is[k], v); !ok {
				return false
			}
		}
		return ok
	case []any:
		is, ok := now.([]any)
		return ok && slices.EqualFunc(is, was, includes)
	}
	return reflect.DeepEqual(now, was)
}

// attributes returns the result of stat and the extended attributes of every file in the mount.
func attributes(t *testing.T, p *harness.Peer) harness.Tree {
	t.Helper()
	tree := harness.Tree{}
	err := filepath.WalkDir(p.Mount, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || path == p.Path("last") { // its times change
			return err
		}
		var st unix.Stat_t
		if err := unix.Lstat(path, &st); err != nil {
			return err
		}
		text := fmt.Sprintf("inode %d mode %o links %d owner %d:%d size %d blocks %d modified %v changed %v",
			st.Ino, st.Mode, st.Nlink, st.Uid, st.Gid, st.Size, st.Blocks, st.Mtim, st.Ctim)
		names := make([]byte, 4096)
		n, err := unix.Llistxattr(path, names)
		if err != nil && !errors.Is(err, unix.ENOTSUP) {
			return err
		}
		for name := range strings.SplitSeq(strings.TrimSuffix(string(names[:max(n, 0)]), "\x00"), "\x00") {
			value := make([]byte, 4096)
			if n, err = unix.Lgetxattr(path, name, value); name != "" && err != nil {
				return fmt.Errorf("%s of %s: %w", name, path, err)
			}
			text += fmt.Sprintf(" %s=%x", name, value[:max(n, 0)])
		}
		tree[path] = text
		return nil
	})
	must(t, err)
	return tree
}
