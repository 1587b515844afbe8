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

	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	ctl := func(args ...string) {
		t.Helper()
		if out, code := p.Ctl(args...); code != 0 {
			t.Fatalf("%v: exit code %d: %s", args, code, out)
		}
	}
	write := func(name string) {
		t.Helper()
		check(os.MkdirAll(filepath.Dir(p.Path(name)), 0o755))
		check(os.WriteFile(p.Path(name), bytes.Repeat([]byte(name), 5000), 0o644))
	}

	wantThreeCopies := func(name string) {
		t.Helper()
		var w admin.Where
		p.CtlJSON(&w, "where", p.Path(name))
		if len(w.Extents) != 1 || len(w.Extents[0].Replicas) != 3 {
			t.Fatalf("%s: %+v", name, w)
		}
	}

	// The new directories are delegated to the mount, so it carries out the first move alone.
	for dir, layout := range map[string]string{"top/one": "copies=1", "top/three": "copies=3"} {
		check(os.MkdirAll(p.Path(dir), 0o755))
		check(unix.Setxattr(p.Path(dir), "user.dfs.layout", []byte(layout), 0))
	}
	write("top/one/f")
	check(os.Rename(p.Path("top/one/f"), p.Path("top/three/f")))
	ctl("wait", "durable", p.Path("top/three/f"), "--timeout", "2m")
	wantThreeCopies("top/three/f")

	write("top/one/tree/sub/f")
	ctl("wait", "durable", p.Path("top/one"), "--timeout", "2m")
	check(os.Rename(p.Path("top/one/tree"), p.Path("top/three/tree")))
	ctl("wait", "durable", p.Path("top/three/tree/sub/f"), "--timeout", "2m")
	wantThreeCopies("top/three/tree/sub/f")

	write("top/one/linked")
	ctl("wait", "durable", p.Path("top/one"), "--timeout", "2m")
	check(os.Link(p.Path("top/one/linked"), p.Path("top/three/linked")))
	ctl("stat", p.Path("top/three/linked")) // the link is in the log now
	ctl("wait", "healthy", "--timeout", "2m")
	wantThreeCopies("top/three/linked")

	ctl("layout", "convert", "--wait", p.Path("top/one"))
	wantThreeCopies("top/three/linked")
	ctl("layout", "set", p.Path("top"), "copies=1")
	ctl("layout", "convert", "--wait", p.Path("top")) // both names are below it
	var w admin.Where
	p.CtlJSON(&w, "where", p.Path("top/three/linked"))
	if w.Layout.Copies != 1 {
		t.Errorf("after the conversion of all its directories: %+v", w.Layout)
	}
}
