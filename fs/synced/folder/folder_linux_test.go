package folder

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/synced"
	"dfs/net/clock"
)

// pairFixture syncs the directories a and b on a local disk. The tests with a mount are in package integration.
type pairFixture struct {
	*testing.T
	dir  string
	pair *synced.FolderPair
}

func newPairFixture(t *testing.T, programs ...string) *pairFixture {
	f := &pairFixture{T: t, dir: t.TempDir()}
	for _, name := range programs {
		if _, err := exec.LookPath(name); err != nil {
			t.Skip(name, "is not installed")
		}
	}

	err := Check(f.dir)
	if err != nil {
		t.Skip(err)
	}

	f.sh("mkdir a b")
	const tick = 20 * time.Millisecond // of the kernel's timestamps, at most
	f.pair, err = synced.New(synced.Options{
		ID:    synced.NewID(),
		Local: Local(f.dir + "/a"),
		Drive: Local(f.dir + "/b"),
		Sleep: func(ctx context.Context, _ time.Duration) bool { return clock.Sleep(ctx, tick) },
	})
	f.must(err)
	f.must(f.pair.Unite(t.Context()))
	return f
}

func (f *pairFixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *pairFixture) sh(script string) string {
	f.Helper()
	cmd := exec.Command("sh", "-ec", `git() { command git -c user.name=A -c user.email=a@b -c maintenance.auto=0 "$@"; }
		umask 022; `+script)
	cmd.Dir = f.dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + f.dir, "GIT_CONFIG_NOSYSTEM=1"}
	out, err := cmd.CombinedOutput()
	if err != nil {
		f.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.Join(strings.Fields(string(out)), " ")
}

func (f *pairFixture) requireOutput(script, want string) {
	f.Helper()
	if got := f.sh(script); got != want {
		f.Fatalf("%s prints %q, want %q", script, got, want)
	}
}

func (f *pairFixture) syncExpecting(want synced.PairState) {
	f.Helper()
	f.pair.Hint(".")
	f.must(f.pair.Round(f.Context()))
	if f.pair.Report().State != want {
		f.Fatalf("%+v, want %s", f.pair.Report(), want)
	}
}

func TestFileKindsModesAndOddNamesAreSynced(t *testing.T) {
	f := newPairFixture(t)
	for _, data := range []string{"first", "second"} {
		for _, name := range []string{"new\nline", "\xff", " ", "-wal", "..-wal", strings.Repeat("x", 255)} {
			f.must(os.WriteFile(filepath.Join(f.dir, "a", name), []byte(data), 0o644))
		}
		f.syncExpecting(synced.Equal)
	}

	f.sh(`cd a; mkdir -m 700 d; echo 1 >d/private; chmod 600 d/private; touch -d @42 d/private; ln d/private hard
		echo 2 >script; ln -s /nowhere link; mkfifo pipe; head -c 3000000 /dev/urandom >large`)
	f.syncExpecting(synced.Equal)
	f.requireOutput("stat -c %a b/d; stat -c '%a %Y %h' b/d/private", "700 600 42 1")

	tagged := unix.Setxattr(f.dir+"/b/script", "user.tag", []byte("red"), 0) == nil
	f.sh("chmod 660 b/script; echo 3 >>a/script; chmod +x a/script; rm a/pipe; ln -sfn d b/link; touch -d @43 b/large")
	f.syncExpecting(synced.Equal)
	f.requireOutput("diff -r --no-dereference -x '.dfs-sync*' a b; stat -c %a b/script; stat -c %Y a/large", "770 43")
	if _, err := unix.Getxattr(f.dir+"/b/script", "user.tag", nil); tagged {
		f.must(err)
	}
}

func TestNoLinkIsFollowed(t *testing.T) {
	f := newPairFixture(t)
	f.sh("mkdir a/d; echo 1 >a/d/f; ln -s d a/link; ln -s d/f a/f")

	tree, err := Local(f.dir + "/a")(t.Context())
	f.must(err)
	defer tree.Close()

	_, listErr := tree.List("link")
	for i, err := range []error{listErr, tree.Unlink("link/f"), tree.WriteAt("f", []byte("2"), 0),
		tree.SetAttrs("f", 0, 0), tree.Create("link/e", synced.FileInfo{Kind: synced.Dir}, "", nil)} {
		if !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("call %d: %v", i, err)
		}
	}
}

func TestOpenFileWaits(t *testing.T) {
	f := newPairFixture(t)
	f.sh("echo 1 >a/f")

	file, err := os.OpenFile(f.dir+"/a/f", os.O_RDWR, 0)
	f.must(err)
	mapped, err := unix.Mmap(int(file.Fd()), 0, 2, unix.PROT_WRITE, unix.MAP_SHARED)
	f.must(err)

	f.syncExpecting(synced.Waiting)
	f.requireOutput("ls b", "")

	mapped[0] = '2'
	f.must(errors.Join(unix.Munmap(mapped), file.Close()))
	f.syncExpecting(synced.Equal)
	f.requireOutput("cat b/f", "2")
}

type fakeDaemon struct {
	DaemonClient
	err error
}

func (d fakeDaemon) Era(context.Context) (string, error) { return "1", d.err }

func TestStoppedPeerIsOffline(t *testing.T) {
	for _, d := range []fakeDaemon{{err: fs.ErrNotExist}, {}} {
		if _, err := Drive(t.TempDir(), d)(t.Context()); err == nil || errors.Is(err, fs.ErrNotExist) {
			t.Errorf("with the answer %v, an empty mount point gives %v", d.err, err)
		}
	}
}

func TestSQLiteDatabaseWaitsForLeftoverWAL(t *testing.T) {
	f := newPairFixture(t, "sqlite3")
	f.sh(`sqlite3 a/notes 'pragma journal_mode=wal; create table t(x)'`)
	f.syncExpecting(synced.Equal)

	f.sh(`sqlite3 b/notes '.dbconfig no_ckpt_on_close on' 'insert into t values(1)'
		sqlite3 a/notes 'insert into t values(2)'`)
	f.syncExpecting(synced.Waiting)
	f.requireOutput(`ls a; sqlite3 b/notes 'select x from t'`, "notes 1")

	f.syncExpecting(synced.Equal)
	f.requireOutput(`for f in a/notes b/notes.conflict-1; do sqlite3 $f 'select x from t'; done`, "1 2")
}

func TestGitRepositorySyncsAndConflictsAsAWhole(t *testing.T) {
	for _, initArgs := range []string{"", "--object-format=sha256; git config index.version 4"} {
		t.Run("init "+initArgs, func(t *testing.T) {
			f := newPairFixture(t, "git")
			f.sh(`mkdir a/r; cd a/r; git init --template= ` + initArgs + `
				echo 1 >f; echo 1 >f2; git add .; git commit -m one; echo 1 >g; git add -N g`)
			f.syncExpecting(synced.Equal)

			f.sh("git -C b/r status; cd a/r; echo 2 >f; git commit -am two; git gc -q")
			f.syncExpecting(synced.Equal)
			f.requireOutput("ls b; cd b/r; git fsck --no-dangling; git status -s; git log --format=%s", "r two one")

			f.sh("echo 3 >b/r/f2; git -C b/r add f2; cd a/r; echo 4 >f; git commit -am three")
			f.syncExpecting(synced.Equal)
			f.requireOutput("cd a/r; git fsck --no-dangling; git status -s; git log --format=%s", "M f2 two one")
			f.requireOutput("cd b/r.conflict-1; git fsck --no-dangling; git status -s; git log --format=%s",
				"three two one")
		})
	}
}
