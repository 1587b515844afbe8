package integration

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// bin is a cluster with a trash.
type bin struct {
	*harness.Cluster
	t *testing.T
}

func (b bin) must(errs ...error) {
	b.t.Helper()
	if err := errors.Join(errs...); err != nil {
		b.t.Fatal(err)
	}
}

// ctl runs dfsctl on a peer, and checks its exit code and a part of its output.
func (b bin) ctl(peer, code int, part string, args ...string) {
	b.t.Helper()
	if out, got := b.Peer(peer).Ctl(args...); got != code || !strings.Contains(out, part) {
		b.t.Fatalf("dfsctl %q: exit code %d, want %d and %q:\n%s", args, got, code, part, out)
	}
}

// save writes a file and syncs it, so that its removal cannot come before its flush.
func (b bin) save(path string, data []byte) {
	b.t.Helper()
	f, err := os.Create(path)
	b.must(err)
	_, err = f.Write(data)
	b.must(err, f.Sync(), f.Close())
}

func (b bin) has(path string, want []byte) {
	b.t.Helper()
	if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
		b.t.Fatalf("%s has %d bytes (%v), want %d", path, len(got), err, len(want))
	}
}

func (b bin) list(path string) (l admin.TrashList) {
	b.t.Helper()
	b.Peer(1).CtlJSON(&l, "trash", "list", path)
	return l
}

func TestTrash(t *testing.T) {
	harness.Together(t)
	b := bin{harness.Start(t, 2, harness.Options{}), t}
	b.treeComesBack()
	b.replacedFileComesBack()
	b.rulesHold()
	b.salvageReadsTheTrash()
}

func (b bin) treeComesBack() {
	p, q := b.Peer(1), b.Peer(2)
	b.must(os.MkdirAll(p.Path("tree", "sub", "empty"), 0o750))
	b.save(p.Path("tree", "large"), content(1, mib))
	b.save(p.Path("tree", "sub", "odd\n\xff"), []byte("tiny"))
	b.must(os.Link(p.Path("tree", "large"), p.Path("tree", "sub", "link")),
		os.Symlink("../large", p.Path("tree", "sub", "s")),
		unix.Setxattr(p.Path("tree", "sub"), "user.a", []byte("b"), 0), os.Chmod(p.Path("tree", "large"), 0o640))
	want := harness.ReadTree(b.t, p.Path("tree"))

	held, err := os.Open(p.Path("tree", "sub")) // as by a shell that is in it
	b.must(err)
	defer held.Close()
	b.must(os.RemoveAll(p.Path("tree")))
	for _, m := range b.Peers() { // the kernels now cache that it is absent
		if _, err := os.Stat(m.Path("tree")); !errors.Is(err, os.ErrNotExist) {
			b.t.Fatal(err)
		}
	}

	if l := b.list(q.Path("tree")); len(l.Entries) != 7 || l.Entries[0].Path != "/tree" {
		b.t.Fatalf("%+v", l)
	}
	if s := q.Status().Trash; s.Keep != "7d" || s.Entries != 7 || s.Bytes < mib {
		b.t.Errorf("%+v", s)
	}

	b.ctl(1, 0, "2 files", "fsck")
	b.ctl(1, 0, "", "wait", "durable", p.Mount, "--timeout", "2m")
	b.ctl(1, 0, "4 files and 3 directories", "trash", "restore", p.Path("tree")+"/")
	for _, m := range b.Peers() {
		if got := harness.ReadTree(b.t, m.Path("tree")); !maps.Equal(got, want) {
			b.t.Errorf("%s has %v, want %v", m.Name(), got, want)
		}
	}
	if n, err := unix.Getxattr(q.Path("tree", "sub"), "user.a", nil); n != 1 {
		b.t.Errorf("the attribute has %d bytes: %v", n, err)
	}

	b.save(p.Path("tree", "sub", "new"), nil)
	b.ctl(1, 3, "not in the trash", "trash", "restore", p.Path("tree"))
}

func (b bin) replacedFileComesBack() {
	p, q := b.Peer(1), b.Peer(2)
	b.must(os.Mkdir(q.Path("docs"), 0o755))
	for i := range uint64(3) {
		b.save(q.Path("docs", "new"), content(i, 5000))
		b.must(os.Rename(q.Path("docs", "new"), q.Path("docs", "letter")))
	}

	letter := p.Path("docs", "letter")
	b.ctl(1, 7, "never overwrites", "trash", "restore", letter)
	b.ctl(1, 0, "", "trash", "restore", letter, "--to", letter+".0", "--id", b.list(letter).Entries[1].ID)
	b.ctl(1, 0, "", "trash", "restore", letter, "--to", letter+".1")
	b.has(q.Path("docs", "letter.0"), content(0, 5000))
	b.has(q.Path("docs", "letter.1"), content(1, 5000))
	b.has(letter, content(2, 5000))
}

func (b bin) rulesHold() {
	p := b.Peer(1)
	b.ctl(1, 0, "kept for 1 year (365 days)", "layout", "set", p.Path("tree"), "trash=1y")
	b.ctl(1, 0, "kept for 1 month (30 days)", "trash", "keep", p.Path("tree"), "1", "month")
	b.ctl(2, 0, `"keep":"30d"`, "trash", "keep", b.Peer(2).Path("tree", "sub"), "--json")

	b.ctl(1, 0, "trash=off", "layout", "set", p.Path("tree"), "trash=off")
	b.must(os.Remove(p.Path("tree", "sub", "new")))
	b.must(unix.Setxattr(p.Path("tree", "sub"), "user.dfs.layout", []byte("trash=30d"), 0))
	b.ctl(2, 0, "trash=30d", "layout", "get", b.Peer(2).Path("tree", "sub", "empty"))
	b.must(os.Remove(p.Path("tree", "sub", "s")))
	if l := b.list(p.Path("tree")); len(l.Entries) != 1 || l.Entries[0].Path != "/tree/sub/s" {
		b.t.Fatalf("%+v", l)
	}

	b.ctl(1, 4, "--yes", "trash", "empty")
	b.ctl(1, 0, "deleted 1 entry", "trash", "empty", "--yes")
	b.ctl(1, 3, "", "trash", "restore", p.Path("tree", "sub", "s"))
}

func (b bin) salvageReadsTheTrash() {
	p := b.Peer(1)
	to := b.t.TempDir()
	b.must(os.RemoveAll(p.Path("docs")))
	b.list(p.Mount)
	b.ctl(1, 0, "", "wait", "durable", p.Mount, "--timeout", "2m")
	b.KillAll()

	salvage := exec.Command(harness.Program("dfsd"), "salvage", p.Data, b.Peer(2).Data, "--trash", "--to", to)
	out, _ := salvage.CombinedOutput() // it may doubt whether the log is complete
	found, _ := filepath.Glob(filepath.Join(to, "dfs-salvage.trash", "docs", "letter@*"))
	if len(found) != 1 {
		b.t.Fatalf("%q after:\n%s", found, out)
	}
	b.has(found[0], content(2, 5000))
}

// All that df offers can be written, although a part of it is in the trash.
func TestTrashGivesWayToWrites(t *testing.T) {
	harness.Together(t)
	b := bin{harness.Start(t, 2, harness.Options{Args: []string{"--capacity", "300M"}}), t}
	p := b.Peer(1)
	_, empty := df(t, p.Mount)

	for i := range 5 {
		b.save(p.Path(fmt.Sprint(i)), content(uint64(i), 4*mib))
		b.must(os.Remove(p.Path(fmt.Sprint(i))))
	}

	var offered int64
	eventually(t, "the trash to count as free", func() error {
		used, available := df(t, p.Mount)
		if offered = available; used > mib || offered < empty-mib || p.Status().Trash.Bytes != 20*mib {
			return fmt.Errorf("%d bytes are used, and %d of %d are available", used, available, empty)
		}
		return nil
	})

	for i := range int(offered/mib-2) / 2 {
		b.save(p.Path(fmt.Sprint("new-", i)), content(uint64(i), 2*mib))
	}
	eventually(t, "the trash to give way", func() error {
		if out, _ := p.Ctl("status"); !strings.Contains(out, "space was short") {
			return errors.New(out)
		}
		return nil
	})
}

func TestTrashSpeed(t *testing.T) {
	if !harness.Soak() { // long runs report their speeds
		harness.Together(t)
	}
	dirs := harness.Size(2, 30)
	files := 1000
	b := bin{harness.Start(t, 3, harness.Options{}), t}
	p := b.Peer(1)

	for i := range dirs * files {
		dir := p.Path("tree", fmt.Sprint(i/files))
		if i%files == 0 {
			b.must(os.MkdirAll(dir, 0o755))
		}
		b.must(put(filepath.Join(dir, fmt.Sprint(i)), content(uint64(i), 1000)))
	}
	b.ctl(1, 0, "", "wait", "durable", p.Mount, "--timeout", "10m")

	for _, peer := range []int{1, 2} {
		began := time.Now()
		b.must(os.RemoveAll(p.Path("tree")))
		removed := time.Now()
		b.ctl(peer, 0, fmt.Sprint(dirs*files, " files"), "trash", "restore", b.Peer(peer).Path("tree"))
		t.Logf("%.0f files a second are removed, and %.0f restored by peer %d",
			float64(dirs*files)/removed.Sub(began).Seconds(), float64(dirs*files)/time.Since(removed).Seconds(), peer)
	}
}
