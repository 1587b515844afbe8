package integration

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/cluster/admin"
	"dfs/fs/acl"
	"dfs/integration/harness"
	"dfs/net/testenv"
)

func checkFileVersions(t *testing.T, c *harness.Cluster) {
	p, q := c.Peer(1), c.Peer(3)
	must(t, os.Mkdir(p.Path("text"), 0o755))
	harness.Shell(t, p.Path("text"),
		"mkdir -p old/deep; echo 1 > old/deep/f; echo 1 > f; touch mode saved; chmod 750 old")
	takeSnapshot(t, q, "text", "one")
	takeSnapshot(t, q, "text", "same")
	harness.Shell(t, p.Path("text"), "echo two > f")
	takeSnapshot(t, q, "text", "two")
	harness.Shell(t, p.Path("text"),
		"echo three > f; rm -r old; mkdir new; chmod 600 mode; touch saved~ 'a\nb'; mv saved~ saved")

	var list admin.Snapshots
	q.CtlJSON(&list, "snapshot", "list", q.Path("text", "f"))
	if v := list.Versions; len(v) != 2 || v[0].Snapshot.Name != "same" || v[1].Size != 4 || len(list.Snapshots) != 3 {
		t.Errorf("versions: %+v", list)
	}
	const want = `added       "a\nb"
modified    f
attributes  mode
added       new/
removed     old/
replaced    saved
`
	wantSnapshotCmd(t, q, 0, want, "diff", q.Path("text"), "one")
	wantSnapshotCmd(t, q, 0, "no differences", "diff", q.Path("text"), "one", "same")

	for _, name := range []string{"one", "two"} {
		wantSnapshotCmd(t, q, 0, "f.before-restore", "restore", q.Path("text", "f"), name)
	}
	wantSnapshotCmd(t, q, 7, "exists", "restore", q.Path("text", "f"), "one", "--to", q.Path("text", "mode"))
	wantSnapshotCmd(t, q, 3, "is not in the snapshot", "restore", q.Path("text", "new"), "one")
	wantSnapshotCmd(t, q, 0, "restored", "restore", q.Path("text", "old", "deep", "f"), "one")
	out := harness.Shell(t, p.Path("text"), "cat f f.before-restore f.before-restore-2 old/deep/f; stat -c %a old")
	if out != "two\nthree\n1\n1\n750\n" {
		t.Errorf("after restoring:\n%s", out)
	}
}

// detailedTree is ReadTree with everything else that a restore must bring back.
func detailedTree(t *testing.T, dir string) harness.TreeDigest {
	t.Helper()
	tree := harness.ReadTree(t, dir)
	firstName := map[uint64]string{}
	must(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		rel := "." + path[len(dir):]
		st := info.Sys().(*syscall.Stat_t)
		if firstName[st.Ino] == "" {
			firstName[st.Ino] = rel
		}
		text := fmt.Sprintf(" %d:%d %v %s", st.Uid, st.Gid, st.Mtim, firstName[st.Ino])
		if info.Size() > 1<<20 {
			text += fmt.Sprint(" sparse: ", st.Blocks*512 < info.Size()/2)
		}
		for _, name := range []string{"user.colour", "system.posix_acl_access", "system.posix_acl_default"} {
			value := make([]byte, 100)
			if n, err := unix.Lgetxattr(path, name, value); err == nil {
				text += fmt.Sprintf(" %s=%x", name, value[:n])
			}
		}
		tree[filepath.Clean(rel)] += text
		return nil
	}))
	return tree
}

func checkTreeRestore(t *testing.T, c *harness.Cluster) {
	p, q := c.Peer(1), c.Peer(2)
	must(t, os.Mkdir(p.Path("tree"), 0o750))
	must(t, os.WriteFile(p.Path("tree", "plain"), seededBytes(1, 1_500_000), 0o644))
	harness.Shell(t, p.Path("tree"), `mkdir -p a/b/empty shut; echo x > a/b/f; ln a/b/f second; ln -s nowhere a/link
		mkfifo fifo; echo y > "$(printf 'odd\377\n')"; echo z > shut/f; echo tiny > program
		printf middle | dd of=sparse bs=1M seek=2 2>/dev/null; truncate -s 5M sparse
		[ $(id -u) != 0 ] || chown -h 12:34 program a/link a/b
		chmod 4750 program; chmod 1770 a/b; chmod 555 shut; touch -h -d 2001-02-03 a/link a/b plain .`)
	encodedACL := acl.ACL{{Tag: acl.UserObj, Perm: 7}, {Tag: acl.User, Perm: 5, ID: 7}, {Tag: acl.GroupObj, Perm: 5},
		{Tag: acl.Mask, Perm: 5}, {Tag: acl.Other}}.Append(nil)
	must(t, errors.Join(unix.Setxattr(p.Path("tree", "a"), "system.posix_acl_default", encodedACL, 0),
		unix.Setxattr(p.Path("tree", "plain"), "system.posix_acl_access", encodedACL, 0),
		unix.Setxattr(p.Path("tree", "program"), "user.colour", []byte("red"), 0)))

	mustCtl(t, p, "layout", "set", p.Path("tree", "a", "b", "empty"), "copies=3")
	want := detailedTree(t, p.Path("tree"))

	takeSnapshot(t, p, "tree", "s")

	mustCtl(t, p, "layout", "set", p.Path("tree"), "unit=64K")
	harness.Shell(t, p.Path("tree"), "rm -r a plain; echo changed > second; echo new > new; chmod 755 .")
	must(t, unix.Setxattr(p.Path("tree"), "system.posix_acl_default", encodedACL, 0))

	treeBeforeRestore := detailedTree(t, p.Path("tree"))
	mustCtl(t, p, "quota", "set", p.Path("tree", "shut"), "files=9")
	wantSnapshotCmd(t, q, 3, "mkdir", "restore", q.Path("tree", "plain"), "s", "--to", q.Path("missing")+"/")
	asidePath := q.Path("tree.before-restore")
	wantSnapshotCmd(t, q, 0, "is now "+asidePath+"\n", "restore", q.Path("tree"), "s")
	if l, err := p.Admin.Quotas(t.Context(), "/tree/shut"); err != nil || len(l.Directories) != 1 {
		t.Errorf("the quota of an inner directory: %+v, %v", l, err)
	}
	harness.WantSameTree(t, "the restored tree", detailedTree(t, p.Path("tree")), want)
	harness.WantSameTree(t, "the tree that was present", detailedTree(t, p.Path("tree.before-restore")),
		treeBeforeRestore)
	if l, err := p.Admin.Layout(t.Context(), "/tree/a/b/empty"); err != nil || l.Copies != 3 {
		t.Errorf("the restored layout: %+v, %v", l, err)
	}

	for _, path := range []string{"/tree", "/tree/program"} {
		if s, err := p.Admin.Stat(t.Context(), path); err != nil || strings.Contains(s.Layout.Text, "unit=64K") {
			t.Errorf("%s has kept the later layout: %+v, %v", path, s.Layout, err)
		}
	}

	firstExtentID := func(path string) string {
		w, err := p.Admin.Where(t.Context(), path)
		must(t, err)
		return w.Extents[0].ID
	}
	if firstExtentID("/tree/plain") != firstExtentID("/tree/.snapshots/s/plain") {
		t.Error("the restored file does not share its blocks with the snapshot")
	}

	// The snapshot outlives its directory.
	harness.Shell(t, p.Mount, "chmod 755 tree/shut; rm -r tree")
	wantSnapshotCmd(t, q, 0, "tree (removed)", "list", q.Path("tree"))

	outsidePath := filepath.Join(t.TempDir(), "copy")
	wantSnapshotCmd(t, q, 0, "restored", "restore", q.Path("tree", "plain"), "s", "--to", outsidePath)
	mustRead(t, outsidePath, seededBytes(1, 1_500_000))
	wantSnapshotCmd(t, q, 0, "restored", "restore", q.Path("tree"), "s")
	harness.WantSameTree(t, "the tree that was removed", detailedTree(t, p.Path("tree")), want)

	secondSnapshot := takeSnapshot(t, p, "tree", "s")
	wantSnapshotCmd(t, q, 0, "latest means the snapshot s ("+secondSnapshot.ID+")", "diff", q.Path("tree"), "latest")
	wantSnapshotCmd(t, q, 0, "("+secondSnapshot.ID+")", "restore", q.Path("tree", "plain"), "2999-01-01",
		"--to", outsidePath+"2")
	wantSnapshotCmd(t, q, 3, "no snapshot", "diff", q.Path("tree"), "latest", "2001-01-01")
	wantSnapshotCmd(t, q, 3, "no snapshot", "remove", q.Path("tree"), "latest")
	wantSnapshotCmd(t, q, 7, secondSnapshot.ID, "delete", q.Path("tree"), "s")
	wantSnapshotCmd(t, q, 0, "deleted 1 snapshot", "delete", q.Path("tree"), secondSnapshot.ID)
	wantSnapshotCmd(t, q, 0, "deleted 1 snapshot", "delete", q.Path("tree"), "s")
	wantSnapshotCmd(t, q, 0, "has no snapshots", "list", q.Path("tree"))
}

// Another user of the machine takes and deletes no snapshot, and sees and restores only what that user may read.
func checkSnapshotsOfOtherUser(t *testing.T, c *harness.Cluster) {
	testenv.Need(t, testenv.OtherUsers)
	p := c.Peer(1)
	program := filepath.Join(filepath.Dir(p.Mount), "dfsctl") // the user cannot reach the harness's
	harness.Shell(t, p.Mount, `cp "$0" "$1"; chmod 755 ../../..
		mkdir -p home/mine/shut home/theirs closed/open gone; echo 1 > home/mine/f; chown -R 65534:65534 home/mine
		touch home/mine/roots home/theirs/hidden gone/f; chmod 600 home/mine/roots; chmod 700 home/theirs closed
		chmod 555 home/mine/shut`, harness.Program("dfsctl"), program)

	takeSnapshot(t, p, "home", "s")
	takeSnapshot(t, p, "closed/open", "secret")
	takeSnapshot(t, p, "gone", "secret")
	harness.Shell(t, p.Mount, "echo 2 > home/mine/f; rm -r home/theirs/hidden gone; chmod 755 home/theirs")
	removedFile, err := p.Admin.FindInSnapshot(t.Context(), "/gone/f", "secret")
	must(t, err)

	runAsNobody := func(name string, args ...string) (string, int) {
		cmd := exec.Command(name, args...)
		cmd.Dir = p.Mount
		cmd.Env = []string{"HOME=/nonexistent"}
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
		out, _ := cmd.CombinedOutput()
		return string(out), cmd.ProcessState.ExitCode()
	}
	if out, _ := runAsNobody("cat", p.Path(string(removedFile.At))); !strings.Contains(out, "Permission denied") {
		t.Errorf("the user reads the snapshot of a removed directory: %s", out)
	}

	for _, tc := range []struct {
		args string
		code int
		want string
	}{
		{"create home/theirs", 4, "sudo"},
		{"delete home s", 4, "sudo"},
		{"schedule home daily=1", 4, "sudo"},
		{"list", 0, "/home"},
		{"list closed/open", 3, ""},
		{"list home/theirs/hidden", 3, ""},
		{"list home/mine/f", 0, "home/.snapshots/s/mine/f"},
		{"diff home s", 0, "modified    mine/f\nunreadable  theirs/\n"},
		{"restore gone/f secret --to home/mine/x", 3, ""},
		{"restore home/mine/roots s --to home/mine/x", 4, "permission denied"},
		{"restore home/mine s", 4, "cannot read them: 1"},
	} {
		out, code := runAsNobody(program, append([]string{"snapshot"}, strings.Fields(tc.args)...)...)
		leaksName := func(name string) bool { return strings.Contains(out, name) && !strings.Contains(tc.args, name) }
		if code != tc.code || !strings.Contains(out, tc.want) || leaksName("secret") || leaksName("hidden") {
			t.Errorf("snapshot %s: exit code %d:\n%s", tc.args, code, out)
		}
	}

	if out := harness.Shell(t, p.Path("home", "mine"), "cat f before-restore-*/f; ls -A | wc -l"); out != "1\n2\n3\n" {
		t.Errorf("after the user's restore:\n%s", out)
	}
}
