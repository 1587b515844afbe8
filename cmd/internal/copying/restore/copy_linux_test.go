package restore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/cluster/admin"
)

// createTwoVersions returns an earlier and a present directory, and the options that restore the first over the second.
func createTwoVersions(t *testing.T) (from, to string, opts Options) {
	opts = Options{InPlace: true, Mount: t.TempDir()}
	from, to = t.TempDir(), opts.Mount+"/d"
	for _, name := range []string{"/f", "/sub/g"} {
		writeFile(t, from+name, "then")
		writeFile(t, to+name, "now")
	}
	writeFile(t, to+"/new/h", "now")
	return from, to, opts
}

// describeTree describes a tree, with its attributes and contents.
func describeTree(t *testing.T, top string) (text string) {
	t.Helper()
	must(t, filepath.Walk(top, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		var contents []byte
		if info.Mode().IsRegular() {
			contents, err = os.ReadFile(path)
		}
		target, _ := os.Readlink(path)
		st := info.Sys().(*syscall.Stat_t)
		text += fmt.Sprintf("%q %v %d:%d %d links %v %d bytes %q %s\n", path[len(top):], info.Mode(), st.Uid, st.Gid,
			st.Nlink, st.Mtim, len(contents), strings.TrimRight(string(contents), "\x00"), target)
		return err
	}))
	return text
}

func expectTree(t *testing.T, top, text string) {
	t.Helper()
	if got := describeTree(t, top); got != text {
		t.Errorf("%s has\n%swant\n%s", top, got, text)
	}
}

func TestInPlaceRestorePreservesBothVersions(t *testing.T) {
	from, to, opts := createTwoVersions(t)
	must(t, os.Chmod(from, 0o750), os.Chmod(to, 0o710), os.Chmod(from+"/f", 0o440), os.Link(from+"/f", from+"/sub/f"),
		os.Symlink("sub", from+"/link"), syscall.Mkfifo(from+"/pipe", 0o600), os.Truncate(from+"/sub/g", 1<<20),
		os.Chtimes(from+"/sub", time.Time{}, time.Unix(1e9, 0)))
	_ = os.Chown(from+"/f", 7, 8) // only root can
	oldTree, currentTree := describeTree(t, from), describeTree(t, to)

	opts.Progress = func(Result) {
		stages, _ := filepath.Glob(to + "/" + stagePrefix + "*")
		if info, err := os.Stat(stages[0]); err != nil || info.Mode().Perm() != 0o700 {
			t.Errorf("the stage is not private: %v", err)
		}
	}

	result, err := Run(t.Context(), from, to, opts)
	must(t, err)

	expectTree(t, to, oldTree)
	expectTree(t, result.Aside, currentTree)
}

func TestRepeatedRestoresOverwriteNothing(t *testing.T) {
	from, to, opts := createTwoVersions(t)
	for _, name := range []string{"/f", "/" + strings.Repeat("n", nameMax)} {
		asides := map[string]string{}
		for _, text := range []string{"first", "second"} {
			writeFile(t, to+name, text)
			result, err := Run(t.Context(), from+"/f", to+name, opts)
			must(t, err)
			expectFileContent(t, to+name, "then")
			asides[text] = result.Aside
		}
		for text, path := range asides {
			expectFileContent(t, path, text)
		}
	}
}

func TestFailedRestoreChangesNothing(t *testing.T) {
	interruptedCtx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	for _, c := range []struct {
		ctx     context.Context
		subpath string
		opts    Options
		want    error
	}{
		{interruptedCtx, "", Options{InPlace: true, Progress: func(Result) { interrupt() }}, context.Canceled},
		{t.Context(), "", Options{}, fs.ErrExist},
		{t.Context(), "/f", Options{}, fs.ErrExist},
		{t.Context(), "", Options{InPlace: true, Ino: ^uint64(0)}, ErrHidden},
		{t.Context(), "", Options{InPlace: true, Excluded: []admin.Path{"."}}, ErrExcluded},
		{t.Context(), "", Options{InPlace: true, Excluded: []admin.Path{"sub"}}, ErrExcluded},
	} {
		from, to, opts := createTwoVersions(t)
		c.opts.Mount = opts.Mount
		before := describeTree(t, opts.Mount)
		if _, err := Run(c.ctx, from+c.subpath, to+c.subpath, c.opts); !errors.Is(err, c.want) {
			t.Errorf("%+v: %v, want %v", c.opts, err, c.want)
		}
		expectTree(t, opts.Mount, before)
	}
}

func TestExcludedDirectoriesStayInPlace(t *testing.T) {
	from, to, opts := createTwoVersions(t)
	writeFile(t, to+"/sub/cache/f", "now")
	opts.Excluded = []admin.Path{"new", "sub/cache"}

	result, err := Run(t.Context(), from, to, opts)
	must(t, err)

	expectFileContent(t, to+"/new/h", "now")
	expectFileContent(t, to+"/sub/cache/f", "now")
	expectFileContent(t, to+"/sub/g", "then")
	expectFileContent(t, result.Aside+"/sub/g", "now")
}

func TestRecreatedParentGetsItsOldMode(t *testing.T) {
	from, to, opts := createTwoVersions(t)
	must(t, os.Chmod(from+"/sub", 0o710), os.RemoveAll(to+"/sub"))
	opts.Depth = 1

	_, err := Run(t.Context(), from+"/sub/g", to+"/sub/g", opts)
	must(t, err)
	expectTree(t, to+"/sub", describeTree(t, from+"/sub"))
}

func TestLowSpaceRestoreSkipsOnlyIdenticalFiles(t *testing.T) {
	from, to, opts := createTwoVersions(t)
	for name, currentText := range map[string]string{"/equal": "then", "/edited": "them", "/opened": "then"} {
		for path, text := range map[string]string{from + name: "then", to + name: currentText} {
			writeFile(t, path, text)
			must(t, os.Chmod(path, 0o600), os.Chtimes(path, time.Time{}, time.Unix(1e9, 0)))
		}
	}
	must(t, os.Chmod(to+"/opened", 0o666))

	c := &copier{Options: opts, ctx: t.Context(), Result: Result{Sparing: true, Unset: map[string]int{}}}
	must(t, c.run(from, to))

	expectTree(t, to, describeTree(t, from))
	expectFileContent(t, c.Aside+"/edited", "them")
	if !isMissing(c.Aside + "/equal") {
		t.Error("an equal file takes its room twice")
	}
}
