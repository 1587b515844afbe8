package goapi

import (
	"archive/tar"
	"bytes"
	"errors"
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// tree is the source of one version. Only its declarations are checked, which takes far less time than a build.
type tree struct {
	fset    *token.FileSet
	syntax  map[string][]*ast.File // by import path
	checked map[string]*types.Package
	outside types.Importer // of the standard library and of other modules
}

func isOwnPackage(path string) bool { return strings.HasPrefix(path, "dfs/") }

func isReleasedPackage(path string) bool {
	return strings.HasPrefix(path, "dfs/osmodel/") || path == "dfs/sched/control" || path == "dfs/sched/client"
}

// untar returns the Go files of an archive.
func untar(t *testing.T, archive []byte) fs.FS {
	files := fstest.MapFS{}
	for r := tar.NewReader(bytes.NewReader(archive)); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		must(t, err)
		if path.Ext(h.Name) == ".go" {
			text, err := io.ReadAll(r)
			must(t, err)
			files[h.Name] = &fstest.MapFile{Data: text}
		}
	}
}

// load checks the released packages in files, and the packages that they import.
func load(t *testing.T, files fs.FS) *tree {
	tr := &tree{fset: token.NewFileSet(), syntax: map[string][]*ast.File{}, checked: map[string]*types.Package{}}
	builder := build.Default
	builder.OpenFile = func(name string) (io.ReadCloser, error) { return files.Open(name) }

	outside := map[string]bool{}
	var parse func(pkg string)
	parse = func(pkg string) {
		if !isOwnPackage(pkg) {
			outside[pkg] = true
			return
		}
		if tr.syntax[pkg] != nil {
			return
		}

		names, err := fs.Glob(files, strings.TrimPrefix(pkg, "dfs/")+"/*.go")
		must(t, err)
		for _, name := range names {
			match, err := builder.MatchFile(path.Split(name))
			must(t, err)
			if !match || strings.HasSuffix(name, "_test.go") {
				continue
			}

			text, err := fs.ReadFile(files, name)
			must(t, err)
			f, err := parser.ParseFile(tr.fset, name, text, parser.SkipObjectResolution)
			must(t, err)
			tr.syntax[pkg] = append(tr.syntax[pkg], f)
			for _, spec := range f.Imports {
				parse(strings.Trim(spec.Path.Value, `"`))
			}
		}
	}

	for _, top := range []string{"osmodel", "sched"} {
		must(t, fs.WalkDir(files, top, func(dir string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() && isReleasedPackage("dfs/"+dir) {
				parse("dfs/" + dir)
			}
			return err
		}))
	}

	tr.outside = compiled(t, tr.fset, slices.Sorted(maps.Keys(outside)))
	for pkg := range tr.syntax {
		_, err := tr.Import(pkg)
		must(t, err)
	}
	return tr
}

// compiled returns an importer that reads the given packages from the build cache.
func compiled(t *testing.T, fset *token.FileSet, paths []string) types.Importer {
	list := exec.Command("go", append([]string{"list", "-export", "-f", "{{.ImportPath}} {{.Export}}"}, paths...)...)
	list.Stderr = t.Output()
	out, err := list.Output()
	must(t, err)
	exports := map[string]string{}
	for line := range strings.Lines(string(out)) {
		pkg, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		exports[pkg] = file
	}
	return importer.ForCompiler(fset, "gc", func(pkg string) (io.ReadCloser, error) { return os.Open(exports[pkg]) })
}

// Import implements types.Importer.
func (tr *tree) Import(path string) (pkg *types.Package, err error) {
	if !isOwnPackage(path) {
		return tr.outside.Import(path)
	}
	if tr.checked[path] == nil {
		config := types.Config{Importer: tr, IgnoreFuncBodies: true}
		tr.checked[path], err = config.Check(path, tr.fset, tr.syntax[path], nil)
	}
	return tr.checked[path], err
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
