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

// clusterFixture is a cluster with helpers that fail the test on an error.
type clusterFixture struct {
	*harness.Cluster
	t *testing.T
}

func (fx clusterFixture) must(errs ...error) {
	fx.t.Helper()
	if err := errors.Join(errs...); err != nil {
		fx.t.Fatal(err)
	}
}

// ctl runs dfsctl on a peer, and checks its exit code and a part of its output.
func (fx clusterFixture) ctl(peer, code int, part string, args ...string) {
	fx.t.Helper()
	if out, got := fx.Peer(peer).Ctl(args...); got != code || !strings.Contains(out, part) {
		fx.t.Fatalf("dfsctl %q: exit code %d, want %d and %q:\n%s", args, got, code, part, out)
	}
}

// save writes a file and syncs it, so that its removal cannot come before its flush.
func (fx clusterFixture) save(path string, data []byte) {
	fx.t.Helper()
	f, err := os.Create(path)
	fx.must(err)
	_, err = f.Write(data)
	fx.must(err, f.Sync(), f.Close())
}

func (fx clusterFixture) wantContent(path string, want []byte) {
	fx.t.Helper()
	if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
		fx.t.Fatalf("%s has %d bytes (%v), want %d", path, len(got), err, len(want))
	}
}

func (fx clusterFixture) listTrash(path string) (list admin.TrashList) {
	fx.t.Helper()
	fx.Peer(1).CtlJSON(&list, "trash", "list", path)
	return list
}

func TestTrashRestoresRemovedAndReplacedFiles(t *testing.T) {
	harness.Parallel(t)
	fx := clusterFixture{harness.Start(t, 2, harness.Options{}), t}
	fx.checkTreeRestore()
	fx.checkReplacedFileRestore()
	fx.checkTrashRules()
	fx.checkSalvageOfTrash()
}

func (fx clusterFixture) checkTreeRestore() {
	p, q := fx.Peer(1), fx.Peer(2)
	fx.must(os.MkdirAll(p.Path("tree", "sub", "empty"), 0o750))
	fx.save(p.Path("tree", "large"), seededBytes(1, mib))
	fx.save(p.Path("tree", "sub", "odd\n\xff"), []byte("tiny"))
	fx.must(os.Link(p.Path("tree", "large"), p.Path("tree", "sub", "link")),
		os.Symlink("../large", p.Path("tree", "sub", "s")),
		unix.Setxattr(p.Path("tree", "sub"), "user.a", []byte("b"), 0), os.Chmod(p.Path("tree", "large"), 0o640))
	want := harness.ReadTree(fx.t, p.Path("tree"))

	openDir, err := os.Open(p.Path("tree", "sub")) // as by a shell that is in it
	fx.must(err)
	defer openDir.Close()
	fx.must(os.RemoveAll(p.Path("tree")))

	for _, peer := range fx.Peers() { // the kernels now cache that it is absent
		if _, err := os.Stat(peer.Path("tree")); !errors.Is(err, os.ErrNotExist) {
			fx.t.Fatal(err)
		}
	}

	if list := fx.listTrash(q.Path("tree")); len(list.Entries) != 7 || list.Entries[0].Path != "/tree" {
		fx.t.Fatalf("%+v", list)
	}
	if s := q.Status().Trash; s.Keep != "7d" || s.Entries != 7 || s.Bytes < mib {
		fx.t.Errorf("%+v", s)
	}

	fx.ctl(1, 0, "2 files", "fsck")
	fx.ctl(1, 0, "", "wait", "durable", p.Mount, "--timeout", "2m")
	fx.ctl(1, 0, "4 files and 3 directories", "trash", "restore", p.Path("tree")+"/")
	for _, peer := range fx.Peers() {
		if got := harness.ReadTree(fx.t, peer.Path("tree")); !maps.Equal(got, want) {
			fx.t.Errorf("%s has %v, want %v", peer.Name(), got, want)
		}
	}
	if n, err := unix.Getxattr(q.Path("tree", "sub"), "user.a", nil); n != 1 {
		fx.t.Errorf("the attribute has %d bytes: %v", n, err)
	}

	fx.save(p.Path("tree", "sub", "new"), nil)
	fx.ctl(1, 3, "not in the trash", "trash", "restore", p.Path("tree"))
}

func (fx clusterFixture) checkReplacedFileRestore() {
	p, q := fx.Peer(1), fx.Peer(2)
	fx.must(os.Mkdir(q.Path("docs"), 0o755))
	for i := range uint64(3) {
		fx.save(q.Path("docs", "new"), seededBytes(i, 5000))
		fx.must(os.Rename(q.Path("docs", "new"), q.Path("docs", "letter")))
	}

	letter := p.Path("docs", "letter")
	fx.ctl(1, 7, "never overwrites", "trash", "restore", letter)
	fx.ctl(1, 0, "", "trash", "restore", letter, "--to", letter+".0", "--id", fx.listTrash(letter).Entries[1].ID)
	fx.ctl(1, 0, "", "trash", "restore", letter, "--to", letter+".1")
	fx.wantContent(q.Path("docs", "letter.0"), seededBytes(0, 5000))
	fx.wantContent(q.Path("docs", "letter.1"), seededBytes(1, 5000))
	fx.wantContent(letter, seededBytes(2, 5000))
}

func (fx clusterFixture) checkTrashRules() {
	p := fx.Peer(1)
	fx.ctl(1, 0, "kept for 1 year (365 days)", "layout", "set", p.Path("tree"), "trash=1y")
	fx.ctl(1, 0, "kept for 1 month (30 days)", "trash", "keep", p.Path("tree"), "1", "month")
	fx.ctl(2, 0, `"keep":"30d"`, "trash", "keep", fx.Peer(2).Path("tree", "sub"), "--json")

	fx.ctl(1, 0, "trash=off", "layout", "set", p.Path("tree"), "trash=off")
	fx.must(os.Remove(p.Path("tree", "sub", "new")))
	fx.must(unix.Setxattr(p.Path("tree", "sub"), "user.dfs.layout", []byte("trash=30d"), 0))
	fx.ctl(2, 0, "trash=30d", "layout", "get", fx.Peer(2).Path("tree", "sub", "empty"))
	fx.must(os.Remove(p.Path("tree", "sub", "s")))
	if list := fx.listTrash(p.Path("tree")); len(list.Entries) != 1 || list.Entries[0].Path != "/tree/sub/s" {
		fx.t.Fatalf("%+v", list)
	}

	fx.ctl(1, 4, "--yes", "trash", "empty")
	fx.ctl(1, 0, "deleted 1 entry", "trash", "empty", "--yes")
	fx.ctl(1, 3, "", "trash", "restore", p.Path("tree", "sub", "s"))
}

func (fx clusterFixture) checkSalvageOfTrash() {
	p := fx.Peer(1)
	target := fx.t.TempDir()
	fx.must(os.RemoveAll(p.Path("docs")))
	fx.listTrash(p.Mount)
	fx.ctl(1, 0, "", "wait", "durable", p.Mount, "--timeout", "2m")
	fx.KillAll()

	salvage := exec.Command(harness.Program("dfsd"), "salvage", p.Data, fx.Peer(2).Data, "--trash", "--to", target)
	out, _ := salvage.CombinedOutput() // it may doubt whether the log is complete
	found, _ := filepath.Glob(filepath.Join(target, "dfs-salvage.trash", "docs", "letter@*"))
	if len(found) != 1 {
		fx.t.Fatalf("%q after:\n%s", found, out)
	}
	fx.wantContent(found[0], seededBytes(2, 5000))
}

// All the space that df offers can be written, although a part of it is in the trash.
func TestTrashGivesWayToWrites(t *testing.T) {
	harness.Parallel(t)
	fx := clusterFixture{harness.Start(t, 2, harness.Options{Args: []string{"--capacity", "300M"}}), t}
	p := fx.Peer(1)
	_, emptyAvailable := df(t, p.Mount)

	for i := range 5 {
		fx.save(p.Path(fmt.Sprint(i)), seededBytes(uint64(i), 4*mib))
		fx.must(os.Remove(p.Path(fmt.Sprint(i))))
	}

	var offered int64
	eventually(t, "the trash to count as free", func() error {
		used, available := df(t, p.Mount)
		if offered = available; used > mib || offered < emptyAvailable-mib || p.Status().Trash.Bytes != 20*mib {
			return fmt.Errorf("%d bytes are used, and %d of %d are available", used, available, emptyAvailable)
		}
		return nil
	})

	for i := range int(offered/mib-2) / 2 {
		fx.save(p.Path(fmt.Sprint("new-", i)), seededBytes(uint64(i), 2*mib))
	}
	eventually(t, "the trash to give way", func() error {
		if out, _ := p.Ctl("status"); !strings.Contains(out, "space was short") {
			return errors.New(out)
		}
		return nil
	})
}

func TestTrashRestoresThousandsOfFiles(t *testing.T) {
	if !harness.Soak() { // long runs report their speeds
		harness.Parallel(t)
	}
	dirs := harness.SizeByTier(2, 30)
	files := 1000
	fx := clusterFixture{harness.Start(t, 3, harness.Options{}), t}
	p := fx.Peer(1)

	for i := range dirs * files {
		dir := p.Path("tree", fmt.Sprint(i/files))
		if i%files == 0 {
			fx.must(os.MkdirAll(dir, 0o755))
		}
		fx.must(writeFile(filepath.Join(dir, fmt.Sprint(i)), seededBytes(uint64(i), 1000)))
	}
	fx.ctl(1, 0, "", "wait", "durable", p.Mount, "--timeout", "10m")

	for _, peer := range []int{1, 2} {
		start := time.Now()
		fx.must(os.RemoveAll(p.Path("tree")))
		removedAt := time.Now()
		fx.ctl(peer, 0, fmt.Sprint(dirs*files, " files"), "trash", "restore", fx.Peer(peer).Path("tree"))
		t.Logf("%.0f files a second are removed, and %.0f restored by peer %d",
			float64(dirs*files)/removedAt.Sub(start).Seconds(),
			float64(dirs*files)/time.Since(removedAt).Seconds(), peer)
	}
}

func TestTrashListOfSeveralPartsHasEachEntryOnce(t *testing.T) {
	harness.Parallel(t)
	const names = 2100
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	must(t, os.Mkdir(p.Path("d"), 0o755))
	must(t, writeFile(p.Path("d", "0"), seededBytes(1, 1024)))
	for i := 1; i < names; i++ {
		must(t, os.Link(p.Path("d", "0"), p.Path("d", fmt.Sprint(i))))
	}
	for i := range names {
		must(t, os.Remove(p.Path("d", fmt.Sprint(i))))
	}

	for limit, want := range map[int]int{0: names, 1000: 1000, 1001: 1001, names: names} {
		list, err := p.Admin.ListWholeTrash(t.Context(), admin.TrashAsk{Path: "/d", Limit: limit})
		must(t, err)

		if len(list.Entries) != want || list.Total != names || list.More != (want < names) {
			t.Errorf("limit %d: %d of %d entries, more: %v", limit, len(list.Entries), list.Total, list.More)
		}
		if list.Bytes != 1024 {
			t.Errorf("limit %d: the names of one file of 1024 bytes take %d", limit, list.Bytes)
		}
		for i, e := range list.Entries {
			if e.Path != fmt.Sprint("/d/", names-1-i) {
				t.Fatalf("limit %d: entry %d is %s", limit, i, e.Path)
			}
		}
	}
}
