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

// installForAllUsers returns a directory with the programs that every user can reach, like the test's other
// directories.
func installForAllUsers(t *testing.T) string {
	harness.NeedFUSE(t)
	testenv.Need(t, testenv.Mounts, testenv.OtherUsers)
	dir := t.TempDir()
	harness.Shell(t, dir, `cp "$0"/dfs* . && chmod 755 . ..`, harness.Program(""))
	return dir
}

// shellUser runs shell commands in a peer's mount, under a user id.
type shellUser struct {
	t        *testing.T
	programs string
	peer     *harness.Peer
	id       uint32 // of user and group
	groups   []uint32
	caps     []uintptr
}

// run runs a shell script, and checks its exit code and that its output contains want.
func (u shellUser) run(script string, code int, want string) string {
	u.t.Helper()
	cmd := exec.Command("sh", "-ec", `cd "$0"; `+script, u.peer.Mount)
	cmd.Dir = "/"
	cmd.Env = []string{"HOME=/nonexistent", "PATH=" + u.programs + ":/usr/bin:/bin"}
	cmd.SysProcAttr = &syscall.SysProcAttr{
		AmbientCaps: u.caps,
		Credential:  &syscall.Credential{Uid: u.id, Gid: u.id, Groups: u.groups},
	}
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), want) {
		u.t.Errorf("user %d on %s: %s: %v, want exit code %d and %q:\n%s", u.id, u.peer.Name(), script, err, code, want,
			out)
	}
	return string(out)
}

// Ann is 3000 on the desktop and 3001 on the laptop, where Bob is 3000. Their family is 4000 there and 4001 here.
func TestUserMappingAppliesToOwnersACLsAndTasks(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "setfacl", "acl")
	programs := installForAllUsers(t)
	c := harness.Start(t, 1, harness.Options{})
	desktop, laptop := c.Peer(1), c.AddWithFlags("--cache", "100M", "--map-user", "3001=3000",
		"--map-group", "3001=3000", "--map-group", "4001=4000")
	annOnDesktop := shellUser{t: t, programs: programs, peer: desktop, id: 3000}
	ann := shellUser{t: t, programs: programs, peer: laptop, id: 3001, groups: []uint32{4001}}
	bob := shellUser{t: t, programs: programs, peer: laptop, id: 3000, groups: []uint32{4000}}
	harness.Shell(t, desktop.Mount, "install -d -m 700 -o 3000 -g 3000 ann; install -d -m 770 -g 4000 family")
	annOnDesktop.run("echo secret > ann/diary", 0, "")

	ann.run("dfsctl snapshot create ann s --json | tr -d ' '", 0, `"owner":3001`)
	bob.run("dfsctl snapshot create ann", 4, "not yours")
	bob.run("dfsctl snapshot list ann/diary", 3, "")
	annOnDesktop.run("dfsctl snapshot remove ann s", 0, "deleted")
	harness.Shell(t, laptop.Mount, "touch given; chown 3001:4001 given")
	annOnDesktop.run("stat -c %u:%g given", 0, "3000:4000")

	for _, pair := range [][2]shellUser{{annOnDesktop, ann}, {ann, annOnDesktop}} {
		submitter, other := pair[0], pair[1]
		submitter.caps = []uintptr{unix.CAP_DAC_OVERRIDE} // it reaches the sidecar like a user who runs the peer
		eventually(t, "the control plane", func() error {
			return exec.Command(harness.Program("dfsctl"), "kv", "set", "a", "b", "--data", submitter.peer.Data).Run()
		})
		eventually(t, "a task runs on the other peer", func() error {
			out := submitter.run("dfsctl run -- sh -c 'cat ann/diary; echo $(id -u):$(id -g)'", 0, "secret")
			if !t.Failed() && !strings.Contains(out, fmt.Sprint(other.id, ":", other.id)) {
				return errors.New(out)
			}
			return nil
		})
	}

	for _, role := range []string{"admin", "user"} { // with the second, the daemon checks all rights again
		ctlOK(t, desktop, "peer", "role", laptop.Name(), role)
		waitUntil(t, "the role applies", func() bool {
			_, err := os.ReadFile(laptop.Path("ann", "diary"))
			return (err == nil) == (role == "admin")
		})

		ann.run("cat ann/diary; stat -c '%u:%g %W' ann/diary", 0, "secret\n3001:3001")
		bob.run("cat ann/diary", 1, "Permission denied")
		bob.run("touch family/bobs", 1, "Permission denied")
		ann.run("cd family; mkdir d; ln -s d l; touch f g; chown 3001:4001 g; ls -ln g", 0, "3001 4001")
		if got := harness.Shell(t, desktop.Path("family"), "stat --printf '%u:%g ' d l f g; rm -r *"); got !=
			"3000:3000 3000:3000 3000:3000 3000:4000 " {
			t.Errorf("owners on the desktop: %s", got)
		}

		ann.run("setfacl -m u:3000:x,d:u:3000:r,d:u:3001:w,d:g:4001:x ann; touch ann/new; getfacl -nE ann/new", 0,
			"user:3000:r--\nuser:3001:-w-\ngroup::---\ngroup:4001:--x")
		annOnDesktop.run("getfacl -nE ann/new", 0, "user:3000:-w-\nuser:3001:r--\ngroup::---\ngroup:4000:--x")
		bob.run("cat ann/new", 0, "")

		ann.run("setfacl -b ann; rm ann/new ann/diary; dfsctl trash list ann --json | tr -d ' '", 0, `"uid":3001`)
		bob.run("dfsctl trash list . | grep -c diary", 1, "0")
		ann.run("dfsctl trash restore ann/diary; dfsctl stat ann --json | tr -d ' '", 0, `"uid":3001`)
		ann.run("dfsctl pin add ann; dfsctl pin remove ann; dfsctl du ann; dfsctl layout set ann copies=2", 0, "")
		for _, verb := range []string{"pin add ann", "stat ann", "du ann", "layout set ann copies=1"} {
			bob.run("dfsctl "+verb, 4, "")
		}
	}
}

func TestUsersManageOnlyTheirOwnSnapshotsAndLayouts(t *testing.T) {
	harness.Parallel(t)
	programs := installForAllUsers(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	ann := shellUser{t: t, programs: programs, peer: p, id: 3000}
	bob := shellUser{t: t, programs: programs, peer: p, id: 3001}
	harness.Shell(t, p.Mount, "install -d -o 3000 -g 3000 ann lent/ann; install -d -o 3001 bob")
	takeSnapshot(t, p, "ann", "roots")
	ctlOK(t, p, "snapshot", "schedule", p.Path("ann"), "monthly=2")

	ann.run("echo one > ann/f; dfsctl snapshot create ann mine", 0, "you can keep 32 snapshots")
	ann.run("echo two > ann/f; dfsctl snapshot restore ann mine >/dev/null; cat ann/f", 0, "one")
	ann.run("dfsctl layout plan ann copies=3; dfsctl layout set ann unit=1M,trash=3d", 0, "")
	for _, command := range []string{"snapshot create .", "snapshot create bob", "snapshot create ann roots --replace",
		"snapshot remove ann mine roots", "snapshot schedule ann off", "snapshot create ann backup-1",
		"snapshot create ann 2099-01-01T00-00-00Z", "layout set . copies=1", "layout set bob trash=off",
		"snapshot exclude ann", "snapshot include ann"} {
		ann.run("dfsctl "+command, 4, "next: ")
	}
	bob.run("dfsctl snapshot remove ann mine", 4, "not yours")
	ann.run("ls -d ann/.snapshots/mine ann/.snapshots/roots; dfsctl snapshot schedule ann", 0, "monthly=2")
	if layout, err := p.Admin.Layout(t.Context(), "/ann"); err != nil || !strings.Contains(layout.Text, "unit=1M") {
		t.Errorf("the layout: %+v, %v", layout, err)
	}

	ann.run("for i in $(seq 31); do dfsctl snapshot create lent/ann n$i; done", 0, "")
	ann.run("! dfsctl snapshot create ann more", 0, "you have 32 snapshots")
	ann.run("dfsctl snapshot create ann mine --replace", 0, "")
	bob.run("dfsctl snapshot create bob", 0, "")
	must(t, os.Chmod(p.Path("lent"), 0o700))
	ann.run("dfsctl layout set lent/ann copies=1", 4, "")
	ann.run("dfsctl snapshot list .; dfsctl snapshot remove lent/ann n31; dfsctl snapshot create ann more", 0, "n30")
	ctlOK(t, p, "snapshot", "remove", p.Path("ann"), "mine")

	waitUntil(t, "the audit has root's act", func() bool {
		return strings.Contains(ctlOK(t, p, "events", "--audit"), "delete mine")
	})
	if audit := ctlOK(t, p, "events", "--audit"); strings.Contains(audit, "n31") {
		t.Errorf("a user fills the audit:\n%s", audit)
	}
}

func TestUsersLearnNothingOfClosedDirectories(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "curl", "curl")
	programs := installForAllUsers(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	ann := shellUser{t: t, programs: programs, peer: p, id: 3000}
	harness.Shell(t, p.Mount, `install -d -o 3000 ann; install -d -m 700 -o 3001 ann/bobs ann/bobs/gifts
		echo ring >ann/bobs/list; echo a >ann/f`)

	ann.run("dfsctl layout plan ann copies=1", 0, "files     1, ")
	ann.run("dfsctl layout plan ann copies=1", 0, "you may not list 1 of the directories")
	shellUser{t: t, programs: programs, peer: p}.run("dfsctl layout plan ann copies=1", 0, "files     2, ")
	ann.run("dfsctl snapshot create ann s; ! dfsctl layout set ann/.snapshots/s copies=1", 0, "outside of .snapshots")

	statCommand := func(path string) string { // dfsctl would clean the path
		return fmt.Sprintf(`curl -s --unix-socket %s -d '{"path":%q}' http://localhost/v1/stat`,
			admin.PublicSocket(p.Data), path)
	}
	ann.run(statCommand("/ann/../ann"), 0, `"uid"`)
	ann.run(statCommand("/ann/bobs/gifts/../.."), 0, "your own files")
	ann.run(statCommand("/ann/bobs/absent/../.."), 0, "your own files")
}

// Two machines have different accounts. The flags that join prints give each person the right files.
func TestJoinSuggestsMappingForDifferentAccounts(t *testing.T) {
	harness.Parallel(t)
	runOnTwoMachines(t, "testdata/two-people.sh", "root", "user", "renamed")
}

// One UID means two people. The second gets the first one's files only by answering yes.
func TestJoinKeepsPeopleWithOneUIDApart(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "script", "bsdutils")
	runOnTwoMachines(t, "testdata/same-uid.sh", "script", "partial-map", "enter", "yes", "yes-and-no", "killed")
}

// runOnTwoMachines runs a script that sources two-machines.sh, once for each variant.
func runOnTwoMachines(t *testing.T, script string, variants ...string) {
	harness.NeedProgram(t, "fusermount3", "fuse3")
	script, err := filepath.Abs(script)
	must(t, err)
	for _, variant := range variants {
		t.Run(variant, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
			defer cancel()
			cmd := exec.CommandContext(ctx, "unshare", "--mount", "--pid", "--mount-proc", "--kill-child",
				"bash", script, variant)
			cmd.Dir = installForAllUsers(t)
			out, err := cmd.CombinedOutput()
			t.Logf("%s", out)
			if err != nil {
				t.Fatalf("%v\n%s", err, harness.Shell(t, cmd.Dir, "tail -n 30 */out */log"))
			}
		})
	}
}
