package integration

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/fs/mount"
	"dfs/integration/harness"
)

func isMountedReadOnly(point string) bool {
	var st unix.Statfs_t
	return unix.Statfs(point, &st) == nil && st.Flags&unix.ST_RDONLY != 0
}

// wantReadOnly checks that dir shows the file f and refuses a new one.
func wantReadOnly(t *testing.T, dir, when string) {
	t.Helper()
	mustRead(t, filepath.Join(dir, "f"), []byte("old"))
	if err := os.WriteFile(filepath.Join(dir, "new"), nil, 0o644); !errors.Is(err, syscall.EROFS) {
		t.Fatalf("%s, a write returns %v, want EROFS", when, err)
	}
}

func TestAdminsRemountOutlastsReloadsAndCrashes(t *testing.T) {
	harness.Parallel(t)
	for _, options := range []string{"remount,bind,ro", "remount,ro"} {
		t.Run(options, func(t *testing.T) {
			p := harness.Start(t, 1, harness.Options{Args: longCutOffArgs}).Peer(1)
			must(t, os.WriteFile(p.Path("f"), []byte("old"), 0o644))
			bound := bindMount(t, p.Mount)
			harness.Shell(t, "/", `mount -i -o "$0" "$1"`, options, p.Mount)

			p.Reload()
			p.WaitReady()
			wantReadOnly(t, p.Mount, "after a reload")
			if got, want := isMountedReadOnly(bound), options == "remount,ro"; got != want {
				t.Errorf("the bind mount is read-only: %v, want %v", got, want)
			}

			p.Crash()
			p.WaitReady()
			wantReadOnly(t, p.Mount, "after a crash")

			restart := p.CrashWithoutRestart()
			must(t, os.WriteFile(filepath.Join(p.Data, "journal", "journal.00000099"), seededBytes(1, 500), 0o600))
			restart()
			awaitEventKind(t, p, "mount ended")
			p.WaitReady()
			wantReadOnly(t, p.Mount, "after a crash that ends the mount")

			harness.Shell(t, "/", `mount -i -o remount,rw "$0"`, p.Mount)
			must(t, os.WriteFile(p.Path("new"), nil, 0o644))
		})
	}
}

// The daemon's own mark must end with the outage, although another daemon has made it.
func TestAdminsRemountOutlastsAnOutage(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Args: []string{"--when-cut-off", "read", "--cut-off-after", "1s"}})
	voter, p := c.Peer(1), c.Peer(2)
	expectSoon(t, "writable", func() bool { return os.WriteFile(p.Path("f"), []byte("old"), 0o644) == nil })
	bound := bindMount(t, p.Mount)

	voter.Terminate()
	expectSoon(t, "marked as read-only", func() bool { return isMountedReadOnly(p.Mount) })
	harness.Shell(t, "/", `mount -o remount,bind,ro "$0"`, p.Mount)
	p.Crash()
	voter.Up()
	p.WaitReady()

	wantReadOnly(t, p.Mount, "after the outage")
	expectSoon(t, "writable through the bind mount", func() bool {
		return os.WriteFile(filepath.Join(bound, "new"), nil, 0o644) == nil
	})
}

func TestMountHelperMountsReadOnly(t *testing.T) {
	harness.Parallel(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	must(t, os.WriteFile(p.Path("f"), []byte("old"), 0o644))
	helper := filepath.Join(t.TempDir(), "mount.dfs")
	must(t, os.Symlink(harness.Program("dfsd"), helper))
	mountWith := func(options string) error {
		out, err := exec.Command(helper, p.Data, p.Mount, "-o", options).CombinedOutput()
		t.Logf("%s: %s", options, out)
		return err
	}

	if mountWith("ro") == nil {
		t.Fatal("ro is accepted although the drive stays writable")
	}

	p.Terminate()
	t.Cleanup(func() { p.Dfsd("stop") })
	must(t, mountWith("ro,_netdev,nofail"))
	wantReadOnly(t, p.Mount, "after a mount with ro")

	p.Dfsd("stop")
	p.Up()
	p.WaitReady()
	wantReadOnly(t, p.Mount, "after a start without the helper")

	p.Terminate()
	must(t, mountWith("rw"))
	wantReadOnly(t, p.Mount, "after a mount without ro")

	p.Dfsd("stop")
	must(t, mountWith("rw,read-only=false"))
	must(t, os.WriteFile(p.Path("new"), nil, 0o644))
}

// The commands are the last ones of the page on containers.
func TestGuestDirectoryStaysReadOnly(t *testing.T) {
	needMounts(t)
	harness.Parallel(t)
	page, err := os.ReadFile("../docs/containers.md")
	must(t, err)
	blocks := strings.Split(string(page), "```sh\n")
	commands, _, _ := strings.Cut(blocks[len(blocks)-1], "```")

	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	must(t, os.Mkdir(p.Path("photos"), 0o777))
	must(t, os.WriteFile(p.Path("photos/f"), []byte("old"), 0o644))
	guest := t.TempDir()
	photos := filepath.Join(guest, "photos")
	t.Cleanup(func() { mount.Detach(photos, true) })

	harness.Shell(t, "/", strings.NewReplacer("/srv/dfs/drive", p.Mount, "/srv/guest", guest).Replace(commands))
	wantReadOnly(t, photos, "at first")

	p.Reload()
	p.Crash()
	p.WaitReady()
	wantReadOnly(t, photos, "after a reload and a crash")
	must(t, os.WriteFile(p.Path("photos/later"), []byte("later"), 0o644))
	mustRead(t, filepath.Join(photos, "later"), []byte("later"))
}
