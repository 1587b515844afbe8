package transfer

import (
	"errors"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const ann, bob = 7, 8

// newDriveSeenByBob returns a drive as Bob may use it. Its top and its file /f belong to Ann.
func newDriveSeenByBob(t *testing.T, dirMode, fileMode uint32) (requestScopedVFS, meta.Ino) {
	files, _ := newRequestVFS(t)
	file := putFile(t, files.FS, ann, 0o600, "old")
	for ino, mode := range map[meta.Ino]uint32{meta.Root: dirMode, file.Ino: fileMode} {
		set := meta.SetAttr{Mask: meta.SetMode | meta.SetUID | meta.SetGID, Mode: mode, UID: ann, GID: ann}
		_, err := files.Setattr(t.Context(), ino, set)
		must(t, err)
	}

	request := admin.WithCaller(t.Context(), admin.CallerCredentials{UID: bob, Groups: []uint32{bob}})
	files.rightsSubject = newFileService(t, cluster.Admin).subjectOf(request)
	return files, file.Ino
}

func tryOpenToRead(files requestScopedVFS, path string) error {
	file, err := files.resolvePath(files.fsCtx, path, nil)
	if err != nil {
		return err
	}
	open, err := files.openToRead(files.fsCtx, path, file)
	if err == nil {
		files.Release(open.Handle)
	}
	return err
}

func TestCheckedRequestsHaveTheRightsOfAMount(t *testing.T) {
	for _, tc := range []struct {
		dirMode, fileMode      uint32
		read, replace, makeDir bool
	}{
		{0o700, 0o666, false, false, false},
		{0o755, 0o666, true, false, false},
		{0o755, 0o640, false, false, false},
		{0o1777, 0o644, true, false, true},
		{0o777, 0o644, true, true, true},
	} {
		files, _ := newDriveSeenByBob(t, tc.dirMode, tc.fileMode)
		check := func(what string, allowed bool, err error) {
			if (allowed && err != nil) || (!allowed && !errors.Is(err, fault.Permission)) {
				t.Errorf("%s with the modes %o and %o: %v", what, tc.dirMode, tc.fileMode, err)
			}
		}
		up := newUpload(files, true)
		up.user = vfs.Caller{UID: bob, GID: bob}

		check("read", tc.read, tryOpenToRead(files, "/f"))
		_, err := files.resolvePath(t.Context(), "/new", &up.user)
		check("mkdir", tc.makeDir, err)
		check("replace", tc.replace, up.store(t.Context(), strings.NewReader("new")))

		if !tc.replace {
			files.rightsSubject = nil
			expectFileContent(t, files, "/f", "old")
		} else if file, err := files.resolvePath(t.Context(), "/f", nil); err != nil || file.UID != bob ||
			file.GID != bob {
			t.Errorf("Bob's bytes belong to %d:%d: %v", file.UID, file.GID, err)
		}
	}
}

func TestCheckedRequestsObeyAnACL(t *testing.T) {
	files, file := newDriveSeenByBob(t, 0o755, 0o644)
	list := acl.ACL{
		{Tag: acl.UserObj, Perm: 6, ID: acl.NoID}, {Tag: acl.User, ID: bob}, {Tag: acl.GroupObj, Perm: 4, ID: acl.NoID},
		{Tag: acl.Mask, Perm: 4, ID: acl.NoID}, {Tag: acl.Other, Perm: 4, ID: acl.NoID},
	}
	set := meta.SetXattr{Name: meta.AccessACL, Value: list.Append(nil)}
	must(t, files.Setxattr(t.Context(), vfs.Caller{UID: ann}, file, set))

	if err := tryOpenToRead(files, "/f"); !errors.Is(err, fault.Permission) {
		t.Errorf("the ACL shuts Bob out: %v", err)
	}
}
