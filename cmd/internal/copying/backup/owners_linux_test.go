package backup

import (
	"errors"
	"maps"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/fs/acl"
	"dfs/fs/meta"
)

// Two people have swapped their numbers, so a second translation would give the file to the wrong one. Only root can
// change owners; for other users the ACL shows the same mistake.
func TestHardLinkIsTranslatedOnce(t *testing.T) {
	const ann, bob = 1000, 1001
	dir := t.TempDir()
	file := dir + "/file"
	err := errors.Join(os.WriteFile(file, nil, 0o600), os.Mkdir(dir+"/sub", 0o700), os.Link(file, dir+"/sub/link"))
	if err != nil {
		t.Fatal(err)
	}

	list := acl.ACL{{Tag: acl.UserObj, Perm: 6, ID: acl.NoID}, {Tag: acl.User, Perm: 4, ID: ann},
		{Tag: acl.GroupObj, ID: acl.NoID}, {Tag: acl.Mask, Perm: 4, ID: acl.NoID}, {Tag: acl.Other, ID: acl.NoID}}
	hasACL := unix.Setxattr(file, meta.AccessACL, list.Append(nil), 0) == nil
	hasOwner := os.Geteuid() == 0 && os.Chown(file, ann, 0) == nil
	if !hasACL && !hasOwner {
		t.Skip("needs root or ACLs")
	}

	run := restoreRun{mapping: &ownerMapping{newNumbers: map[ownerID]uint32{userOf(ann): bob, userOf(bob): ann}}}
	if err := run.translateBelow(t.Context(), dir, map[uint64]bool{}); err != nil {
		t.Fatal(err)
	}

	got, err := readRights(file)
	if err != nil || (hasOwner && got.uid != bob) {
		t.Errorf("the owner is %d, want %d (%v)", got.uid, bob, err)
	}
	list, err = acl.Parse(got.xattrs[meta.AccessACL])
	if hasACL && (err != nil || list[1].ID != bob) {
		t.Errorf("the ACL is %v, want an entry for %d (%v)", list, bob, err)
	}
}

// A local directory has the attribute only if it is set, and so stands in for older and newer mounts.
func TestSurveySkipsACLsOnlyIfTheMountKnowsOfNone(t *testing.T) {
	const ann = 4321
	dir := t.TempDir() + "/"
	if err := os.WriteFile(dir+"file", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	list := acl.ACL{{Tag: acl.UserObj, Perm: 6, ID: acl.NoID}, {Tag: acl.User, Perm: 4, ID: ann},
		{Tag: acl.GroupObj, ID: acl.NoID}, {Tag: acl.Mask, Perm: 4, ID: acl.NoID}, {Tag: acl.Other, ID: acl.NoID}}
	if err := unix.Setxattr(dir+"file", meta.AccessACL, list.Append(nil), 0); err != nil {
		t.Skipf("needs ACLs: %v", err)
	}

	for _, value := range []string{"", "1", "0", "00"} {
		if value != "" {
			if err := unix.Setxattr(dir, meta.FileACLsXattr, []byte(value), 0); err != nil {
				t.Skipf("needs extended attributes: %v", err)
			}
		}
		got := map[ownerID]bool{}
		addFileOwners(t.Context(), dir, []string{"file"}, got)

		want := map[ownerID]bool{userOf(os.Geteuid()): true, groupOf(os.Getegid()): true}
		if value != "0" {
			want[userOf(ann)] = true
		}
		if !maps.Equal(got, want) {
			t.Errorf("with the attribute %q: got the owners %v, want %v", value, got, want)
		}
	}
}
