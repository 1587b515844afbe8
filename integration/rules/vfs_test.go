package rules

import (
	"regexp"
	"testing"
)

// A test that wires its own file system tends to leave out parts that always ship. See fs/fstest/DESIGN.md.
func TestFileSystemsOfTestsComeFromFstest(t *testing.T) {
	allowed := 0
	for _, f := range parseTree(t) {
		if !usesNewOfVFS(f) {
			continue
		}
		if !f.Test && (f.Dir == "fs/drive" || f.Dir == "fs/fstest") {
			allowed++
		} else {
			t.Errorf("%s uses vfs.New; take fstest.NewDrive or fstest.NewFS", f.Path)
		}
	}
	if allowed == 0 {
		t.Error("no use of vfs.New was found, so this rule checks nothing")
	}
}

var unqualifiedNew = regexp.MustCompile(`[^.\w]New\(`)

// usesNewOfVFS also finds uses under another name of the import, and in tests inside the package.
func usesNewOfVFS(f File) bool {
	if f.Syntax.Name.Name == "vfs" {
		return f.Test && unqualifiedNew.Match(f.Source)
	}
	for _, spec := range f.Syntax.Imports {
		if spec.Path.Value != `"dfs/fs/vfs"` {
			continue
		}
		name := "vfs"
		if spec.Name != nil {
			name = spec.Name.Name
		}
		if name == "." {
			return unqualifiedNew.Match(f.Source)
		}
		return regexp.MustCompile(`\b` + name + `\.New\b`).Match(f.Source)
	}
	return false
}
