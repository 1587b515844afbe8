package winfsp

import (
	"reflect"
	"testing"

	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/fs/mount"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

func (f pathFixture) move(from, to string) {
	f.t.Helper()
	f.must("rename "+from, f.rename(vfs.Caller{}, from, to, 0))
}

func (f pathFixture) expectRights(path string, want acl.FilePerms) {
	f.t.Helper()
	if got := f.rights(path); !reflect.DeepEqual(got, want) {
		f.t.Errorf("%s has %+v, want %+v", path, got, want)
	}
}

// saveStrategies are the ways in which programs save /doc.
var saveStrategies = map[string]func(pathFixture){
	"office": func(f pathFixture) {
		f.writeFile("/tmp1", "new")
		f.move("/doc", "/tmp2")
		f.move("/tmp1", "/doc")
		f.must("unlink", f.unlink("/tmp2"))
	},
	"replace": func(f pathFixture) {
		f.writeFile("/tmp", "new")
		f.move("/tmp", "/DOC")
	},
	"delete first": func(f pathFixture) {
		f.writeFile("/tmp", "new")
		f.must("unlink", f.unlink("/DOC"))
		f.move("/tmp", "/doc")
	},
	"keep a backup": func(f pathFixture) {
		f.move("/doc", "/doc~")
		f.writeFile("/doc", "new")
	},
}

func TestSaveKeepsRights(t *testing.T) {
	private := ownedBy(ann, ann, 0o600)
	withACL := withNamedACLEntry(ownedBy(bob, bob, 0o660), acl.User, ann, 6)
	for name, c := range map[string]struct {
		person        *mount.WindowsUserIdentity
		noAdmin       bool
		defaults      acl.ACL
		before, after acl.FilePerms
	}{
		"no person":   {before: private, after: private},
		"own":         {person: annIdentity, before: private, after: private},
		"setuid":      {person: annIdentity, before: ownedBy(bob, family, 0o6760), after: ownedBy(bob, family, 0o760)},
		"ACL":         {person: annIdentity, before: withACL, after: withACL},
		"default ACL": {defaults: withACL.List, before: ownedBy(bob, bob, 0o640), after: ownedBy(bob, bob, 0o640)},
		"unwritable":  {person: annIdentity, before: ownedBy(bob, family, 0o750), after: ownedBy(ann, ann, 0o644)},

		"no admin, own": {person: annIdentity, noAdmin: true, before: private, after: private},
		"no admin": {
			noAdmin: true,
			before:  ownedBy(ann, 0, 0o640),
			after:   withNamedACLEntry(ownedBy(nobody, nobody, 0o660), acl.User, ann, 6),
		},
	} {
		for strategy, save := range saveStrategies {
			t.Run(name+"/"+strategy, func(t *testing.T) {
				f := newPathFixture(t, true)
				f.chmod("/", 0o777)
				f.createRemotely("/doc", meta.File, c.before)
				if c.defaults != nil {
					f.setACL("/", meta.DefaultACL, c.defaults)
				}

				f.person = c.person
				f.squash = func() bool { return c.noAdmin }
				for range 2 {
					save(f)
					f.expectRights("/doc", c.after)
				}
				if got := f.readFile("/doc"); got != "new" {
					t.Errorf("read %q", got)
				}
			})
		}
	}
}

func TestRightsAreInheritedOnlyBySaves(t *testing.T) {
	defaultRights := ownedBy(0, 0, 0o644)
	for name, runCase := range map[string]func(pathFixture){
		"an old file": func(f pathFixture) {
			f.createRemotely("/diary", meta.File, ownedBy(ann, ann, 0o600))
			f.move("/diary", "/doc")
			f.expectRights("/doc", ownedBy(ann, ann, 0o600))
		},
		"a file with chosen rights": func(f pathFixture) {
			f.writeFile("/new", "")
			f.linuxView().chmod("/new", 0o600)
			f.move("/new", "/doc")
			f.expectRights("/doc", ownedBy(0, 0, 0o600))
		},
		"a file that follows a deleted one": func(f pathFixture) {
			f.must("unlink", f.unlink("/doc"))
			f.writeFile("/doc", "")
			f.expectRights("/doc", defaultRights)
		},
		"a late file": func(f pathFixture) {
			f.move("/doc", "/other")
			name := foldedName{meta.Root, "DOC"}
			former := f.formerFiles.get(name)
			former.leftAt = former.leftAt.Add(-saveWindow)
			f.formerFiles.put(name, former)
			f.writeFile("/doc", "")
			f.expectRights("/doc", defaultRights)
		},
		"a failed rename": func(f pathFixture) {
			f.writeFile("/new", "")
			f.requireKind("rename", f.rename(vfs.Caller{}, "/new", "/doc", meta.RenameNoReplace), fault.Exist)
			f.expectRights("/new", defaultRights)
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newPathFixture(t, true)
			f.chmod("/", 0o755)
			f.createRemotely("/doc", meta.File, ownedBy(bob, bob, 0o666))
			runCase(f)
		})
	}
}
