package goapi

import (
	"go/types"
	"os"
	"regexp"
	"slices"
	"testing"

	"golang.org/x/exp/apidiff"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// announced lists the reports of apidiff that the changelog names. A release empties the list.
var announced []string

func TestReleasedAPIStays(t *testing.T) {
	testenv.NeedAll(t, "needs the last release")
	released := load(t, untar(t, harness.LastRelease().Source(t)))

	changes := breakingChanges(released, load(t, os.DirFS("../..")))

	for _, change := range changes {
		if !slices.Contains(announced, change) {
			t.Error(change)
		}
	}
	for _, change := range announced {
		if !slices.Contains(changes, change) {
			t.Errorf("apidiff no longer reports %s", change)
		}
	}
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
