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

func (f forest) move(from, to string) {
	f.t.Helper()
	f.ok("rename "+from, f.rename(vfs.Caller{}, from, to, 0))
}

func (f forest) wantRights(path string, want acl.FilePerms) {
	f.t.Helper()
	if got := f.rights(path); !reflect.DeepEqual(got, want) {
		f.t.Errorf("%s has %+v, want %+v", path, got, want)
	}
}

// saves are the ways in which programs save /doc.
var saves = map[string]func(forest){
	"office": func(f forest) {
		f.write("/tmp1", "new")
		f.move("/doc", "/tmp2")
		f.move("/tmp1", "/doc")
		f.ok("unlink", f.unlink("/tmp2"))
	},
	"replace": func(f forest) {
		f.write("/tmp", "new")
		f.move("/tmp", "/DOC")
	},
	"delete first": func(f forest) {
		f.write("/tmp", "new")
		f.ok("unlink", f.unlink("/DOC"))
		f.move("/tmp", "/doc")
	},
	"keep a backup": func(f forest) {
		f.move("/doc", "/doc~")
		f.write("/doc", "new")
	},
}

func TestSaveKeepsRights(t *testing.T) {
	private := owned(ann, ann, 0o600)
	listed := naming(owned(bob, bob, 0o660), acl.User, ann, 6)
	for name, c := range map[string]struct {
		person        *mount.WindowsUserIdentity
		noAdmin       bool
		defaults      acl.ACL
		before, after acl.FilePerms
	}{
		"no person":   {before: private, after: private},
		"own":         {person: annsMount, before: private, after: private},
		"setuid":      {person: annsMount, before: owned(bob, family, 0o6760), after: owned(bob, family, 0o760)},
		"ACL":         {person: annsMount, before: listed, after: listed},
		"default ACL": {defaults: listed.List, before: owned(bob, bob, 0o640), after: owned(bob, bob, 0o640)},
		"unwritable":  {person: annsMount, before: owned(bob, family, 0o750), after: owned(ann, ann, 0o644)},

		"no admin, own": {person: annsMount, noAdmin: true, before: private, after: private},
		"no admin": {noAdmin: true, before: owned(ann, 0, 0o640),
			after: naming(owned(nobody, nobody, 0o660), acl.User, ann, 6)},
	} {
		for way, save := range saves {
			t.Run(name+"/"+way, func(t *testing.T) {
				f := newForest(t, true)
				f.chmod("/", 0o777)
				f.plant("/doc", meta.File, c.before)
				if c.defaults != nil {
					f.setList("/", meta.DefaultACL, c.defaults)
				}

				f.person = c.person
				f.squash = func() bool { return c.noAdmin }
				for range 2 {
					save(f)
					f.wantRights("/doc", c.after)
				}
				if got := f.read("/doc"); got != "new" {
					t.Errorf("read %q", got)
				}
			})
		}
	}
}

func TestOnlySavesPassRightsOn(t *testing.T) {
	usual := owned(0, 0, 0o644)
	for name, play := range map[string]func(forest){
		"an old file": func(f forest) {
			f.plant("/diary", meta.File, owned(ann, ann, 0o600))
			f.move("/diary", "/doc")
			f.wantRights("/doc", owned(ann, ann, 0o600))
		},
		"a file with chosen rights": func(f forest) {
			f.write("/new", "")
			f.linux().chmod("/new", 0o600)
			f.move("/new", "/doc")
			f.wantRights("/doc", owned(0, 0, 0o600))
		},
		"a file that follows a deleted one": func(f forest) {
			f.ok("unlink", f.unlink("/doc"))
			f.write("/doc", "")
			f.wantRights("/doc", usual)
		},
		"a late file": func(f forest) {
			f.move("/doc", "/other")
			name := foldedName{meta.Root, "DOC"}
			v := f.formerFiles.get(name)
			v.leftAt = v.leftAt.Add(-saveWindow)
			f.formerFiles.put(name, v)
			f.write("/doc", "")
			f.wantRights("/doc", usual)
		},
		"a failed rename": func(f forest) {
			f.write("/new", "")
			f.want("rename", f.rename(vfs.Caller{}, "/new", "/doc", meta.RenameNoReplace), fault.Exist)
			f.wantRights("/new", usual)
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newForest(t, true)
			f.chmod("/", 0o755)
			f.plant("/doc", meta.File, owned(bob, bob, 0o666))
			play(f)
		})
	}
}
