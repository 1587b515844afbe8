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

// fileUser runs dfsctl on one peer.
type fileUser struct {
	*harness.Peer
	t *testing.T
}

// want runs a command, and checks its exit code and a part of its output.
func (u fileUser) want(code int, text string, args ...string) {
	u.t.Helper()
	if out, got := u.Ctl(args...); got != code || !strings.Contains(out, text) {
		u.t.Fatalf("%q on %s: exit code %d and %q, want %d and %q", args, u.Name(), got, out, code, text)
	}
}

// source makes a local file with random bytes.
func (u fileUser) source(size int, mode fs.FileMode) (name string, data []byte) {
	name = filepath.Join(u.t.TempDir(), "source")
	data = make([]byte, size)
	rand.Read(data)
	must(u.t, os.WriteFile(name, data, 0o600))
	must(u.t, os.Chmod(name, mode))
	return name, data
}

// has fetches a file, and checks its bytes and its mode.
func (u fileUser) has(path string, data []byte, mode fs.FileMode) {
	u.t.Helper()
	local := filepath.Join(u.t.TempDir(), "copy")
	u.want(0, "wrote", "file", "get", path, local)
	got, err := os.ReadFile(local)
	must(u.t, err)
	info, err := os.Stat(local)
	must(u.t, err)
	if !bytes.Equal(got, data) || info.Mode() != mode {
		u.t.Fatalf("%s has other bytes or rights: %d, %v, want %d, %v", path, len(got), info.Mode(), len(data), mode)
	}
}

func (u fileUser) names(dir string) (names []string) {
	var doc struct{ Entries []struct{ Name string } }
	u.CtlJSON(&doc, "file", "list", dir)
	for _, e := range doc.Entries {
		names = append(names, e.Name)
	}
	return names
}

func (u fileUser) awaitNames(dir string, want ...string) {
	u.t.Helper()
	until(u.t, dir+" has only "+strings.Join(want, ", "), func() bool { return slices.Equal(u.names(dir), want) })
}

func (u fileUser) plane() *client.Client {
	until(u.t, "the control plane listens", func() bool { return u.Status().Self.Plane != "" })
	token, err := client.Token(u.Data)
	must(u.t, err)
	plane, err := client.Dial(u.t.Context(), u.Status().Self.Plane, token)
	must(u.t, err)
	u.t.Cleanup(func() { plane.Close() })
	return plane
}

func (u fileUser) command(args ...string) *exec.Cmd {
	return exec.CommandContext(u.t.Context(), harness.Program("dfsctl"), append(args, "--data", u.Data)...)
}

// halfPut starts a put that has stored some megabytes, and waits for more.
func (u fileUser) halfPut(args ...string) (*exec.Cmd, io.Closer) {
	cmd := u.command(append([]string{"file", "put", "-"}, args...)...)
	in, err := cmd.StdinPipe()
	must(u.t, err)
	must(u.t, cmd.Start())
	_, err = io.CopyN(in, rand.Reader, 10<<20)
	must(u.t, err)
	return cmd, in
}

func (u fileUser) ends(cmd *exec.Cmd, code int) {
	u.t.Helper()
	err := cmd.Wait()
	if cmd.ProcessState.ExitCode() != code {
		u.t.Fatalf("%q: %v, want exit code %d", cmd.Args, err, code)
	}
}

// TestFileCommands expects the same of a peer with a mount and of one without.
func TestFileCommands(t *testing.T) {
	harness.Together(t)
	c := harness.Start(t, 1, harness.Options{})
	mounted := c.Peer(1)
	bare := c.AddWithFlags("--no-mount")
	c.WaitHealthy()

	for name, p := range map[string]*harness.Peer{"mounted": mounted, "bare": bare} {
		for what, test := range map[string]func(u fileUser, dir, onMount string){
			"sizes": putsAllSizes, "paths": putsAtPaths, "rights": putKeepsRights, "halves": putLeavesNoHalf,
			"neighbours": putsBesideAMount, "removals": removesIntoTheTrash,
		} {
			dir := name + "-" + what
			t.Run(dir, func(t *testing.T) { test(fileUser{p, t}, "/"+dir, mounted.Path(dir)) })
		}
	}

	t.Run("PUT_FILE", func(t *testing.T) {
		for dir, p := range map[string]*harness.Peer{"plane-mounted": mounted, "plane-bare": bare} {
			u := fileUser{p, t}
			plane := u.plane()
			replacingKeepsRights(u, mounted.Path(dir), func(name string, data []byte) {
				must(t, plane.PutFile(t.Context(), dir+"/"+name, data))
				got, err := plane.GetFile(t.Context(), dir+"/"+name)
				if err != nil || !bytes.Equal(got, data) {
					t.Errorf("%s/%s has other bytes: %v", dir, name, err)
				}
			})
		}
	})

	t.Run("roles", func(t *testing.T) {
		fileUser{mounted, t}.want(0, "", "peer", "role", bare.Name(), "user")
		u := fileUser{bare, t}
		u.want(0, "", "stat", "/") // makes it catch up
		local, _ := u.source(1, 0o644)
		u.want(4, "only an admin", "file", "list", "/")
		u.want(4, "only an admin", "file", "get", "/bare-paths/source", "-")
		u.want(4, "only an admin", "file", "put", local, "/new")
		u.want(4, "only an admin", "file", "remove", "--force", "/bare-paths/source")
	})
}

func removesIntoTheTrash(u fileUser, dir, onMount string) {
	local, data := u.source(700, 0o644)
	file := dir + "/sub/a"
	u.want(0, "", "file", "put", local, file)
	u.want(2, "begins with /", "file", "remove", file[1:])
	u.want(4, "top directory", "file", "remove", "/")
	u.want(3, dir+"/b", "file", "remove", dir+"/b")
	u.want(7, "remove those files first", "file", "remove", dir+"/sub")
	u.want(0, "removed "+file, "file", "remove", file)
	u.awaitNames(dir + "/sub")
	u.want(0, "restored", "trash", "restore", file)

	must(u.t, os.Symlink("sub", onMount+"/link"))
	u.want(0, "", "trash", "keep", onMount+"/sub", "off")
	u.want(4, "the trash is off", "file", "remove", file)
	u.want(4, "the trash is off", "file", "remove", dir+"/link/a")
	u.want(0, "", "file", "remove", dir+"/link")
	u.has(file, data, 0o644)
	u.want(0, "", "file", "remove", "--force", file)
	u.want(0, "", "file", "remove", dir+"/sub")
	u.awaitNames(dir)
}

func putsAllSizes(u fileUser, dir, _ string) {
	for size, mode := range map[int]fs.FileMode{0: 0o600, 200: 0o444, 5000: 0o777, 41<<20 + 7: 0o640} {
		local, data := u.source(size, mode)
		path := dir + "/a/b/" + strconv.Itoa(size)
		u.want(0, "stored "+path, "file", "put", local, path)
		u.has(path, data, mode)
		u.want(7, "--force", "file", "put", local, path)
	}
	u.want(0, "", "quota", "set", dir, "bytes=50M")
	local, _ := u.source(20<<20, 0o644)
	u.want(4, "quota", "file", "put", local, dir+"/too-much")
	u.awaitNames(dir, "a")
}

func putsAtPaths(u fileUser, dir, onMount string) {
	local, data := u.source(700, 0o644)
	u.want(0, dir+"/source", "file", "put", local, dir[1:]+"/")
	u.want(7, dir+"/source", "file", "put", local, dir)
	u.want(0, "", "file", "put", local, dir+"/caf\xe9 ?%\n")
	u.has(onMount+"/caf\xe9 ?%\n", data, 0o644)
	u.want(0, string(data), "file", "get", dir+"/source", "-")
	u.want(0, "700 B", "file", "list", dir+"/source")
	u.want(7, "--force", "file", "get", dir+"/source", filepath.Dir(local))
	u.want(0, local, "file", "get", dir+"/source", filepath.Dir(local), "--force")

	u.want(3, "does not exist", "file", "get", dir+"/none", "-")
	u.want(3, "does not exist", "file", "list", dir+"/none")
	u.want(3, "does not exist", "file", "put", local+".none", dir)
	u.want(2, "is a directory", "file", "get", dir, "-")
	u.want(2, "is a directory", "file", "put", filepath.Dir(local), dir)
	u.want(2, "not a directory", "file", "put", local, dir+"/source/below")
	u.want(1, "input/output error", "file", "put", "/proc/self/mem", dir)
	u.want(3, "does not exist", "file", "list", dir+"/mem")
	u.want(2, "in no mount", "file", "put", local, "./letter")
	u.want(2, "in no mount", "file", "put", local, "../run/3/mnt/letter")
	u.want(2, "too long", "file", "put", local, dir+"/"+strings.Repeat("n", 2000))

	must(u.t, os.Symlink(".."+dir+"/source", onMount+"/link"))
	must(u.t, os.Symlink(filepath.Dir(local), onMount+"/out"))
	must(u.t, syscall.Mkfifo(onMount+"/pipe", 0o644))
	u.has(dir+"/link", data, 0o644)
	u.want(4, "not a regular file", "file", "put", "--force", local, dir+"/link")
	u.want(4, "not a regular file", "file", "get", dir+"/pipe", "-")
	u.want(1, "", "file", "put", local, dir+"/out/new")
	harness.Shell(u.t, filepath.Dir(local), "test ! -e new")
	u.want(1, "", "file", "get", dir+"/out/source", "-")
}

func putKeepsRights(u fileUser, dir, onMount string) {
	replacingKeepsRights(u, onMount, func(name string, data []byte) {
		local, _ := u.source(0, 0o777)
		must(u.t, os.WriteFile(local, data, 0))
		u.want(0, "", "file", "put", "--force", local, dir+"/"+name)
	})
	harness.Shell(u.t, onMount, "mkdir closed && setfacl -d -m o::-,g::-,u:1234:r closed")
	local, data := u.source(10, 0o664)
	u.want(0, "", "file", "put", local, dir+"/closed/new")
	harness.Shell(u.t, onMount, `cp "$0" closed/copied`, local)
	u.has(dir+"/closed/copied", data, 0o660) // the mask includes an inherited entry
	u.has(dir+"/closed/new", data, 0o660)
}

func replacingKeepsRights(u fileUser, onMount string, replace func(name string, data []byte)) {
	harness.NeedProgram(u.t, "setfacl", "acl")
	must(u.t, os.Mkdir(onMount, 0o755))
	harness.Shell(u.t, onMount, `touch plain listed && chmod 640 plain && chmod 700 listed &&
		setfacl -m u:77:r listed && setfacl -d -m u:88:rw .`)
	if os.Geteuid() == 0 {
		must(u.t, os.Chown(onMount+"/listed", 1234, 5678))
	}

	const rights = "ls -A && getfacl -n plain listed"
	before := harness.Shell(u.t, onMount, rights)
	replace("plain", []byte("one"))
	replace("listed", []byte("two"))

	if after := harness.Shell(u.t, onMount, rights); after != before {
		u.t.Errorf("rights before:\n%s\nafter:\n%s", before, after)
	}
	if got := harness.Shell(u.t, onMount, "cat plain listed"); got != "onetwo" {
		u.t.Errorf("the files have %q", got)
	}
}

func putLeavesNoHalf(u fileUser, dir, _ string) {
	local, data := u.source(3000, 0o644)
	slow, in := u.halfPut(dir + "/f")
	u.want(0, "", "file", "put", local, dir+"/f")
	in.Close()
	u.ends(slow, 7)

	for _, signal := range []os.Signal{os.Interrupt, os.Kill} {
		cmd, _ := u.halfPut("--force", dir+"/f")
		must(u.t, cmd.Process.Signal(signal))
		u.ends(cmd, -1) // it dies of the signal
		u.awaitNames(dir, "f")
		u.has(dir+"/f", data, 0o644)
	}
}

// putsBesideAMount works in a directory whose delegation a busy mount wants.
func putsBesideAMount(u fileUser, dir, onMount string) {
	local, data := u.source(3000, 0o600)
	must(u.t, os.Mkdir(onMount, 0o755))
	must(u.t, os.WriteFile(onMount+"/fresh", data, 0o600))
	u.has(dir+"/fresh", data, 0o600)

	slow, in := u.halfPut(dir + "/slow")
	var puts sync.WaitGroup
	defer puts.Wait()
	for range 4 {
		puts.Go(func() {
			if out, code := u.Ctl("file", "put", "--force", local, dir+"/sub/same"); code != 0 {
				u.t.Error(out)
			}
		})
	}
	for i := range 100 {
		must(u.t, os.WriteFile(filepath.Join(onMount, strconv.Itoa(i)), data, 0o600))
	}

	puts.Wait()
	in.Close()
	u.ends(slow, 0)
	u.has(onMount+"/sub/same", data, 0o600)
	if names := u.names(dir); len(names) != 103 {
		u.t.Errorf("the directory has %q", names)
	}
}

// TestFilesWithoutAnyMount takes a drive without mounts through crashes and the loss of peers.
func TestFilesWithoutAnyMount(t *testing.T) {
	harness.Together(t)
	c := harness.Start(t, 3, harness.Options{Args: []string{"--no-mount", "--cut-off-after", "6s"}})
	c.WaitHealthy()
	one, two := fileUser{c.Peer(1), t}, fileUser{c.Peer(2), t}

	large, _ := one.source(20<<20, 0o644)
	one.want(0, "", "file", "put", large, "demo/large")
	get := two.command("file", "get", "demo/large", "-")
	out, err := get.StdoutPipe()
	must(t, err)
	must(t, get.Start())
	_, err = io.CopyN(io.Discard, out, 1)
	must(t, err)

	local, data := one.source(5000, 0o644)
	one.want(0, "", "file", "put", "--force", local, "demo/large")
	two.has("demo/large", data, 0o644)
	_, err = io.Copy(io.Discard, out)
	must(t, err)
	two.ends(get, 7)

	put, _ := one.halfPut("demo/half")
	one.want(0, "unit=512", "layout", "set", "demo", "unit=512,policy=least-stored")
	one.want(0, "", "file", "put", local, "demo/x")
	if !slices.ContainsFunc(two.names("demo"), cluster.IsStaged) {
		t.Fatal("the draft of a running put is missing")
	}

	c.KillAll()
	one.ends(put, 1)
	c.RestartAll()
	c.WaitHealthy()
	two.awaitNames("demo", "large", "x")

	two.want(0, "unit=512", "layout", "get", "demo/x")
	two.want(0, "10 extents", "where", "demo/x")
	two.want(0, "durable", "wait", "durable", "demo/x")
	two.want(3, "lies in no drive", "layout", "set", ".", "copies=1")
	two.want(3, "lies in no drive", "wait", "durable", ".")
	two.want(3, "lies in no drive", "trash", "empty", ".", "--yes")

	put, _ = one.halfPut("stopped")
	if code, _ := one.Terminate(); code != 0 {
		t.Errorf("a peer that was stopped during a put has the exit code %d", code)
	}
	one.ends(put, 1)
	two.has("demo/x", data, 0o644)

	put, in := two.halfPut("cut")
	c.Peer(3).Kill()
	in.Close()
	two.ends(put, 1)
	two.want(1, "dfsctl status", "file", "put", local, "alone")
}

func TestPeerRestsAfterFileCommands(t *testing.T) {
	harness.Together(t)
	c := startResting(t, 3, harness.Options{})
	u := fileUser{c.AddWithFlags("--no-mount", "--no-store"), t}
	rests := func() bool { return leaderKnows(t, c, u.Peer).Batched }
	local, data := u.source(5000, 0o600)
	until(t, "it rests", rests)
	must(t, os.WriteFile(c.Peer(1).Path("new"), data, 0o600))
	u.has("new", data, 0o600)
	u.want(0, "", "file", "put", local, "put")
	mustRead(t, c.Peer(1).Path("put"), data)
	until(t, "it rests again", rests)
}

func TestPutsSyncFileAndDirectory(t *testing.T) {
	harness.Together(t)
	u := fileUser{harness.Start(t, 1, harness.Options{}).Peer(1), t}
	local, data := u.source(5000, 0o644)
	must(t, u.plane().PutFile(t.Context(), "new/one", data))
	u.want(0, "", "file", "put", local, "new/two")
	for _, request := range []string{"fsync", "fsyncdir"} {
		until(t, "the mount has counted each "+request, func() bool {
			return u.Metric(`dfs_mount_request_seconds_count{request="`+request+`"}`) >= 2
		})
	}
}
