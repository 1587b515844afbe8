package integration

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cluster/admin"
	"dfs/integration/harness"
	"dfs/net/testenv"
)

// programsForAll returns a directory with the programs that every user can reach, like the test's other directories.
func programsForAll(t *testing.T) string {
	harness.NeedFUSE(t)
	testenv.Need(t, testenv.Mounts, testenv.OtherUsers)
	dir := t.TempDir()
	harness.Shell(t, dir, `cp "$0"/dfs* . && chmod 755 . ..`, harness.Program(""))
	return dir
}

// person types commands in a peer's mount.
type person struct {
	t        *testing.T
	programs string
	at       *harness.Peer
	id       uint32 // of user and group
	groups   []uint32
	caps     []uintptr
}

// types checks the exit code of some lines, and that their output has a text.
func (p person) types(lines string, code int, want string) string {
	p.t.Helper()
	cmd := exec.Command("sh", "-ec", `cd "$0"; `+lines, p.at.Mount)
	cmd.Dir = "/"
	cmd.Env = []string{"HOME=/nonexistent", "PATH=" + p.programs + ":/usr/bin:/bin"}
	cmd.SysProcAttr = &syscall.SysProcAttr{AmbientCaps: p.caps,
		Credential: &syscall.Credential{Uid: p.id, Gid: p.id, Groups: p.groups}}
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), want) {
		p.t.Errorf("user %d on %s: %s: %v, want exit code %d and %q:\n%s", p.id, p.at.Name(), lines, err, code, want,
			out)
	}
	return string(out)
}

// Ann is 3000 on the desktop and 3001 on the laptop, where Bob is 3000. Their family is 4000 there and 4001 here.
func TestMappedUsers(t *testing.T) {
	harness.Together(t)
	harness.NeedProgram(t, "setfacl", "acl")
	programs := programsForAll(t)
	c := harness.Start(t, 1, harness.Options{})
	desktop, laptop := c.Peer(1), c.AddWithFlags("--cache", "100M", "--map-user", "3001=3000",
		"--map-group", "3001=3000", "--map-group", "4001=4000")
	there := person{t: t, programs: programs, at: desktop, id: 3000}
	ann := person{t: t, programs: programs, at: laptop, id: 3001, groups: []uint32{4001}}
	bob := person{t: t, programs: programs, at: laptop, id: 3000, groups: []uint32{4000}}
	harness.Shell(t, desktop.Mount, "install -d -m 700 -o 3000 -g 3000 ann; install -d -m 770 -g 4000 family")
	there.types("echo secret > ann/diary", 0, "")

	ann.types("dfsctl snapshot create ann s --json | tr -d ' '", 0, `"owner":3001`)
	bob.types("dfsctl snapshot create ann", 4, "not yours")
	bob.types("dfsctl snapshot list ann/diary", 3, "")
	there.types("dfsctl snapshot remove ann s", 0, "deleted")
	harness.Shell(t, laptop.Mount, "touch given; chown 3001:4001 given")
	there.types("stat -c %u:%g given", 0, "3000:4000")

	for _, from := range [][2]person{{there, ann}, {ann, there}} {
		submitter, other := from[0], from[1]
		submitter.caps = []uintptr{unix.CAP_DAC_OVERRIDE} // it reaches the sidecar like a user who runs the peer
		eventually(t, "the control plane", func() error {
			return exec.Command(harness.Program("dfsctl"), "kv", "set", "a", "b", "--data", submitter.at.Data).Run()
		})
		eventually(t, "a task runs on the other peer", func() error {
			out := submitter.types("dfsctl run -- sh -c 'cat ann/diary; echo $(id -u):$(id -g)'", 0, "secret")
			if !t.Failed() && !strings.Contains(out, fmt.Sprint(other.id, ":", other.id)) {
				return errors.New(out)
			}
			return nil
		})
	}

	for _, role := range []string{"admin", "user"} { // with the second, the daemon checks all rights again
		ctlOK(t, desktop, "peer", "role", laptop.Name(), role)
		until(t, "the role applies", func() bool {
			_, err := os.ReadFile(laptop.Path("ann", "diary"))
			return (err == nil) == (role == "admin")
		})
		ann.types("cat ann/diary; stat -c '%u:%g %W' ann/diary", 0, "secret\n3001:3001")
		bob.types("cat ann/diary", 1, "Permission denied")
		bob.types("touch family/bobs", 1, "Permission denied")
		ann.types("cd family; mkdir d; ln -s d l; touch f g; chown 3001:4001 g; ls -ln g", 0, "3001 4001")
		if got := harness.Shell(t, desktop.Path("family"), "stat --printf '%u:%g ' d l f g; rm -r *"); got !=
			"3000:3000 3000:3000 3000:3000 3000:4000 " {
			t.Errorf("owners on the desktop: %s", got)
		}
		ann.types("setfacl -m u:3000:x,d:u:3000:r,d:u:3001:w,d:g:4001:x ann; touch ann/new; getfacl -nE ann/new", 0,
			"user:3000:r--\nuser:3001:-w-\ngroup::---\ngroup:4001:--x")
		there.types("getfacl -nE ann/new", 0, "user:3000:-w-\nuser:3001:r--\ngroup::---\ngroup:4000:--x")
		bob.types("cat ann/new", 0, "")
		ann.types("setfacl -b ann; rm ann/new ann/diary; dfsctl trash list ann --json | tr -d ' '", 0, `"uid":3001`)
		bob.types("dfsctl trash list . | grep -c diary", 1, "0")
		ann.types("dfsctl trash restore ann/diary; dfsctl stat ann --json | tr -d ' '", 0, `"uid":3001`)
		ann.types("dfsctl pin add ann; dfsctl pin remove ann; dfsctl du ann; dfsctl layout set ann copies=2", 0, "")
		for _, verb := range []string{"pin add ann", "stat ann", "du ann", "layout set ann copies=1"} {
			bob.types("dfsctl "+verb, 4, "")
		}
	}
}

func TestUsersOwnSnapshotsAndLayouts(t *testing.T) {
	harness.Together(t)
	programs := programsForAll(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	ann := person{t: t, programs: programs, at: p, id: 3000}
	bob := person{t: t, programs: programs, at: p, id: 3001}
	harness.Shell(t, p.Mount, "install -d -o 3000 -g 3000 ann lent/ann; install -d -o 3001 bob")
	takeSnapshot(t, p, "ann", "roots")
	ctlOK(t, p, "snapshot", "schedule", p.Path("ann"), "monthly=2")

	ann.types("echo one > ann/f; dfsctl snapshot create ann mine", 0, "32 snapshots; a nearly full drive deletes them")
	ann.types("echo two > ann/f; dfsctl snapshot restore ann mine >/dev/null; cat ann/f", 0, "one")
	ann.types("dfsctl layout plan ann copies=3; dfsctl layout set ann unit=1M,trash=3d", 0, "")
	for _, refused := range []string{"snapshot create .", "snapshot create bob", "snapshot create ann roots --replace",
		"snapshot remove ann mine roots", "snapshot schedule ann off", "snapshot create ann backup-1",
		"snapshot create ann 2099-01-01T00-00-00Z", "layout set . copies=1", "layout set bob trash=off",
		"snapshot exclude ann", "snapshot include ann"} {
		ann.types("dfsctl "+refused, 4, "next: ")
	}
	bob.types("dfsctl snapshot remove ann mine", 4, "not yours")
	ann.types("ls -d ann/.snapshots/mine ann/.snapshots/roots; dfsctl snapshot schedule ann", 0, "monthly=2")
	if l, err := p.Admin.Layout(t.Context(), "/ann"); err != nil || !strings.Contains(l.Text, "unit=1M") {
		t.Errorf("the layout: %+v, %v", l, err)
	}

	ann.types("for i in $(seq 31); do dfsctl snapshot create lent/ann n$i; done", 0, "")
	ann.types("! dfsctl snapshot create ann more", 0, "you have 32 snapshots")
	ann.types("dfsctl snapshot create ann mine --replace", 0, "")
	bob.types("dfsctl snapshot create bob", 0, "")
	must(t, os.Chmod(p.Path("lent"), 0o700))
	ann.types("dfsctl layout set lent/ann copies=1", 4, "")
	ann.types("dfsctl snapshot list .; dfsctl snapshot remove lent/ann n31; dfsctl snapshot create ann more", 0, "n30")
	ctlOK(t, p, "snapshot", "remove", p.Path("ann"), "mine")
	until(t, "the audit has root's act", func() bool {
		return strings.Contains(ctlOK(t, p, "events", "--audit"), "delete mine")
	})
	if audit := ctlOK(t, p, "events", "--audit"); strings.Contains(audit, "n31") {
		t.Errorf("a user fills the audit:\n%s", audit)
	}
}

func TestUsersLearnNothingOfClosedDirectories(t *testing.T) {
	harness.Together(t)
	harness.NeedProgram(t, "curl", "curl")
	programs := programsForAll(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	ann := person{t: t, programs: programs, at: p, id: 3000}
	harness.Shell(t, p.Mount, `install -d -o 3000 ann; install -d -m 700 -o 3001 ann/bobs ann/bobs/gifts
		echo ring >ann/bobs/list; echo a >ann/f`)

	ann.types("dfsctl layout plan ann copies=1", 0, "files     1, ")
	ann.types("dfsctl layout plan ann copies=1", 0, "you may not list 1 of the directories")
	person{t: t, programs: programs, at: p}.types("dfsctl layout plan ann copies=1", 0, "files     2, ")
	ann.types("dfsctl snapshot create ann s; ! dfsctl layout set ann/.snapshots/s copies=1", 0, "outside of .snapshots")

	stat := func(path string) string { // dfsctl would clean the path
		return fmt.Sprintf(`curl -s --unix-socket %s -d '{"path":%q}' http://localhost/v1/stat`,
			admin.PublicSocket(p.Data), path)
	}
	ann.types(stat("/ann/../ann"), 0, `"uid"`)
	ann.types(stat("/ann/bobs/gifts/../.."), 0, "your own files")
	ann.types(stat("/ann/bobs/absent/../.."), 0, "your own files")
}

// Two machines have different accounts. The flags that join prints give each person the right files.
func TestLoginsAreCompared(t *testing.T) {
	harness.Together(t)
	harness.NeedProgram(t, "fusermount3", "fuse3")
	script, err := filepath.Abs("testdata/two-people.sh")
	must(t, err)
	for _, home := range []string{"root", "user", "renamed"} {
		t.Run(home, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
			defer cancel()
			cmd := exec.CommandContext(ctx, "unshare", "--mount", "--pid", "--mount-proc", "--kill-child",
				"bash", script, home)
			cmd.Dir = programsForAll(t)
			out, err := cmd.CombinedOutput()
			t.Logf("%s", out)
			if err != nil {
				t.Fatalf("%v\n%s", err, harness.Shell(t, cmd.Dir, "tail -n 30 */log"))
			}
		})
	}
}
