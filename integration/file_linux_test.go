package integration

import (
	"bytes"
	"crypto/rand"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"dfs/integration/harness"
	"dfs/net/cluster"
	"dfs/sched/client"
)

// ctlClient runs dfsctl on one peer.
type ctlClient struct {
	*harness.Peer
	t *testing.T
}

// want runs a command, and checks its exit code and a part of its output.
func (ctl ctlClient) want(code int, text string, args ...string) {
	ctl.t.Helper()
	if out, got := ctl.Ctl(args...); got != code || !strings.Contains(out, text) {
		ctl.t.Fatalf("%q on %s: exit code %d and %q, want %d and %q", args, ctl.Name(), got, out, code, text)
	}
}

// makeLocalFile makes a local file with random bytes.
func (ctl ctlClient) makeLocalFile(size int, mode fs.FileMode) (name string, data []byte) {
	name = filepath.Join(ctl.t.TempDir(), "source")
	data = make([]byte, size)
	rand.Read(data)
	must(ctl.t, os.WriteFile(name, data, 0o600))
	must(ctl.t, os.Chmod(name, mode))
	return name, data
}

// wantFile fetches a file, and checks its bytes and its mode.
func (ctl ctlClient) wantFile(path string, data []byte, mode fs.FileMode) {
	ctl.t.Helper()
	local := filepath.Join(ctl.t.TempDir(), "copy")
	ctl.want(0, "wrote", "file", "get", path, local)
	got, err := os.ReadFile(local)
	must(ctl.t, err)
	info, err := os.Stat(local)
	must(ctl.t, err)
	if !bytes.Equal(got, data) || info.Mode() != mode {
		ctl.t.Fatalf("%s has other bytes or rights: %d, %v, want %d, %v", path, len(got), info.Mode(), len(data), mode)
	}
}

func (ctl ctlClient) listNames(dir string) (names []string) {
	var doc struct{ Entries []struct{ Name string } }
	ctl.CtlJSON(&doc, "file", "list", dir)
	for _, e := range doc.Entries {
		names = append(names, e.Name)
	}
	return names
}

func (ctl ctlClient) awaitNames(dir string, want ...string) {
	ctl.t.Helper()
	waitUntil(ctl.t, dir+" has only "+strings.Join(want, ", "), func() bool {
		return slices.Equal(ctl.listNames(dir), want)
	})
}

func (ctl ctlClient) dialPlane() *client.Client {
	waitUntil(ctl.t, "the control plane listens", func() bool { return ctl.Status().Self.Plane != "" })
	token, err := client.Token(ctl.Data)
	must(ctl.t, err)
	plane, err := client.Dial(ctl.t.Context(), ctl.Status().Self.Plane, token)
	must(ctl.t, err)
	ctl.t.Cleanup(func() { plane.Close() })
	return plane
}

func (ctl ctlClient) command(args ...string) *exec.Cmd {
	return exec.CommandContext(ctl.t.Context(), harness.Program("dfsctl"), append(args, "--data", ctl.Data)...)
}

// startPartialPut starts a put that has stored some megabytes, and waits for more.
func (ctl ctlClient) startPartialPut(args ...string) (*exec.Cmd, io.Closer) {
	cmd := ctl.command(append([]string{"file", "put", "-"}, args...)...)
	in, err := cmd.StdinPipe()
	must(ctl.t, err)
	must(ctl.t, cmd.Start())
	_, err = io.CopyN(in, rand.Reader, 10<<20)
	must(ctl.t, err)
	return cmd, in
}

func (ctl ctlClient) wantExit(cmd *exec.Cmd, code int) {
	ctl.t.Helper()
	err := cmd.Wait()
	if cmd.ProcessState.ExitCode() != code {
		ctl.t.Fatalf("%q: %v, want exit code %d", cmd.Args, err, code)
	}
}

// TestFileCommandsWorkWithAndWithoutMount expects the same of a peer with a mount and of one without.
func TestFileCommandsWorkWithAndWithoutMount(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{})
	mounted := c.Peer(1)
	bare := c.AddWithFlags("--no-mount")
	c.WaitHealthy()

	for name, p := range map[string]*harness.Peer{"mounted": mounted, "bare": bare} {
		for what, test := range map[string]func(ctl ctlClient, dir, onMount string){
			"sizes":      checkPutSizes,
			"paths":      checkPutPaths,
			"rights":     checkPutKeepsRights,
			"halves":     checkPutIsAtomic,
			"neighbours": checkPutBesideMount,
			"removals":   checkRemoveUsesTrash,
		} {
			dir := name + "-" + what
			t.Run(dir, func(t *testing.T) { test(ctlClient{p, t}, "/"+dir, mounted.Path(dir)) })
		}
	}

	t.Run("PUT_FILE", func(t *testing.T) {
		for dir, p := range map[string]*harness.Peer{"plane-mounted": mounted, "plane-bare": bare} {
			ctl := ctlClient{p, t}
			plane := ctl.dialPlane()
			checkReplaceKeepsRights(ctl, mounted.Path(dir), func(name string, data []byte) {
				must(t, plane.PutFile(t.Context(), dir+"/"+name, data))
				got, err := plane.GetFile(t.Context(), dir+"/"+name)
				if err != nil || !bytes.Equal(got, data) {
					t.Errorf("%s/%s has other bytes: %v", dir, name, err)
				}
			})
		}
	})

	t.Run("roles", func(t *testing.T) {
		ctlClient{mounted, t}.want(0, "", "peer", "role", bare.Name(), "user")
		ctl := ctlClient{bare, t}
		ctl.want(0, "", "stat", "/") // makes it catch up
		local, _ := ctl.makeLocalFile(1, 0o644)
		ctl.want(4, "only an admin", "file", "list", "/")
		ctl.want(4, "only an admin", "file", "get", "/bare-paths/source", "-")
		ctl.want(4, "only an admin", "file", "put", local, "/new")
		ctl.want(4, "only an admin", "file", "remove", "--force", "/bare-paths/source")
	})
}

func checkRemoveUsesTrash(ctl ctlClient, dir, onMount string) {
	local, data := ctl.makeLocalFile(700, 0o644)
	file := dir + "/sub/a"
	ctl.want(0, "", "file", "put", local, file)
	ctl.want(2, "begins with /", "file", "remove", file[1:])
	ctl.want(4, "top directory", "file", "remove", "/")
	ctl.want(3, dir+"/b", "file", "remove", dir+"/b")
	ctl.want(7, "remove those files first", "file", "remove", dir+"/sub")
	ctl.want(0, "removed "+file, "file", "remove", file)
	ctl.awaitNames(dir + "/sub")
	ctl.want(0, "restored", "trash", "restore", file)

	must(ctl.t, os.Symlink("sub", onMount+"/link"))
	ctl.want(0, "", "trash", "keep", onMount+"/sub", "off")
	ctl.want(4, "the trash is off", "file", "remove", file)
	ctl.want(4, "the trash is off", "file", "remove", dir+"/link/a")
	ctl.want(0, "", "file", "remove", dir+"/link")
	ctl.wantFile(file, data, 0o644)
	ctl.want(0, "", "file", "remove", "--force", file)
	ctl.want(0, "", "file", "remove", dir+"/sub")
	ctl.awaitNames(dir)
}

func checkPutSizes(ctl ctlClient, dir, _ string) {
	for size, mode := range map[int]fs.FileMode{0: 0o600, 200: 0o444, 5000: 0o777, 41<<20 + 7: 0o640} {
		local, data := ctl.makeLocalFile(size, mode)
		path := dir + "/a/b/" + strconv.Itoa(size)
		ctl.want(0, "stored "+path, "file", "put", local, path)
		ctl.wantFile(path, data, mode)
		ctl.want(7, "--force", "file", "put", local, path)
	}

	ctl.want(0, "", "quota", "set", dir, "bytes=50M")
	local, _ := ctl.makeLocalFile(20<<20, 0o644)
	ctl.want(4, "quota", "file", "put", local, dir+"/too-much")
	ctl.awaitNames(dir, "a")
}

func checkPutPaths(ctl ctlClient, dir, onMount string) {
	local, data := ctl.makeLocalFile(700, 0o644)
	ctl.want(0, dir+"/source", "file", "put", local, dir[1:]+"/")
	ctl.want(7, dir+"/source", "file", "put", local, dir)
	ctl.want(0, "", "file", "put", local, dir+"/caf\xe9 ?%\n")
	ctl.wantFile(onMount+"/caf\xe9 ?%\n", data, 0o644)
	ctl.want(0, string(data), "file", "get", dir+"/source", "-")
	ctl.want(0, "700 B", "file", "list", dir+"/source")
	ctl.want(7, "--force", "file", "get", dir+"/source", filepath.Dir(local))
	ctl.want(0, local, "file", "get", dir+"/source", filepath.Dir(local), "--force")

	ctl.want(3, "does not exist", "file", "get", dir+"/none", "-")
	ctl.want(3, "does not exist", "file", "list", dir+"/none")
	ctl.want(3, "does not exist", "file", "put", local+".none", dir)
	ctl.want(2, "is a directory", "file", "get", dir, "-")
	ctl.want(2, "is a directory", "file", "put", filepath.Dir(local), dir)
	ctl.want(2, "not a directory", "file", "put", local, dir+"/source/below")
	ctl.want(1, "input/output error", "file", "put", "/proc/self/mem", dir)
	ctl.want(3, "does not exist", "file", "list", dir+"/mem")
	ctl.want(2, "in no mount", "file", "put", local, "./letter")
	ctl.want(2, "in no mount", "file", "put", local, "../run/3/mnt/letter")
	ctl.want(2, "too long", "file", "put", local, dir+"/"+strings.Repeat("n", 2000))

	must(ctl.t, os.Symlink(".."+dir+"/source", onMount+"/link"))
	must(ctl.t, os.Symlink(filepath.Dir(local), onMount+"/out"))
	must(ctl.t, syscall.Mkfifo(onMount+"/pipe", 0o644))
	ctl.wantFile(dir+"/link", data, 0o644)
	ctl.want(4, "not a regular file", "file", "put", "--force", local, dir+"/link")
	ctl.want(4, "not a regular file", "file", "get", dir+"/pipe", "-")
	ctl.want(1, "", "file", "put", local, dir+"/out/new")
	harness.Shell(ctl.t, filepath.Dir(local), "test ! -e new")
	ctl.want(1, "", "file", "get", dir+"/out/source", "-")
}

func checkPutKeepsRights(ctl ctlClient, dir, onMount string) {
	checkReplaceKeepsRights(ctl, onMount, func(name string, data []byte) {
		local, _ := ctl.makeLocalFile(0, 0o777)
		must(ctl.t, os.WriteFile(local, data, 0))
		ctl.want(0, "", "file", "put", "--force", local, dir+"/"+name)
	})

	harness.Shell(ctl.t, onMount, "mkdir closed && setfacl -d -m o::-,g::-,u:1234:r closed")
	local, data := ctl.makeLocalFile(10, 0o664)
	ctl.want(0, "", "file", "put", local, dir+"/closed/new")
	harness.Shell(ctl.t, onMount, `cp "$0" closed/copied`, local)
	ctl.wantFile(dir+"/closed/copied", data, 0o660) // the mask includes an inherited entry
	ctl.wantFile(dir+"/closed/new", data, 0o660)
}

func checkReplaceKeepsRights(ctl ctlClient, onMount string, replace func(name string, data []byte)) {
	harness.NeedProgram(ctl.t, "setfacl", "acl")
	must(ctl.t, os.Mkdir(onMount, 0o755))
	harness.Shell(ctl.t, onMount, `touch plain listed && chmod 640 plain && chmod 700 listed &&
		setfacl -m u:77:r listed && setfacl -d -m u:88:rw .`)
	if os.Geteuid() == 0 {
		must(ctl.t, os.Chown(onMount+"/listed", 1234, 5678))
	}

	const rights = "ls -A && getfacl -n plain listed"
	before := harness.Shell(ctl.t, onMount, rights)
	replace("plain", []byte("one"))
	replace("listed", []byte("two"))

	if after := harness.Shell(ctl.t, onMount, rights); after != before {
		ctl.t.Errorf("rights before:\n%s\nafter:\n%s", before, after)
	}
	if got := harness.Shell(ctl.t, onMount, "cat plain listed"); got != "onetwo" {
		ctl.t.Errorf("the files have %q", got)
	}
}

func checkPutIsAtomic(ctl ctlClient, dir, _ string) {
	local, data := ctl.makeLocalFile(3000, 0o644)
	slow, in := ctl.startPartialPut(dir + "/f")
	ctl.want(0, "", "file", "put", local, dir+"/f")
	in.Close()
	ctl.wantExit(slow, 7)

	for _, signal := range []os.Signal{os.Interrupt, os.Kill} {
		cmd, _ := ctl.startPartialPut("--force", dir+"/f")
		must(ctl.t, cmd.Process.Signal(signal))
		ctl.wantExit(cmd, -1) // it dies of the signal
		ctl.awaitNames(dir, "f")
		ctl.wantFile(dir+"/f", data, 0o644)
	}
}

// checkPutBesideMount works in a directory whose delegation a busy mount wants.
func checkPutBesideMount(ctl ctlClient, dir, onMount string) {
	local, data := ctl.makeLocalFile(3000, 0o600)
	must(ctl.t, os.Mkdir(onMount, 0o755))
	must(ctl.t, os.WriteFile(onMount+"/fresh", data, 0o600))
	ctl.wantFile(dir+"/fresh", data, 0o600)

	slow, in := ctl.startPartialPut(dir + "/slow")
	var puts sync.WaitGroup
	defer puts.Wait()
	for range 4 {
		puts.Go(func() {
			if out, code := ctl.Ctl("file", "put", "--force", local, dir+"/sub/same"); code != 0 {
				ctl.t.Error(out)
			}
		})
	}
	for i := range 100 {
		must(ctl.t, os.WriteFile(filepath.Join(onMount, strconv.Itoa(i)), data, 0o600))
	}

	puts.Wait()
	in.Close()
	ctl.wantExit(slow, 0)
	ctl.wantFile(onMount+"/sub/same", data, 0o600)
	if names := ctl.listNames(dir); len(names) != 103 {
		ctl.t.Errorf("the directory has %q", names)
	}
}

// TestMountlessDriveSurvivesCrashesAndPeerLoss takes a drive without mounts through crashes and the loss of peers.
func TestMountlessDriveSurvivesCrashesAndPeerLoss(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{Args: []string{"--no-mount", "--cut-off-after", "6s"}})
	c.WaitHealthy()
	one, two := ctlClient{c.Peer(1), t}, ctlClient{c.Peer(2), t}

	large, _ := one.makeLocalFile(20<<20, 0o644)
	one.want(0, "", "file", "put", large, "demo/large")
	get := two.command("file", "get", "demo/large", "-")
	out, err := get.StdoutPipe()
	must(t, err)
	must(t, get.Start())
	_, err = io.CopyN(io.Discard, out, 1)
	must(t, err)

	local, data := one.makeLocalFile(5000, 0o644)
	one.want(0, "", "file", "put", "--force", local, "demo/large")
	two.wantFile("demo/large", data, 0o644)
	_, err = io.Copy(io.Discard, out)
	must(t, err)
	two.wantExit(get, 7)

	put, _ := one.startPartialPut("demo/half")
	one.want(0, "unit=512", "layout", "set", "demo", "unit=512,policy=least-stored")
	one.want(0, "", "file", "put", local, "demo/x")
	if !slices.ContainsFunc(two.listNames("demo"), cluster.IsStaged) {
		t.Fatal("the draft of a running put is missing")
	}

	c.KillAll()
	one.wantExit(put, 1)
	c.RestartAll()
	c.WaitHealthy()
	two.awaitNames("demo", "large", "x")

	two.want(0, "unit=512", "layout", "get", "demo/x")
	two.want(0, "10 extents", "where", "demo/x")
	two.want(0, "durable", "wait", "durable", "demo/x")
	two.want(3, "lies in no drive", "layout", "set", ".", "copies=1")
	two.want(3, "lies in no drive", "wait", "durable", ".")
	two.want(3, "lies in no drive", "trash", "empty", ".", "--yes")

	put, _ = one.startPartialPut("stopped")
	if code, _ := one.Terminate(); code != 0 {
		t.Errorf("a peer that was stopped during a put has the exit code %d", code)
	}
	one.wantExit(put, 1)
	two.wantFile("demo/x", data, 0o644)

	put, in := two.startPartialPut("cut")
	c.Peer(3).Kill()
	in.Close()
	two.wantExit(put, 1)
	two.want(1, "dfsctl status", "file", "put", local, "alone")
}

func TestPeerRestsAfterFileCommands(t *testing.T) {
	harness.Parallel(t)
	c := startResting(t, 3, harness.Options{})
	ctl := ctlClient{c.AddWithFlags("--no-mount", "--no-store"), t}
	rests := func() bool { return leaderViewOf(t, c, ctl.Peer).Batched }
	local, data := ctl.makeLocalFile(5000, 0o600)
	waitUntil(t, "it rests", rests)
	must(t, os.WriteFile(c.Peer(1).Path("new"), data, 0o600))
	ctl.wantFile("new", data, 0o600)
	ctl.want(0, "", "file", "put", local, "put")
	mustRead(t, c.Peer(1).Path("put"), data)
	waitUntil(t, "it rests again", rests)
}

func TestPutsSyncFileAndDirectory(t *testing.T) {
	harness.Parallel(t)
	ctl := ctlClient{harness.Start(t, 1, harness.Options{}).Peer(1), t}
	local, data := ctl.makeLocalFile(5000, 0o644)
	must(t, ctl.dialPlane().PutFile(t.Context(), "new/one", data))
	ctl.want(0, "", "file", "put", local, "new/two")
	for _, request := range []string{"fsync", "fsyncdir"} {
		waitUntil(t, "the mount has counted each "+request, func() bool {
			return ctl.Metric(`dfs_mount_request_seconds_count{request="`+request+`"}`) >= 2
		})
	}
}
