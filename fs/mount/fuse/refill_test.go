//go:build linux

package fuse

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/vfs"
)

// mapFile maps a file in another process. The result evaluates an expression of Python, in which m is the map.
func mapFile(t *testing.T, path string) (eval func(string) string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "python3", "-uc", `import mmap, os, sys
m = mmap.mmap(os.open(sys.argv[1], os.O_RDWR), 0)
for line in sys.stdin:
    print(eval(line))`, path)
	cmd.Stderr = os.Stderr
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Skipf("needs python3: %v", err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })

	lines := bufio.NewScanner(out)
	return func(expression string) string {
		fmt.Fprintln(in, expression)
		if !lines.Scan() {
			t.Errorf("%s has failed", expression)
		}
		return lines.Text()
	}
}

// While a write waits in the daemon, its pages are dropped and another process uses them. So LMDB could build a
// transaction on an old root page.
func TestMapShowsAWriteWhosePagesWereRefilled(t *testing.T) {
	pageSize := os.Getpagesize()
	for name, c := range map[string]struct {
		off, bytes int
		marks      int // bytes that the other process writes through its map, before off
	}{
		"a part of a page":     {off: 16, bytes: 100},
		"a whole page":         {off: pageSize, bytes: pageSize},
		"several pages":        {off: 16, bytes: 2 * pageSize},
		"beside a mapped byte": {off: 16, bytes: 100, marks: 1},
	} {
		t.Run(name, func(t *testing.T) {
			var duringWrite atomic.Pointer[func()]
			s, _ := mountDriveWith(t, Options{}, func(d *fstest.Drive) {
				d.Remount(d.Meta, d.Blocks, coherencetest.SingleMount{Store: d.Meta}, vfs.Options{
					Leaving: func() error {
						if fn := duringWrite.Swap(nil); fn != nil {
							(*fn)()
						}
						return nil
					},
				})
			})

			f, err := os.Create(filepath.Join(s.Point(), "data"))
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			if _, err := f.WriteString(strings.Repeat("o", 3*pageSize)); err != nil {
				t.Fatal(err)
			}

			const countExpr = `m[:].count(b"n"), m[:].count(b"!")`
			eval := mapFile(t, f.Name())
			eval(countExpr) // caches the pages, so that the write locks none
			refillPages := func() {
				for _, ino := range s.raw.fs.OpenInodes() {
					s.dropInode(ino, 0)
				}
				if got := eval(countExpr); got != "(0, 0)" {
					t.Errorf("the pages were not refilled: %s", got)
				}
				eval(fmt.Sprintf(`m.write(b"!" * %d)`, c.marks))
			}

			duringWrite.Store(&refillPages)
			if _, err := f.WriteAt([]byte(strings.Repeat("n", c.bytes)), int64(c.off)); err != nil {
				t.Fatal(err)
			}
			if got, want := eval(countExpr), fmt.Sprintf("(%d, %d)", c.bytes, c.marks); got != want {
				t.Errorf("the map shows %s new bytes and marks, want %s", got, want)
			}
		})
	}
}
