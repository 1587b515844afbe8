package rules

import (
	"bytes"
	"go/format"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"dfs/net/testenv"
)

// folders are the allowed folders at the top of the tree. Dot files and ignored files are not checked.
var folders = []string{"blockstore", "cluster", "cmd", "docs", "fs", "integration", "net", "osmodel", "sched"}

// meaninglessNames lists package names that say nothing about their content.
var meaninglessNames = []string{
	"util", "utils", "common", "helper", "helpers", "types", "manager", "misc", "base", "shared",
}

func TestTopLevelHasOnlyAllowedEntries(t *testing.T) {
	root, err := Root(".")
	if err != nil {
		t.Fatal(err)
	}
	entries, err := os.ReadDir(root)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if !e.IsDir() || strings.HasPrefix(e.Name(), ".") || slices.Contains([]string{"bin", "dist", "run"}, e.Name()) {
			continue
		}
		if !slices.Contains(folders, e.Name()) {
			t.Errorf("folder %s is not one of %v", e.Name(), folders)
		}
	}
}

func TestFilesAreFormatted(t *testing.T) {
	testenv.NeedAll(t, "it formats the whole tree")
	for _, f := range parseTree(t) {
		want, err := format.Source(f.Source)
		if err != nil {
			t.Errorf("%s: %v", f.Path, err)
			continue
		}
		if !bytes.Equal(f.Source, want) {
			t.Errorf("%s: gofmt would change it", f.Path)
		}
	}
}

// columnsMax is the length of a line, where a tab counts as four columns.
const columnsMax = 120

func TestLinesAreShort(t *testing.T) {
	for _, f := range parseTree(t) {
		requireShortLines(t, f.Path, f.Source)
	}
	root, err := Root(".")
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range folders {
		err := filepath.WalkDir(filepath.Join(root, dir), func(p string, d fs.DirEntry, err error) error {
			if err != nil || d.Name() != "DESIGN.md" {
				return err
			}
			text, err := os.ReadFile(p)
			requireShortLines(t, p, text)
			return err
		})
		if err != nil {
			t.Error(err)
		}
	}
}

func requireShortLines(t *testing.T, path string, text []byte) {
	t.Helper()
	n := 0
	for line := range bytes.Lines(text) {
		n++
		line = bytes.ReplaceAll(bytes.TrimRight(line, "\r\n"), []byte("\t"), []byte("    "))
		if columns := utf8.RuneCount(line); columns > columnsMax {
			t.Errorf("%s:%d: %d columns; %d are the most", path, n, columns, columnsMax)
		}
	}
}

func TestPackageNamesHaveAMeaning(t *testing.T) {
	for _, f := range parseTree(t) {
		stem := strings.TrimSuffix(strings.TrimSuffix(path.Base(f.Path), ".go"), "_test")
		for _, part := range append(strings.Split(f.Dir, "/"), stem) {
			if slices.Contains(meaninglessNames, part) {
				t.Errorf("%s: %q says nothing of what is inside", f.Path, part)
			}
		}
	}
}

func TestPackagesExplainThemselves(t *testing.T) {
	type about struct{ name, comment string }
	packages := map[string]about{}
	for _, f := range parseTree(t) {
		if f.Test {
			continue
		}
		p := packages[f.Dir]
		p.name = f.Syntax.Name.Name
		if f.Syntax.Doc != nil && p.comment == "" {
			p.comment = f.Syntax.Doc.Text()
		}
		packages[f.Dir] = p
	}
	for dir, p := range packages {
		want := "Package " + p.name + " "
		if p.name == "main" {
			want = "Command " + path.Base(dir) + " "
		}
		if !strings.HasPrefix(p.comment, want) {
			t.Errorf("%s: its comment should begin with %q", dir, strings.TrimSpace(want))
		}
	}
}

// The folders fs and net contain no Go files themselves, because they would hide packages of the standard library.
func TestFsAndNetContainNoGoFiles(t *testing.T) {
	for _, f := range parseTree(t) {
		if f.Dir == "fs" || f.Dir == "net" || f.Dir == "." {
			t.Errorf("%s: Go files belong further down", f.Path)
		}
	}
}
