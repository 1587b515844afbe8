package integration

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

func startServerAndLaptop(t *testing.T) (server, laptop *harness.Peer) {
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{Args: longCutOffArgs})
	return c.Peer(1), c.AddWithFlags("--no-store")
}

// startLevelDB returns a program in dir. Its function fill makes synced puts, and count returns the number of keys.
func startLevelDB(t *testing.T, dir string) *harness.Python {
	py := harness.NewPython(t, "sh", "-c", `exec /usr/bin/python3 "$@"`)
	if _, err := py.Run("import plyvel"); err != nil {
		t.Skip("needs the Debian package python3-plyvel")
	}
	py.Must(t, fmt.Sprintf(`path = %q
connect = lambda: plyvel.DB(path, create_if_missing=True, paranoid_checks=True, write_buffer_size=65536)
fill = lambda name, n: [db.put(name + bytes([i]), os.urandom(9000), sync=True) for i in range(n)]
count = lambda: len(list(db.iterator(verify_checksums=True)))`, dir))
	return py
}

func TestLostLockCannotCorruptLevelDB(t *testing.T) {
	server, laptop := startServerAndLaptop(t)
	formerHolder, newHolder := startLevelDB(t, laptop.Path("db")), startLevelDB(t, server.Path("db"))
	formerHolder.Must(t, `db = connect(); fill(b"a", 5)`)

	laptop.Freeze()
	newHolder.Must(t, `f = open(path + "/LOCK", "r+"); fcntl.lockf(f, fcntl.LOCK_EX); f.close()
db = connect(); fill(b"b", 20); db.close()`)
	laptop.Thaw()

	for range 20 {
		if _, err := formerHolder.Run(`fill(b"c", 1)`); err == nil {
			t.Fatal("a put without the lock has succeeded")
		}
	}

	awaitEventKind(t, laptop, "locks lost")
	processLabel := "(process " + formerHolder.Must(t, "os.getpid()") + ")"
	if out, _ := laptop.Ctl("events"); !strings.Contains(out, processLabel) {
		t.Errorf("no event names %s:\n%s", processLabel, out)
	}

	laptop.Reload()
	formerHolder.Want(t, `os.unlink(path + "/CURRENT")`, "EIO")
	formerHolder.Want(t, `db.compact_range(); db.close(); db = connect(); count()`, "25")
	formerHolder.Must(t, `fill(b"d", 1); db.close()`)
	newHolder.Want(t, `db = connect(); count()`, "26")
}

// The link fails while a call waits for the queued commit of a record. The lock's next holder does not see that record,
// so the call must not confirm it when the link is back.
func TestPendingCallFailsAfterLosingItsLock(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{Net: true, Args: longCutOffArgs})
	server := c.Peer(1)
	laptop := c.AddWithFlags("--no-store")

	cases := []struct{ dir, locked, call, rivalScript string }{
		{"closed", "lock", "close", "cp log ../seen"},        // first, because an fsync bypasses an empty queue
		{"old", "lock", "fsync", "cp log ../seen && rm log"}, // as LevelDB does
		{"old-closed", "lock", "close", "cp log ../seen"},
		{"read", "lock", "fsync", "cp log ../seen"},
		{"itself", "log", "fsync", "cp log ../seen"},
		{"undisturbed", "lock", "fsync", ""},
	}

	harness.Shell(t, server.Mount, "mkdir old old-closed")
	jobs := map[string]*harness.Python{}
	for _, tc := range cases {
		jobs[tc.dir] = startLockingJob(t, laptop.Mount)
		jobs[tc.dir].Must(t, "from concurrent.futures import ThreadPoolExecutor")
	}

	for _, tc := range cases {
		jobs[tc.dir].Must(t, fmt.Sprintf(`os.makedirs(%[1]q, exist_ok=True); os.chdir(%[1]q); lock(%[2]q)
for i in range(40): open(str(i), "w").close() # an old directory becomes delegated
f = os.open("log", os.O_RDWR|os.O_CREAT); put(f)`, tc.dir, tc.locked))
	}
	for _, job := range jobs {
		job.Must(t, `os.pwrite(f, b"record", 4)`)
	}

	c.Cut(1, 2)
	for _, tc := range cases {
		jobs[tc.dir].Must(t, fmt.Sprintf("call = ThreadPoolExecutor().submit(os.%s, f)", tc.call))
	}

	wantErrnos := map[string]string{}
	for _, tc := range cases {
		if tc.rivalScript == "" {
			wantErrnos[tc.dir] = "0"
			continue
		}
		harness.Shell(t, server.Path(tc.dir), `flock "$0" sh -c "$1"`, tc.locked, tc.rivalScript)
		seen, err := os.ReadFile(server.Path("seen"))
		must(t, err)
		if string(seen) != "minerecord" { // on a slow machine, a background flush can come before the cut
			wantErrnos[tc.dir] = "5" // EIO
		}
	}

	c.Heal()
	t.Logf("%d of %d cases are judged", len(wantErrnos), len(cases))
	for dir, want := range wantErrnos {
		if got := jobs[dir].Must(t, `getattr(call.exception(), "errno", 0)`); got != want {
			t.Errorf("%s: the call ends with errno %s, want %s", dir, got, want)
		}
	}
}

// lockThroughSamba makes an smbd lock a file in the root of p. finish runs commands in the same connection.
func lockThroughSamba(t *testing.T, p *harness.Peer, name string) (finish func(commands string) string) {
	dir := t.TempDir()
	must(t, os.Chmod(filepath.Dir(dir), 0o755)) // also above the mounts
	must(t, os.WriteFile(filepath.Join(dir, "note"), []byte("smb"), 0o644))
	share, _ := p.Ctl("serve", "samba", p.Mount, "--print", "--user", "nobody", "--name", "all")
	// smbclient can lock only with the first version of the protocol.
	client := serveSamba(t, dir, "server min protocol = NT1\nclient min protocol = NT1\n"+share)("all", "-m", "NT1")

	cmd := exec.CommandContext(t.Context(), "stdbuf", append([]string{"-oL"}, client.Args...)...)
	stdin, err := cmd.StdinPipe()
	must(t, err)
	pipe, err := cmd.StdoutPipe()
	must(t, err)
	cmd.Dir = dir
	cmd.Stderr = cmd.Stdout
	must(t, cmd.Start())

	out := bufio.NewReader(pipe)
	sendCommand := func(command, marker string) string {
		for fmt.Fprintln(stdin, command); ; {
			line, err := out.ReadString('\n')
			if _, answer, found := strings.Cut(line, marker); found {
				return strings.TrimSpace(answer)
			} else if err != nil || strings.Contains(line, "NT_STATUS") {
				t.Fatalf("%s: %s, %v", command, line, err)
			}
		}
	}

	sendCommand("posix", "capabilities")
	fmt.Fprintln(stdin, "lock", sendCommand("open "+name, "fnum"), "w 0 1")
	waitUntil(t, "smbd has the lock", func() bool {
		locks, err := p.Admin.Locks(t.Context(), "/"+name)
		return err == nil && len(locks.Files) == 1
	})

	return func(commands string) string {
		fmt.Fprintln(stdin, commands)
		stdin.Close()
		text, _ := io.ReadAll(out)
		cmd.Wait()
		return string(text)
	}
}

// Each program has lost a lock in the top folder, and keeps its descriptor.
func TestProgramsStayUsableWithALostLock(t *testing.T) {
	testenv.Need(t, testenv.OtherUsers)
	server, laptop := startServerAndLaptop(t)
	harness.Shell(t, server.Mount, `umask 0; chmod 777 .; mkdir sub
for f in doc sheet job sub/smb sub/dav sub/theirs; do printf old > $f; done`)

	finishSamba := lockThroughSamba(t, laptop, "sheet")
	dav := startWebDAV(t, laptop.Mount, t.TempDir())
	editor, script := startPython(t, laptop.Mount), startPython(t, laptop.Mount)
	editor.Must(t, `import tempfile; doc = rw("doc"); fcntl.lockf(doc, fcntl.LOCK_EX)
def save(name): f, draft = tempfile.mkstemp(dir="."); os.write(f, b"mine"); os.close(f); os.rename(draft, name)`)
	script.Must(t, `import subprocess; job = rw("job")
run = lambda line, *fds: subprocess.call(line, shell=True, pass_fds=fds) == 0`)
	script.Want(t, `run("flock %d" % job, job)`, "True")
	_, header, _ := dav.send("GET", "sub/dav", nil)
	dav.wantStatus(204, "PUT", "sub/dav", []byte("locked"), "If-Match: "+header.Get("ETag"))

	laptop.Freeze()
	startPython(t, server.Mount).Must(t, `fcntl.lockf(rw("doc"), fcntl.LOCK_EX)
for name in "doc", "sub/theirs": f = rw(name); os.write(f, b"new"); os.close(f)`)
	laptop.Thaw()

	editor.Want(t, `save("doc")`, "EIO")
	editor.Must(t, `save("copy"); save("copy")`)
	script.Want(t, `run("echo bad > doc", job), run("echo bad > doc")`, "(False, False)")
	script.Want(t, `run("flock job sh -c 'printf free > child'")`, "True")

	out := finishSamba("put note doc\nput note sub/theirs\nput note fresh\nput note sub/smb\nmkdir sub/new\nls")
	if strings.Count(out, "NT_STATUS") != 2 {
		t.Errorf("two commands must fail:\n%s", out)
	}

	dav.wantStatus(204, "PUT", "sub/dav", []byte("dav"))
	dav.wantStatus(204, "PUT", "sheet", []byte("dav"))
	for name, want := range map[string]string{
		"doc":        "new",
		"sub/theirs": "new",
		"copy":       "mine",
		"child":      "free",
		"fresh":      "smb",
		"sub/smb":    "smb",
		"sub/dav":    "dav",
		"sheet":      "dav",
	} {
		mustRead(t, server.Path(name), []byte(want))
	}
	editor.Must(t, `os.close(doc); save("doc")`)
}
