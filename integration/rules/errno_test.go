package rules

import (
	"bytes"
	"go/build"
	"path"
	"path/filepath"
	"regexp"
	"testing"
)

// errnoComparison matches the usual ways to compare an error with a constant such as syscall.EIO.
var errnoComparison = regexp.MustCompile(
	`(errors\.Is\(.*, |[=!]= |case |\[\]error\{)syscall\.E[A-Z0-9]+\b|syscall\.E[A-Z0-9]+\.Error\(\)`)

// Windows never returns these constants: see package oserr.
func TestPortableCodeComparesNoErrno(t *testing.T) {
	root, err := Root(".")
	if err != nil {
		t.Fatal(err)
	}
	windows := build.Default
	windows.GOOS = "windows"
	ask := regexp.MustCompile(`oserr\.\w+\([^()]*\)`)
	for _, f := range parseTree(t) {
		if f.Test || !bytes.Contains(f.Source, []byte("syscall.E")) {
			continue
		}
		found := errnoComparison.Find(ask.ReplaceAll(f.Source, nil))
		if found == nil {
			continue
		}
		if built, err := windows.MatchFile(filepath.Join(root, f.Dir), path.Base(f.Path)); built || err != nil {
			t.Errorf("%s: %q is never true on Windows; use oserr.Is", f.Path, found)
		}
	}
}
