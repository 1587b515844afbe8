package transfer

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"

	"dfs/cluster/admin"
	"dfs/cluster/datadir"
	"dfs/cluster/roster"
	"dfs/cluster/state/statetest"
	"dfs/fs/acl"
	"dfs/fs/drive"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/cluster"
	"dfs/net/fault"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// newRequestVFS returns the file system of a request, on an empty drive.
func newRequestVFS(t *testing.T) (requestScopedVFS, *fstest.Drive) {
	testDrive := fstest.NewDrive(t, vfs.Options{})
	return requestScopedVFS{FS: testDrive.NewPlainFS(vfs.Options{}), fsCtx: t.Context()}, testDrive
}

// newFileService returns the FileService of a serving peer. It is not connected to a cluster.
func newFileService(t *testing.T, role cluster.Role) *FileService {
	self := statetest.Member(0)
	started := new(atomic.Bool)
	self.Role = role
	started.Store(true)
	return New(&drive.Mount{MountDeps: drive.MountDeps{
		Data:    &datadir.Dir{Path: t.TempDir()},
		Started: started,
		Roster:  roster.New(self.ID, []cluster.Member{self}),
		Log:     slog.New(slog.DiscardHandler),
	}})
}

// newUpload returns an upload of /f.
func newUpload(files requestScopedVFS, replace bool) *upload {
	return &upload{
		requestScopedVFS: files,
		req:              admin.FileAsk{Mode: 0o644, Replace: replace},
		dir:              meta.Root,
		name:             "f",
		draftName:        "upload",
	}
}

func expectFileContent(t *testing.T, files requestScopedVFS, path, text string) {
	t.Helper()
	file, err := files.resolvePath(t.Context(), path, nil)
	must(t, err)
	open, err := files.Open(t.Context(), file.Ino, vfs.OpenMode{Read: true})
	must(t, err)
	defer files.Release(open.Handle)

	got := make([]byte, file.Size)
	if err := files.readPiece(t.Context(), file.Ino, open.Handle, 0, got); err != nil || string(got) != text {
		t.Errorf("%s has %q, want %q: %v", path, got, text, err)
	}
}

// callbackReader is an empty source that calls its function when it is read.
type callbackReader func()

func (fn callbackReader) Read([]byte) (int, error) {
	fn()
	return 0, io.EOF
}

func TestFileRequestsNeedOwnerOfAdminPeer(t *testing.T) {
	must(t,
		newFileService(t, cluster.Admin).checkRequestAllowed(admin.WithCaller(t.Context(),
			admin.CallerCredentials{UID: fstest.CurrentUser.UID})))
	refusedUsers := map[cluster.Role]uint32{
		cluster.Admin:  fstest.CurrentUser.UID + 1,
		cluster.User:   0,
		cluster.Reader: 0,
	}
	for role, uid := range refusedUsers {
		service := newFileService(t, role)
		ctx := admin.WithCaller(t.Context(), admin.CallerCredentials{UID: uid})
		_, listErr := service.ListFiles(ctx, "/")
		for verb, err := range map[string]error{
			"list":   listErr,
			"get":    service.GetFile(ctx, admin.FileAsk{Path: "/f"}, nil, nil),
			"put":    service.PutFile(ctx, admin.FileAsk{Path: "/f"}, nil),
			"remove": service.RemoveFile(ctx, "/f"),
			"mkdir":  service.MakePrivateDir(ctx, "/d"),
		} {
			if !errors.Is(err, fault.Permission) {
				t.Errorf("%s by user %d on a peer with the role %s: %v", verb, uid, role, err)
			}
		}
	}
}

func TestFailedUploadKeepsOldFile(t *testing.T) {
	for _, cause := range []string{"broken source", "full drive", "client gone"} {
		t.Run(cause, func(t *testing.T) {
			files, testDrive := newRequestVFS(t)
			putFile(t, files.FS, 0, 0o644, "old")

			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var source io.Reader = strings.NewReader("new")
			switch cause {
			case "broken source":
				source = io.MultiReader(source, iotest.ErrReader(io.ErrUnexpectedEOF))
			case "full drive":
				testDrive.Blocks.OnWrite = func([]byte) error { return fault.New("write", fault.NoSpace, "") }
			case "client gone":
				source = io.MultiReader(source, callbackReader(cancel))
			}

			if newUpload(files, true).store(ctx, source) == nil {
				t.Error("the upload has succeeded")
			}
			expectFileContent(t, files, "/f", "old")
		})
	}
}

func TestUploadIsPrivateUntilDurable(t *testing.T) {
	files, testDrive := newRequestVFS(t)
	up := newUpload(files, false)
	must(t, up.store(t.Context(), io.MultiReader(strings.NewReader("text"), callbackReader(func() {
		list, err := files.listDir(t.Context(), meta.Root)
		if err != nil || len(list) != 1 || string(list[0].Name) != up.draftName || list[0].Mode != 0o600 {
			t.Errorf("during the upload the directory has %v: %v", list, err)
		}
	}))))

	testDrive.Blocks.CutPower()
	expectFileContent(t, requestScopedVFS{FS: testDrive.NewPlainFS(vfs.Options{})}, "/f", "text")
}

func TestFileCreatedDuringUploadIsNotReplaced(t *testing.T) {
	files, _ := newRequestVFS(t)
	rival := callbackReader(func() { putFile(t, files.FS, 0, 0o644, "rival") })
	if err := newUpload(files, false).store(t.Context(), rival); !errors.Is(err, fault.Exist) {
		t.Errorf("the upload ends with %v", err)
	}
	expectFileContent(t, files, "/f", "rival")
}

func TestReplacedFileKeepsItsACLAndInheritsNone(t *testing.T) {
	list := acl.ACL{{Tag: acl.UserObj, Perm: 6, ID: acl.NoID}, {Tag: acl.User, Perm: 4, ID: 9},
		{Tag: acl.GroupObj, ID: acl.NoID}, {Tag: acl.Mask, Perm: 4, ID: acl.NoID}, {Tag: acl.Other, ID: acl.NoID},
	}.Append(nil)

	for name, want := range map[string][]byte{meta.AccessACL: list, meta.DefaultACL: nil} {
		files, _ := newRequestVFS(t)
		ino := putFile(t, files.FS, fstest.CurrentUser.UID, 0o640, "old").Ino
		if name == meta.DefaultACL {
			ino = meta.Root
		}
		must(t, files.Setxattr(t.Context(), fstest.CurrentUser, ino, meta.SetXattr{Name: name, Value: list}))

		got, err := files.Getxattr(t.Context(), putFile(t, files.FS, 0, 0o666, "new").Ino, meta.AccessACL)
		if !slices.Equal(got, want) {
			t.Errorf("with %s, the new file has the ACL %x, want %x: %v", name, got, want, err)
		}
	}
}

func TestDownloadFailsIfFileIsRemovedOrTruncated(t *testing.T) {
	for name, change := range map[string]func(fstest.Tree) error{
		"removed":   func(tree fstest.Tree) error { return tree.Remove("f") },
		"shortened": func(tree fstest.Tree) error { return tree.Truncate("f", 2) },
	} {
		files, _ := newRequestVFS(t)
		file := putFile(t, files.FS, 0, 0o644, "text")
		open, err := files.Open(t.Context(), file.Ino, vfs.OpenMode{Read: true})
		must(t, err, change(fstest.Paths(files.FS)))
		err = files.readPiece(t.Context(), file.Ino, open.Handle, 0, make([]byte, file.Size))
		if !errors.Is(err, fault.Conflict) {
			t.Errorf("the read of a %s file: %v", name, err)
		}
		files.Release(open.Handle)
	}
}

func TestLinksAreFollowedOnlyWithinTheDrive(t *testing.T) {
	files, _ := newRequestVFS(t)
	putFile(t, files.FS, 0, 0o644, "text")
	tree := fstest.Paths(files.FS)
	must(t, tree.Mkdir("d"), tree.Symlink("../f", "d/inside"))

	expectFileContent(t, files, "/d/inside", "text")
	for name, target := range map[string]string{"absolute": "/f", "above": "../f", "circle": "circle"} {
		must(t, tree.Symlink(target, name))
		if file, err := files.resolvePath(t.Context(), name, nil); err == nil {
			t.Errorf("a link to %s leads to inode %d", target, file.Ino)
		}
	}
}

func TestSweepRemovesOnlyOwnAbandonedDrafts(t *testing.T) {
	files, _ := newRequestVFS(t)
	tree := fstest.Paths(files.FS)
	createDraft := func(service *FileService) string {
		name, err := service.newDraft(meta.Root)
		putFile(t, files.FS, 0, 0o600, "text")
		must(t, err, tree.Rename("f", name))
		return name
	}

	crashed := newFileService(t, cluster.Admin)
	abandoned := createDraft(crashed)
	must(t, tree.Rename(createDraft(crashed), "published"), tree.Link(createDraft(crashed), "linked"))
	service := New(crashed.drive)
	running, foreign := createDraft(service), createDraft(newFileService(t, cluster.Admin))

	service.sweepDrafts(t.Context(), files.FS)
	for _, name := range []string{"published", "linked", running, foreign} {
		expectFileContent(t, files, name, "text")
	}
	if _, err := files.resolvePath(t.Context(), abandoned, nil); !errors.Is(err, fault.NotExist) {
		t.Errorf("the abandoned draft: %v", err)
	}
	if got := service.recordedDrafts(); !slices.Equal(got, []string{running}) {
		t.Errorf("the records are %q, want only %s", got, running)
	}
}
