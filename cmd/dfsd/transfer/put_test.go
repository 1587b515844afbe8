package transfer

import (
	"io/fs"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/fs/acl"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// putFile stores a text as /f for a user, and returns the file.
func putFile(t *testing.T, files *vfs.FS, uid uint32, mode fs.FileMode, text string) meta.Inode {
	t.Helper()
	up := upload{
		requestScopedVFS: requestScopedVFS{FS: files, fsCtx: t.Context()},
		req:              admin.FileAsk{Mode: mode, Replace: true},
		user:             vfs.Caller{UID: uid, GID: uid},
		dir:              meta.Root,
		name:             "f",
		draftName:        "draft",
	}
	if err := up.store(t.Context(), strings.NewReader(text)); err != nil {
		t.Fatal(err)
	}
	file, err := up.resolvePath(t.Context(), "/f", nil)
	if err != nil || file.Size != int64(len(text)) {
		t.Fatalf("%q is stored with %d bytes: %v", text, file.Size, err)
	}
	return file
}

func TestReplacedFileKeepsOwnerAndMode(t *testing.T) {
	for _, mode := range []fs.FileMode{0o600, 0o750} {
		files := fstest.NewDrive(t, vfs.Options{}).NewPlainFS(vfs.Options{})
		putFile(t, files, 7, mode, "first")
		if got := putFile(t, files, 0, 0o644, "second"); got.Mode != uint32(mode) || got.UID != 7 || got.GID != 7 {
			t.Errorf("a file of 7:7 with the mode %o now has %d:%d and %o", mode, got.UID, got.GID, got.Mode)
		}
	}
}

func TestDefaultACLLimitsANewFile(t *testing.T) {
	files := fstest.NewDrive(t, vfs.Options{}).NewPlainFS(vfs.Options{})
	list := acl.ACL{{Tag: acl.UserObj, Perm: 7, ID: acl.NoID}, {Tag: acl.GroupObj, Perm: 5, ID: acl.NoID},
		{Tag: acl.Other, ID: acl.NoID}}
	set := meta.SetXattr{Name: meta.DefaultACL, Value: list.Append(nil)}

	if err := files.Setxattr(t.Context(), fstest.CurrentUser, meta.Root, set); err != nil {
		t.Fatal(err)
	}

	if got := putFile(t, files, 7, 0o666, "text"); got.Mode != 0o640 {
		t.Errorf("the mode is %o, want 640", got.Mode)
	}
}
