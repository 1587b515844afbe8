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

// wantOutput runs a command, and checks its exit code and a part of its output.
func (ctl ctlClient) wantOutput(code int, text string, args ...string) {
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
	ctl.wantOutput(0, "wrote", "file", "get", path, local)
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
	address := ctl.PlaneAddress()
	token, err := client.Token(ctl.Data)
	must(ctl.t, err)
	plane, err := client.Dial(ctl.t.Context(), address, token)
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
	stdin, err := cmd.StdinPipe()
	must(ctl.t, err)
	must(ctl.t, cmd.Start())
	_, err = io.CopyN(stdin, rand.Reader, 10<<20)
	must(ctl.t, err)
	return cmd, stdin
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
	unmounted := c.AddWithFlags("--no-mount")
	c.WaitHealthy()

	for name, p := range map[string]*harness.Peer{"mounted": mounted, "bare": unmounted} {
		for topic, test := range map[string]func(ctl ctlClient, dir, mountDir string){
			"sizes":      checkPutSizes,
			"paths":      checkPutPaths,
			"rights":     checkPutKeepsRights,
			"halves":     checkPutIsAtomic,
			"neighbours": checkPutBesideMount,
			"removals":   checkRemoveUsesTrash,
		} {
			dir := name + "-" + topic
			t.Run(dir, func(t *testing.T) { test(ctlClient{p, t}, "/"+dir, mounted.Path(dir)) })
		}
	}

	t.Run("PUT_FILE", func(t *testing.T) {
		for dir, p := range map[string]*harness.Peer{"plane-mounted": mounted, "plane-bare": unmounted} {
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
		ctlClient{mounted, t}.wantOutput(0, "", "peer", "role", unmounted.Name(), "user")
		ctl := ctlClient{unmounted, t}
		ctl.wantOutput(0, "", "stat", "/") // makes it catch up
		local, _ := ctl.makeLocalFile(1, 0o644)
		ctl.wantOutput(4, "only an admin", "file", "list", "/")
		ctl.wantOutput(4, "only an admin", "file", "get", "/bare-paths/source", "-")
		ctl.wantOutput(4, "only an admin", "file", "put", local, "/new")
		ctl.wantOutput(4, "only an admin", "file", "remove", "--force", "/bare-paths/source")
	})
}

func checkRemoveUsesTrash(ctl ctlClient, dir, mountDir string) {
	localPath, data := ctl.makeLocalFile(700, 0o644)
	file := dir + "/sub/a"
	ctl.wantOutput(0, "", "file", "put", localPath, file)
	ctl.wantOutput(2, "begins with /", "file", "remove", file[1:])
	ctl.wantOutput(4, "top directory", "file", "remove", "/")
	ctl.wantOutput(3, dir+"/b", "file", "remove", dir+"/b")
	ctl.wantOutput(7, "remove those files first", "file", "remove", dir+"/sub")
	ctl.wantOutput(0, "removed "+file, "file", "remove", file)
	ctl.awaitNames(dir + "/sub")
	ctl.wantOutput(0, "restored", "trash", "restore", file)

	must(ctl.t, os.Symlink("sub", mountDir+"/link"))
	ctl.wantOutput(0, "", "trash", "keep", mountDir+"/sub", "off")
	ctl.wantOutput(4, "the trash is off", "file", "remove", file)
	ctl.wantOutput(4, "the trash is off", "file", "remove", dir+"/link/a")
	ctl.wantOutput(0, "", "file", "remove", dir+"/link")
	ctl.wantFile(file, data, 0o644)
	ctl.wantOutput(0, "", "file", "remove", "--force", file)
	ctl.wantOutput(0, "", "file", "remove", dir+"/sub")
	ctl.awaitNames(dir)
}

func checkPutSizes(ctl ctlClient, dir, _ string) {
	for size, mode := range map[int]fs.FileMode{0: 0o600, 200: 0o444, 5000: 0o777, 41<<20 + 7: 0o640} {
		localPath, data := ctl.makeLocalFile(size, mode)
		path := dir + "/a/b/" + strconv.Itoa(size)
		ctl.wantOutput(0, "stored "+path, "file", "put", localPath, path)
		ctl.wantFile(path, data, mode)
		ctl.wantOutput(7, "--force", "file", "put", localPath, path)
	}

	ctl.wantOutput(0, "", "quota", "set", dir, "bytes=50M")
	localPath, _ := ctl.makeLocalFile(20<<20, 0o644)
	ctl.wantOutput(4, "quota", "file", "put", localPath, dir+"/too-much")
	ctl.awaitNames(dir, "a")
}

func checkPutPaths(ctl ctlClient, dir, mountDir string) {
	localPath, data := ctl.makeLocalFile(700, 0o644)
	ctl.wantOutput(0, dir+"/source", "file", "put", localPath, dir[1:]+"/")
	ctl.wantOutput(7, dir+"/source", "file", "put", localPath, dir)
	ctl.wantOutput(0, "", "file", "put", localPath, dir+"/caf\xe9 ?%\n")
	ctl.wantFile(mountDir+"/caf\xe9 ?%\n", data, 0o644)
	ctl.wantOutput(0, string(data), "file", "get", dir+"/source", "-")
	ctl.wantOutput(0, "700 B", "file", "list", dir+"/source")
	ctl.wantOutput(7, "--force", "file", "get", dir+"/source", filepath.Dir(localPath))
	ctl.wantOutput(0, localPath, "file", "get", dir+"/source", filepath.Dir(localPath), "--force")

	ctl.wantOutput(3, "does not exist", "file", "get", dir+"/none", "-")
	ctl.wantOutput(3, "does not exist", "file", "list", dir+"/none")
	ctl.wantOutput(3, "does not exist", "file", "put", localPath+".none", dir)
	ctl.wantOutput(2, "is a directory", "file", "get", dir, "-")
	ctl.wantOutput(2, "is a directory", "file", "put", filepath.Dir(localPath), dir)
	ctl.wantOutput(2, "not a directory", "file", "put", localPath, dir+"/source/below")
	ctl.wantOutput(1, "input/output error", "file", "put", "/proc/self/mem", dir)
	ctl.wantOutput(3, "does not exist", "file", "list", dir+"/mem")
	ctl.wantOutput(2, "in no mount", "file", "put", localPath, "./letter")
	ctl.wantOutput(2, "in no mount", "file", "put", localPath, "../run/3/mnt/letter")
	ctl.wantOutput(2, "too long", "file", "put", localPath, dir+"/"+strings.Repeat("n", 2000))

	must(ctl.t, os.Symlink(".."+dir+"/source", mountDir+"/link"))
	must(ctl.t, os.Symlink(filepath.Dir(localPath), mountDir+"/out"))
	must(ctl.t, syscall.Mkfifo(mountDir+"/pipe", 0o644))
	ctl.wantFile(dir+"/link", data, 0o644)
	ctl.wantOutput(4, "not a regular file", "file", "put", "--force", localPath, dir+"/link")
	ctl.wantOutput(4, "not a regular file", "file", "get", dir+"/pipe", "-")
	ctl.wantOutput(1, "", "file", "put", localPath, dir+"/out/new")
	harness.Shell(ctl.t, filepath.Dir(localPath), "test ! -e new")
	ctl.wantOutput(1, "", "file", "get", dir+"/out/source", "-")
}

func checkPutKeepsRights(ctl ctlClient, dir, mountDir string) {
	checkReplaceKeepsRights(ctl, mountDir, func(name string, data []byte) {
		localPath, _ := ctl.makeLocalFile(0, 0o777)
		must(ctl.t, os.WriteFile(localPath, data, 0))
		ctl.wantOutput(0, "", "file", "put", "--force", localPath, dir+"/"+name)
	})

	harness.Shell(ctl.t, mountDir, "mkdir closed && setfacl -d -m o::-,g::-,u:1234:r closed")
	localPath, data := ctl.makeLocalFile(10, 0o664)
	ctl.wantOutput(0, "", "file", "put", localPath, dir+"/closed/new")
	harness.Shell(ctl.t, mountDir, `cp "$0" closed/copied`, localPath)
	ctl.wantFile(dir+"/closed/copied", data, 0o660) // the mask includes an inherited entry
	ctl.wantFile(dir+"/closed/new", data, 0o660)
}

func checkReplaceKeepsRights(ctl ctlClient, mountDir string, replace func(name string, data []byte)) {
	harness.NeedProgram(ctl.t, "setfacl", "acl")
	must(ctl.t, os.Mkdir(mountDir, 0o755))
	harness.Shell(ctl.t, mountDir, `touch plain listed && chmod 640 plain && chmod 700 listed &&
		setfacl -m u:77:r listed && setfacl -d -m u:88:rw .`)
	if os.Geteuid() == 0 {
		must(ctl.t, os.Chown(mountDir+"/listed", 1234, 5678))
	}

	const showRights = "ls -A && getfacl -n plain listed"
	before := harness.Shell(ctl.t, mountDir, showRights)
	replace("plain", []byte("one"))
	replace("listed", []byte("two"))

	if after := harness.Shell(ctl.t, mountDir, showRights); after != before {
		ctl.t.Errorf("rights before:\n%s\nafter:\n%s", before, after)
	}
	if got := harness.Shell(ctl.t, mountDir, "cat plain listed"); got != "onetwo" {
		ctl.t.Errorf("the files have %q", got)
	}
}

func checkPutIsAtomic(ctl ctlClient, dir, _ string) {
	localPath, data := ctl.makeLocalFile(3000, 0o644)
	slowPut, stdin := ctl.startPartialPut(dir + "/f")
	ctl.wantOutput(0, "", "file", "put", localPath, dir+"/f")
	stdin.Close()
	ctl.wantExit(slowPut, 7)

	for _, signal := range []os.Signal{os.Interrupt, os.Kill} {
		cmd, _ := ctl.startPartialPut("--force", dir+"/f")
		must(ctl.t, cmd.Process.Signal(signal))
		ctl.wantExit(cmd, -1) // it dies of the signal
		ctl.awaitNames(dir, "f")
		ctl.wantFile(dir+"/f", data, 0o644)
	}
}

// checkPutBesideMount works in a directory whose delegation a busy mount wants.
func checkPutBesideMount(ctl ctlClient, dir, mountDir string) {
	localPath, data := ctl.makeLocalFile(3000, 0o600)
	must(ctl.t, os.Mkdir(mountDir, 0o755))
	must(ctl.t, os.WriteFile(mountDir+"/fresh", data, 0o600))
	ctl.wantFile(dir+"/fresh", data, 0o600)

	slowPut, stdin := ctl.startPartialPut(dir + "/slow")
	var puts sync.WaitGroup
	defer puts.Wait()
	for range 4 {
		puts.Go(func() {
			if out, code := ctl.Ctl("file", "put", "--force", localPath, dir+"/sub/same"); code != 0 {
				ctl.t.Error(out)
			}
		})
	}
	for i := range 100 {
		must(ctl.t, os.WriteFile(filepath.Join(mountDir, strconv.Itoa(i)), data, 0o600))
	}

	puts.Wait()
	stdin.Close()
	ctl.wantExit(slowPut, 0)
	ctl.wantFile(mountDir+"/sub/same", data, 0o600)
	if names := ctl.listNames(dir); len(names) != 103 {
		ctl.t.Errorf("the directory has %q", names)
	}
}

// TestMountlessDriveSurvivesCrashesAndPeerLoss takes a drive without mounts through crashes and the loss of peers.
func TestMountlessDriveSurvivesCrashesAndPeerLoss(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{Args: []string{"--no-mount", "--cut-off-after", "6s"}})
	c.WaitHealthy()
	first, second := ctlClient{c.Peer(1), t}, ctlClient{c.Peer(2), t}

	largePath, _ := first.makeLocalFile(20<<20, 0o644)
	first.wantOutput(0, "", "file", "put", largePath, "demo/large")
	getCmd := second.command("file", "get", "demo/large", "-")
	out, err := getCmd.StdoutPipe()
	must(t, err)
	must(t, getCmd.Start())
	_, err = io.CopyN(io.Discard, out, 1)
	must(t, err)

	localPath, data := first.makeLocalFile(5000, 0o644)
	first.wantOutput(0, "", "file", "put", "--force", localPath, "demo/large")
	second.wantFile("demo/large", data, 0o644)
	_, err = io.Copy(io.Discard, out)
	must(t, err)
	second.wantExit(getCmd, 7)

	putCmd, _ := first.startPartialPut("demo/half")
	first.wantOutput(0, "unit=512", "layout", "set", "demo", "unit=512,policy=least-stored")
	first.wantOutput(0, "", "file", "put", localPath, "demo/x")
	if !slices.ContainsFunc(second.listNames("demo"), cluster.IsStaged) {
		t.Fatal("the draft of a running put is missing")
	}

	c.KillAll()
	first.wantExit(putCmd, 1)
	c.RestartAll()
	c.WaitHealthy()
	second.awaitNames("demo", "large", "x")

	second.wantOutput(0, "unit=512", "layout", "get", "demo/x")
	second.wantOutput(0, "10 extents", "where", "demo/x")
	second.wantOutput(0, "durable", "wait", "durable", "demo/x")
	second.wantOutput(3, "lies in no drive", "layout", "set", ".", "copies=1")
	second.wantOutput(3, "lies in no drive", "wait", "durable", ".")
	second.wantOutput(3, "lies in no drive", "trash", "empty", ".", "--yes")

	putCmd, _ = first.startPartialPut("stopped")
	if code, _ := first.Terminate(); code != 0 {
		t.Errorf("a peer that was stopped during a put has the exit code %d", code)
	}
	first.wantExit(putCmd, 1)
	second.wantFile("demo/x", data, 0o644)

	putCmd, stdin := second.startPartialPut("cut")
	c.Peer(3).Kill()
	stdin.Close()
	second.wantExit(putCmd, 1)
	second.wantOutput(1, "dfsctl status", "file", "put", localPath, "alone")
}

func TestPeerRestsAfterFileCommands(t *testing.T) {
	harness.Parallel(t)
	c := startResting(t, 3, harness.Options{})
	ctl := ctlClient{c.AddWithFlags("--no-mount", "--no-store"), t}
	isResting := func() bool { return leaderViewOf(t, c, ctl.Peer).Batched }
	localPath, data := ctl.makeLocalFile(5000, 0o600)
	waitUntil(t, "it rests", isResting)
	must(t, os.WriteFile(c.Peer(1).Path("new"), data, 0o600))
	ctl.wantFile("new", data, 0o600)
	ctl.wantOutput(0, "", "file", "put", localPath, "put")
	mustRead(t, c.Peer(1).Path("put"), data)
	waitUntil(t, "it rests again", isResting)
}

func TestPutsSyncFileAndDirectory(t *testing.T) {
	harness.Parallel(t)
	ctl := ctlClient{harness.Start(t, 1, harness.Options{}).Peer(1), t}
	localPath, data := ctl.makeLocalFile(5000, 0o644)
	must(t, ctl.dialPlane().PutFile(t.Context(), "new/one", data))
	ctl.wantOutput(0, "", "file", "put", localPath, "new/two")
	for _, request := range []string{"fsync", "fsyncdir"} {
		waitUntil(t, "the mount has counted each "+request, func() bool {
			return ctl.Metric(`dfs_mount_request_seconds_count{request="`+request+`"}`) >= 2
		})
	}
}
