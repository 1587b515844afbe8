package goapi

import (
	"fmt"
	"go/types"
	"os"
	"regexp"
	"slices"
	"testing"

	"golang.org/x/exp/apidiff"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// harmless lists, for each release, the reports of apidiff that break no program.
var harmless = map[string][]string{
	"0.1.0": {
		// Each release has its own shade of this colour.
		`dfs/osmodel/draw: Alarm: value changed from "#e86a5e" to "#f0857a"`,
		// apidiff does not follow the alias Food, because it is in another package.
		"dfs/sched/control: FeedAsk.Food: changed from dfs/sched/worker.Food to dfs/sched/worker.StdinChunk",
		widened("Log"),
	},
	"0.2.0": {
		// Likewise for the alias vault.Key, which calls_test.go uses.
		"dfs/cluster/vault: removed",
		"dfs/sched/control: Gate.Lock: changed from dfs/cluster/vault.Key to dfs/cluster/identity/keylock.Key",
		widened("Daemon"),
	},
}

// widened is the report that New accepts more than the interface of one release. TestReleasedCallsOfNewStillWork tries
// both.
func widened(name string) string {
	const signature = "func(dfs/sched/plane/link.%s, *log/slog.Logger) *Service"
	return fmt.Sprintf("dfs/sched/control: New: changed from "+signature+" to "+signature, name, "State")
}

func TestReleasedAPIStays(t *testing.T) {
	testenv.NeedAll(t, "needs the releases")
	today := load(t, os.DirFS("../.."))
	harness.EachRelease(t, func(t *testing.T, r *harness.Release) {
		changes := breakingChanges(load(t, relocated(t, untar(t, r.Source(t)))), today)
		for _, change := range changes {
			if !slices.Contains(harmless[r.Version], change) {
				t.Error(change)
			}
		}
		for _, change := range harmless[r.Version] {
			if !slices.Contains(changes, change) {
				t.Errorf("apidiff no longer reports %s", change)
			}
		}
	})
}

// subject finds the name of the object at the start of a message of apidiff, such as T in "(*T).Close: removed".
var subject = regexp.MustCompile(`\w+`)

// breakingChanges lists the incompatible changes of the released packages, and of the types that their API names.
func breakingChanges(old, today *tree) (changes []string) {
	named := map[types.Object]bool{}
	for path, pkg := range old.checked {
		for _, name := range pkg.Scope().Names() {
			if object := pkg.Scope().Lookup(name); isReleasedPackage(path) && object.Exported() {
				collect(object.Type(), named)
				named[object] = true
			}
		}
	}
	wanted := map[*types.Package]bool{}
	for object := range named {
		wanted[object.Pkg()] = true
	}
	for pkg := range wanted {
		now := today.checked[pkg.Path()]
		if now == nil {
			changes = append(changes, pkg.Path()+": removed")
			continue
		}
		for _, c := range apidiff.Changes(pkg, now).Changes {
			if !c.Compatible && (isReleasedPackage(pkg.Path()) ||
				named[pkg.Scope().Lookup(subject.FindString(c.Message))]) {
				changes = append(changes, pkg.Path()+": "+c.Message)
			}
		}
	}
	slices.Sort(changes)
	return changes
}

// collect adds the types of this module that typ names. It looks into the types of released packages only.
func collect(typ types.Type, named map[types.Object]bool) {
	switch typ := types.Unalias(typ).(type) {
	case *types.Named:
		for arg := range typ.TypeArgs().Types() {
			collect(arg, named)
		}

		object := typ.Obj()
		if object.Pkg() == nil || !isOwnPackage(object.Pkg().Path()) || named[object] {
			return
		}
		named[object] = true
		if !isReleasedPackage(object.Pkg().Path()) {
			return
		}

		collect(typ.Underlying(), named)
		for m := range typ.Methods() {
			if m.Exported() {
				collect(m.Type(), named)
			}
		}
	case *types.Map:
		collect(typ.Key(), named)
		collect(typ.Elem(), named)
	case interface{ Elem() types.Type }:
		collect(typ.Elem(), named)
	case *types.Struct:
		for f := range typ.Fields() {
			if f.Exported() || f.Embedded() {
				collect(f.Type(), named)
			}
		}
	case *types.Interface:
		for m := range typ.Methods() {
			if m.Exported() {
				collect(m.Type(), named)
			}
		}
	case *types.Signature:
		for _, list := range []*types.Tuple{typ.Params(), typ.Results()} {
			for v := range list.Variables() {
				collect(v.Type(), named)
			}
		}
	}
}
