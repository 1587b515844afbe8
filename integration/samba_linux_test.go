package integration

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// isolatedSmbd returns a script that runs smbd without the mounts of other tests. The module glusterfs_fuse calls stat
// on every mount, so it would wait for their frozen mounts, and wake their resting ones.
func isolatedSmbd(t *testing.T) string {
	const template = `#!/usr/bin/env -S unshare --mount sh
		findmnt -rno TARGET | grep '^%[1]s/' | grep -v '^%[1]s/%[2]s' | xargs -r umount --lazy --no-canonicalize
		exec '%[3]s' "$@"`
	smbd, script := harness.NeedProgram(t, "smbd", "samba samba-vfs-modules"), filepath.Join(t.TempDir(), "smbd")
	test, _, _ := strings.Cut(t.Name(), "/")
	text := fmt.Sprintf(template, filepath.Clean(os.TempDir()), test, smbd)
	harness.Shell(t, "", `printf '%s\n' "$1" > "$0"; chmod +x "$0"`, script, text) // os.WriteFile would risk ETXTBSY
	return script
}

// startSamba serves shares to the user nobody, and returns a function that runs commands of smbclient in dir.
func startSamba(t *testing.T, dir, shares string) func(share, commands string) (string, error) {
	client := serveSamba(t, dir, shares)
	return func(share, commands string) (string, error) {
		out, err := client(share, "--command", commands).CombinedOutput()
		return string(out), err
	}
}

// serveSamba is startSamba for a caller that starts smbclient itself. As under inetd, each connection gets its own
// smbd, so that the kernel can choose the port. Notifications are off, because a new smbd refuses connections to shares
// until its notify daemon has registered.
func serveSamba(t *testing.T, dir, shares string) (client func(share string, args ...string) *exec.Cmd) {
	smbd := isolatedSmbd(t)
	smbclient := harness.NeedProgram(t, "smbclient", "smbclient")
	config := harness.ConfigureSamba(t, dir, "nobody", "change notify = no\n"+shares)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)

	var wg sync.WaitGroup
	wg.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			socket, err := conn.(*net.TCPConn).File()
			conn.Close()
			if err != nil {
				t.Error(err)
				continue
			}

			cmd := exec.Command(smbd, "--configfile", config, "--log-basename", dir, "--no-process-group")
			cmd.Stdin = socket
			cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
			err = cmd.Start()
			socket.Close()
			if err != nil {
				t.Error(err)
				continue
			}
			wg.Go(func() {
				<-t.Context().Done()
				syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // also its helpers
				cmd.Wait()
			})
		}
	})

	t.Cleanup(func() {
		listener.Close()
		wg.Wait()
		if log, _ := os.ReadFile(filepath.Join(dir, "log")); t.Failed() {
			t.Logf("smbd: %s", log)
		}
	})

	return func(share string, args ...string) *exec.Cmd {
		cmd := exec.Command(smbclient, "//127.0.0.1/"+share, "--configfile", config, "--user", "nobody%secret",
			"--port", fmt.Sprint(listener.Addr().(*net.TCPAddr).Port))
		cmd.Dir = dir
		cmd.Args = append(cmd.Args, args...)
		return cmd
	}
}

func TestSambaServesFilesAndSnapshots(t *testing.T) {
	harness.Parallel(t)
	testenv.Need(t, testenv.OtherUsers)
	c := harness.Start(t, 2, harness.Options{})
	dir := t.TempDir()
	p, other := c.Peer(1), c.Peer(2)
	must(t, os.Chmod(filepath.Dir(dir), 0o755)) // also above the mounts
	const oddName = `Ann's $(x) "photos" #1; a=b [é]`

	ctl := func(args ...string) string {
		t.Helper()
		out, code := p.Ctl(args...)
		if code != 0 {
			t.Fatalf("%v: %s", args, out)
		}
		return out
	}

	must(t, os.Mkdir(p.Path(oddName), 0o755))
	must(t, os.Chown(p.Path(oddName), 65534, 65534))
	must(t, os.Symlink(filepath.Join(dir, "smb.conf"), p.Path(oddName, "out")))
	shareConfig := func(dir string, flags ...string) string {
		return ctl(append([]string{"serve", "samba", dir, "--print"}, flags...)...)
	}
	smb := startSamba(t, dir, shareConfig(p.Path(oddName), "--user", "nobody", "--name", "photos")+
		shareConfig(p.Path(oddName), "--user", "nobody", "--name", "mapped", "--map-names")+
		shareConfig(p.Mount, "--user", "nobody", "--name", "all", "--read-only")+
		shareConfig(p.Path(oddName), "--user", "root", "--name", "closed"))

	mustSucceed := func(share, commands string) string {
		t.Helper()
		out, err := smb(share, commands)
		if err != nil || strings.Contains(out, "NT_STATUS") {
			t.Fatalf("%s: %v\n%s", commands, err, out)
		}
		return out
	}
	wantFailure := func(share, commands, status string) {
		t.Helper()
		if out, _ := smb(share, commands); !strings.Contains(out, "NT_STATUS_"+status) {
			t.Errorf("%s on %s: %s", commands, share, out)
		}
	}
	wantFile := func(file, want string) {
		t.Helper()
		if got, err := os.ReadFile(file); string(got) != want {
			t.Errorf("%s has %.20q (%v), want %.20q", file, got, err, want)
		}
	}

	firstContent := string(seededBytes(1, 3<<20))
	must(t, os.WriteFile(filepath.Join(dir, "first"), []byte(firstContent), 0o644))
	must(t, os.WriteFile(filepath.Join(dir, "note"), []byte("a stream"), 0o644))
	mustSucceed("photos", `mkdir sub; put first new; put note new:note; rename new sub\letter; put note gone`)
	wantFile(other.Path(oddName, "sub", "letter"), firstContent)
	mustSucceed("photos", `get sub\letter:note stream`)
	wantFile(filepath.Join(dir, "stream"), "a stream")

	if info, err := os.Stat(p.Path(oddName, "gone")); err != nil || info.Mode() != 0o644 {
		t.Errorf("a new file: %v, %v", info, err)
	}
	mustSucceed("photos", `mkdir mac; put note mac\._x; del mac\*; rmdir mac`)
	mustSucceed("mapped", "put note 10\uf02215") // as a Mac sends a colon
	wantFile(other.Path(oddName, "10:15"), "a stream")
	mustSucceed("mapped", "put note a\uf022b; get A\uf022B -")
	if out := mustSucceed("mapped", "ls"); !strings.Contains(out, "10\uf02215") {
		t.Errorf("a name with a colon:\n%s", out)
	}

	previousVersions := func(want int) (versions []string) {
		t.Helper()
		for line := range strings.Lines(mustSucceed("photos", `allinfo sub\letter`)) {
			if strings.HasPrefix(line, "@GMT-") {
				versions = append(versions, strings.TrimSpace(line))
			}
		}
		if len(versions) != want {
			t.Fatalf("Previous Versions: %q, want %d", versions, want)
		}
		return versions
	}

	ctl("snapshot", "create", p.Mount) // counts until a nearer directory has snapshots
	harness.NeedProgram(t, "restic", "restic")
	backUp(t, []string{backupPassword}, p.Path(oddName), "--to", t.TempDir()) // its snapshot stays as during the run
	mustSucceed("photos", "get "+previousVersions(1)[0]+`\sub\letter above`)
	wantFile(filepath.Join(dir, "above"), firstContent)

	ctl("snapshot", "create", p.Path(oddName))
	must(t, os.WriteFile(other.Path(oddName, "sub", "letter"), []byte("second"), 0o644))
	mustSucceed("photos", "del gone")
	// A default name could be that of the same second.
	ctl("snapshot", "create", p.Path(oddName), "2001-02-03T04-05-06Z")
	ctl("snapshot", "create", p.Path(oddName), "named")
	must(t, os.WriteFile(other.Path(oddName, "sub", "letter"), []byte("third"), 0o644))
	versions := previousVersions(2)
	mustSucceed("photos", fmt.Sprintf(`get %s\sub\letter 1; get %s\sub\letter 2; get sub\letter 3; get %[1]s\gone 4`,
		versions[0], versions[1]))
	for i, want := range []string{firstContent, "second", "third", "a stream"} {
		wantFile(filepath.Join(dir, fmt.Sprint(i+1)), want)
	}

	wantFailure("photos", "put note "+versions[0]+`\sub\letter`, "")
	wantFailure("photos", "get out leaked", "")
	wantFailure("closed", "ls", "ACCESS_DENIED")
	wantFailure("all", "put note note", "ACCESS_DENIED")
	mustSucceed("all", "ls")

	mustSucceed("photos", "mkdir limited")
	if out := ctl("quota", "set", p.Path(oddName, "limited"), "bytes=1G"); !strings.Contains(out, "by copying it") {
		t.Errorf("quota set does not say how to move folders: %s", out)
	}
	wantFailure("photos", `rename sub limited\sub`, "NOT_SAME_DEVICE")

	p.Terminate()
	wantFailure("all", "ls", "")
	wantFailure("photos", "ls", "")
	p.Restart()
	mustSucceed("photos", `get sub\letter again`)
	wantFile(filepath.Join(dir, "again"), "third")
}
