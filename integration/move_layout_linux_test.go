package integration

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// Files that are moved or linked into a directory with more copies have them before wait durable or status say that all
// is done.
func TestMovedFilesGetTheirCopies(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	p := c.Peer(2)

	mustSucceed := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	runCtl := func(args ...string) {
		t.Helper()
		if out, code := p.Ctl(args...); code != 0 {
			t.Fatalf("%v: exit code %d: %s", args, code, out)
		}
	}
	createFile := func(name string) {
		t.Helper()
		mustSucceed(os.MkdirAll(filepath.Dir(p.Path(name)), 0o755))
		mustSucceed(os.WriteFile(p.Path(name), bytes.Repeat([]byte(name), 5000), 0o644))
	}

	wantThreeCopies := func(name string) {
		t.Helper()
		var where admin.Where
		p.CtlJSON(&where, "where", p.Path(name))
		if len(where.Extents) != 1 || len(where.Extents[0].Replicas) != 3 {
			t.Fatalf("%s: %+v", name, where)
		}
	}

	// The new directories are delegated to the mount, so it carries out the first move alone.
	for dir, layout := range map[string]string{"top/one": "copies=1", "top/three": "copies=3"} {
		mustSucceed(os.MkdirAll(p.Path(dir), 0o755))
		mustSucceed(unix.Setxattr(p.Path(dir), "user.dfs.layout", []byte(layout), 0))
	}
	createFile("top/one/f")
	mustSucceed(os.Rename(p.Path("top/one/f"), p.Path("top/three/f")))
	runCtl("wait", "durable", p.Path("top/three/f"), "--timeout", "2m")
	wantThreeCopies("top/three/f")

	createFile("top/one/tree/sub/f")
	runCtl("wait", "durable", p.Path("top/one"), "--timeout", "2m")
	mustSucceed(os.Rename(p.Path("top/one/tree"), p.Path("top/three/tree")))
	runCtl("wait", "durable", p.Path("top/three/tree/sub/f"), "--timeout", "2m")
	wantThreeCopies("top/three/tree/sub/f")

	createFile("top/one/linked")
	runCtl("wait", "durable", p.Path("top/one"), "--timeout", "2m")
	mustSucceed(os.Link(p.Path("top/one/linked"), p.Path("top/three/linked")))
	runCtl("stat", p.Path("top/three/linked")) // the link is in the log now
	runCtl("wait", "healthy", "--timeout", "2m")
	wantThreeCopies("top/three/linked")

	runCtl("layout", "convert", "--wait", p.Path("top/one"))
	wantThreeCopies("top/three/linked")
	runCtl("layout", "set", p.Path("top"), "copies=1")
	runCtl("layout", "set", p.Path("top/three"), "copies=1")
	runCtl("layout", "convert", "--wait", p.Path("top")) // both names are below it
	var where admin.Where
	p.CtlJSON(&where, "where", p.Path("top/three/linked"))
	if where.Layout.Copies != 1 {
		t.Errorf("after the conversion of all its directories: %+v", where.Layout)
	}
}
