package goapi

import (
	"bytes"
	"go/types"
	"io/fs"
	"os"
	"path"
	"strconv"
	"testing"
	"testing/fstest"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// moved has today's directories of packages that have left only aliases at their released paths.
var moved = map[string]string{"cluster": "net/cluster", "cluster/fault": "net/fault"}

// relocated returns the source of a release with today's import paths, because apidiff follows no alias into another
// package.
func relocated(t *testing.T, files fs.FS) fs.FS {
	if _, err := fs.Stat(files, moved["cluster"]); err == nil {
		return files // the release has them already
	}
	now := fstest.MapFS{}
	must(t, fs.WalkDir(files, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := fs.ReadFile(files, name)
		for from, to := range moved {
			text = bytes.ReplaceAll(text, []byte(strconv.Quote("dfs/"+from)), []byte(strconv.Quote("dfs/"+to)))
		}
		if to, ok := moved[path.Dir(name)]; ok {
			name = path.Join(to, d.Name())
		}
		now[name] = &fstest.MapFile{Data: text}
		return err
	}))
	return now
}

// The types and typed constants of the moved packages are still found at their released paths.
func TestMovedTypesHaveAliases(t *testing.T) {
	testenv.NeedAll(t, "needs the releases")
	r := harness.Releases[2] // the last one before the move
	old, today := load(t, untar(t, r.Source(t))), load(t, os.DirFS("../.."))
	for from, to := range moved {
		was := old.checked["dfs/"+from].Scope()
		aliases := today.checked["dfs/"+from].Scope()
		for _, name := range was.Names() {
			if _, named := was.Lookup(name).Type().(*types.Named); !named || !was.Lookup(name).Exported() {
				continue
			}
			alias := aliases.Lookup(name)
			target := today.checked["dfs/"+to].Scope().Lookup(name)
			if alias == nil || target == nil || !types.Identical(alias.Type(), target.Type()) {
				t.Errorf("%s.%s is no alias of %s.%[2]s", from, name, to)
			}
		}
	}
}
