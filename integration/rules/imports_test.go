package rules

import (
	"strings"
	"testing"

	"dfs/net/fspath"
)

// layers lists the parts of the tree from the bottom up. A package may import its own layer and those below it. The
// longest entry that matches a directory applies. The first layer is the shared vocabulary.
var layers = [][]string{
	{"net/fault", "net/clock", "net/testenv", "net/cluster"},
	{"net"},
	{"blockstore"},
	{"cluster"},
	{"fs", "sched", "osmodel"},
	{"cmd/dfsd/node", "cmd/dfsd/driveadmin", "cmd/dfsd/planehost", "cmd/dfsd/transfer"},
	{"cmd"},
	{"integration"},
}

// forbiddenImports lists further imports that a part of the tree must not have.
var forbiddenImports = map[string][]string{
	"fs":           {"dfs/sched", "dfs/osmodel", "dfs/cluster/admin"},
	"sched":        {"dfs/fs"},
	"cmd/internal": {"dfs/cmd/dfsd", "dfs/cmd/dfsctl", "dfs/cmd/dfsplane"},
}

// layerOf returns the place of a directory in layers, or -1.
func layerOf(dir string) int {
	at := -1
	longest := 0
	for i, parts := range layers {
		for _, p := range parts {
			if fspath.IsWithin(dir, p) && len(p) > longest {
				at = i
				longest = len(p)
			}
		}
	}
	return at
}

// allowedImporters lists the directories that may import a library.
var allowedImporters = map[string][]string{
	"github.com/hanwen/go-fuse":        {"fs/mount/fuse", "integration/harness"},
	"github.com/winfsp/cgofuse":        {"fs/mount/winfsp"},
	"github.com/Microsoft/go-winio":    {"net/localrpc"},
	"github.com/dgraph-io/badger":      {"blockstore/kv/badger", "integration/handover"},
	"go.etcd.io/raft":                  {"cluster/raft"},
	"github.com/hashicorp":             {"cluster/gossip", "blockstore/hotspot"},
	"github.com/hashicorp/memberlist":  {"cluster/gossip"},
	"github.com/klauspost/reedsolomon": {"blockstore/erasure"},
	"github.com/klauspost/compress":    {"blockstore/kv/badger"}, // badger's own check of tables does not read the disk
	"github.com/godbus":                {"cluster/suspend", "cmd/internal/copying/syncer"},
	"github.com/rivo/uniseg":           {"cmd/internal/cli/table"},
	"github.com/spf13":                 {"cmd"},
	"github.com/BurntSushi/toml":       {"cmd"},
	"go.starlark.net":                  {"sched/runner"}, // one package runs and confines other people's programs
	"github.com/tetratelabs/wazero":    {"sched/runner"},
	"github.com/landlock-lsm":          {"sched/runner"},
	"golang.org/x/crypto":              {"blockstore/crypt", "cluster/identity/keylock"},
	"golang.org/x/exp":                 {"integration/goapi"},
	"golang.org/x/image":               {"cmd/internal/web/thumbnail"},
	"golang.org/x/net":                 {"sched/runner", "net/memnet"}, // filters of system calls; a contract test
	"golang.org/x/term":                {"cmd"},                        // raw mode for dfsctl run -it
	"golang.org/x/text":                {"cmd"},                        // UTF-16, and both encodings of accents
	"google.golang.org/protobuf":       {"cluster/raft"},

	"github.com/prometheus/client_golang": {"cluster/admin"},
	"github.com/prometheus/procfs":        {"cluster/machine", "cmd", "sched/runner", "integration"},

	// fs/mount starts fusermount3 and guards before the mount serves, and test helpers start child processes.
	"os/exec": {"cmd", "sched", "integration", "fs/mount", "fs/fstest",
		"cluster/suspend/suspendtest", "cluster/people/nss"},
	"dfs/integration":                {"integration"},
	"dfs/fs/mount/fuse":              {"fs/drive", "fs/mount", "integration"},
	"dfs/fs/mount/winfsp":            {"fs/drive", "fs/mount"},
	"honnef.co/go/tools":             {},
	"github.com/dgraph-io/ristretto": {},
}

func parseTree(t *testing.T) []File {
	t.Helper()
	root, err := Root(".")
	if err != nil {
		t.Fatal(err)
	}
	files, err := ParseTree(root)
	if err != nil {
		t.Fatal(err)
	}
	if len(files) == 0 {
		t.Fatal("no Go files found")
	}
	return files
}

func TestImportsPointOneWay(t *testing.T) {
	for _, f := range parseTree(t) {
		for _, imp := range f.Imports {
			if dir, ours := strings.CutPrefix(imp, "dfs/"); ours && layerOf(dir) > layerOf(f.Dir) {
				t.Errorf("%s imports %s, which lies above it", f.Path, imp)
			}
			for part, dirs := range forbiddenImports {
				if fspath.IsWithin(f.Dir, part) && anyWithin(imp, dirs) {
					t.Errorf("%s imports %s, which %s must not", f.Path, imp, part)
				}
			}
		}
	}
}

// The lock manager reaches buffers only through locking.BufferControl, so that one file says what locks can do to
// data.
func TestLocksCannotReachBuffers(t *testing.T) {
	checked := 0
	for _, f := range parseTree(t) {
		if f.Test || !fspath.IsWithin(f.Dir, "fs/vfs/locking") {
			continue
		}
		checked++
		for _, imp := range f.Imports {
			if anyWithin(imp, []string{"dfs/fs/vfs", "dfs/fs/writeback"}) {
				t.Errorf("%s imports %s; extend locking.BufferControl instead", f.Path, imp)
			}
		}
	}
	if checked == 0 {
		t.Error("the lock manager was not found, so this rule checks nothing")
	}
}

func TestModelsImportTheStandardLibraryAlone(t *testing.T) {
	for _, f := range parseTree(t) {
		if !fspath.IsWithin(f.Dir, "osmodel") {
			continue
		}
		for _, imp := range f.Imports {
			first, _, _ := strings.Cut(imp, "/")
			if strings.Contains(first, ".") || (first == "dfs" && !fspath.IsWithin(imp, "dfs/osmodel")) {
				t.Errorf("%s imports %s", f.Path, imp)
			}
		}
	}
}

func TestLibrariesHaveTheirImporters(t *testing.T) {
	for _, f := range parseTree(t) {
		for _, imp := range f.Imports {
			for lib, dirs := range allowedImporters {
				if fspath.IsWithin(imp, lib) && !anyWithin(f.Dir, dirs) && !(f.Test && lib == "os/exec") {
					t.Errorf("%s imports %s, which belongs to %s", f.Path, imp, strings.Join(dirs, ", "))
				}
			}
		}
	}
}

func anyWithin(dir string, dirs []string) bool {
	for _, d := range dirs {
		if fspath.IsWithin(dir, d) {
			return true
		}
	}
	return false
}
