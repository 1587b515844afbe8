package meta

import (
	"slices"
	"testing"

	"dfs/fs/acl"
)

// Without the ACL, the mask in the mode would let the whole group read.
func TestTrashedVersionKeepsItsACL(t *testing.T) {
	d := newTrashDrive(t)
	ino := d.createFile("f")
	list := acl.ACL{{Tag: acl.UserObj, Perm: 6, ID: acl.NoID}, {Tag: acl.User, Perm: 4, ID: 7},
		{Tag: acl.GroupObj, ID: acl.NoID}, {Tag: acl.Mask, Perm: 4, ID: acl.NoID}, {Tag: acl.Other, ID: acl.NoID}}
	d.mustApply(SetXattr{Ino: ino, Name: AccessACL, Value: list.Append(nil)})
	d.write(ino, d.newExtent(0, 4, 2))
	d.mustApply(SetAttr{Ino: ino, Mask: SetSize | KeepOld})
	d.mustApply(RemoveXattr{Ino: ino, Name: AccessACL})

	v := d.view()
	defer v.Close()
	if got := must(v.Access(d.stat(d.trashEntries()[0].Ino))); got.Mode != 0o640 || !slices.Equal(got.List, list) {
		t.Errorf("the version has the mode %o and the ACL %v", got.Mode, got.List)
	}
}
