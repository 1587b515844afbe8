package integration

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// startResting starts peers whose mounts rest after a second.
func startResting(t *testing.T, n int, opts harness.Options) *harness.Cluster {
	harness.NeedFUSE(t)
	opts.Env = append(opts.Env, "DFS_REST_AFTER=1s")
	return harness.Start(t, n, opts)
}

// leaderViewOf returns the leader's information about p.
func leaderViewOf(t *testing.T, c *harness.Cluster, p *harness.Peer) admin.PeerInfo {
	t.Helper()
	for _, q := range c.Peers() {
		if st := q.Status(); st.Cluster.Leader == st.Self.ID {
			info, err := q.Admin.PeerInfo(t.Context(), p.Name())
			must(t, err)
			return info
		}
	}
	return admin.PeerInfo{Lease: true}
}

func awaitRest(t *testing.T, c *harness.Cluster, p *harness.Peer) {
	t.Helper()
	waitUntil(t, p.Name()+" rests", func() bool { return p.Status().Self.Resting && !leaderViewOf(t, c, p).Lease })
}

// checkChangesWhileResting lets the kernel of reader cache a directory, and changes it while reader rests.
func checkChangesWhileResting(t *testing.T, c *harness.Cluster, writer, reader *harness.Peer, freeze bool) {
	dir := "for-" + reader.Name()
	fixedTime := time.Unix(1e9, 0)
	writeContent := func(text string) { // size and time stay the same, so only a drop of the pages shows the change
		must(t, os.WriteFile(writer.Path(dir, "file"), []byte(strings.Repeat(text, 1000)), 0o644))
		must(t, os.Chtimes(writer.Path(dir, "file"), fixedTime, fixedTime))
	}

	must(t, os.Mkdir(reader.Path(dir), 0o755)) // it is delegated to reader
	must(t, os.WriteFile(reader.Path(dir, "gone"), nil, 0o644))
	writeContent("old")
	must(t, os.Symlink("file", writer.Path(dir, "link")))

	const describeScript = `echo $(ls) $(head -c 3 file) $(readlink link) $(stat -c %a .) $(test -e new && echo found)`
	shell := exec.Command("sh", "-c",
		"cd "+reader.Path(dir)+"; "+describeScript+"; read go; "+describeScript+"; /bin/pwd")
	stdin, err := shell.StdinPipe()
	must(t, err)
	stdout, err := shell.StdoutPipe()
	must(t, err)
	must(t, shell.Start())
	defer func() { _, _ = stdin.Close(), shell.Wait() }()

	const wantBefore = "file gone link old file 755\n"
	gotBefore := make([]byte, len(wantBefore))
	if _, err := io.ReadFull(stdout, gotBefore); err != nil || string(gotBefore) != wantBefore {
		t.Fatalf("%q, %v", gotBefore, err)
	}

	awaitRest(t, c, reader)
	if freeze {
		reader.Freeze()
	}
	writeContent("new")
	must(t, os.Rename(writer.Path(dir, "gone"), writer.Path(dir, "new")))
	must(t, os.Remove(writer.Path(dir, "link")))
	must(t, os.Symlink("new", writer.Path(dir, "link")))
	must(t, os.Chmod(writer.Path(dir), 0o700))
	must(t, stdin.Close())
	if freeze {
		reader.Thaw()
	}

	want := "file link new new new 700 found\n" + reader.Path(dir) + "\n"
	if got, err := io.ReadAll(stdout); err != nil || string(got) != want {
		t.Errorf("%s shows %q instead of %q: %v", reader.Name(), got, want, err)
	}
}

// A leader, voters and a learner rest, each with a shell in one of its directories. They show every change afterwards.
func TestRestingMountsShowNothingStale(t *testing.T) {
	harness.Parallel(t)
	forEachKernel(t, func(t *testing.T, opts harness.Options) {
		for _, freeze := range []bool{true, false}[:harness.SizeByTier(1, 2)] {
			c := startResting(t, 4, opts)
			for i, reader := range c.Peers() {
				checkChangesWhileResting(t, c, c.Peers()[(i+1)%4], reader, freeze)
			}
		}
	})
}

func TestMountRestsUnderOlderLeader(t *testing.T) {
	harness.Parallel(t)
	c := startResting(t, 2, harness.Options{ProgramsDir: harness.LastRelease().Programs(t)})
	c.Update(c.Peer(2))
	checkChangesWhileResting(t, c, c.Peer(1), c.Peer(2), false)
}

// A laptop rests with an open file and a mapped one. Both must show what others write meanwhile, the stores into the
// map must arrive, and tasks must reach the laptop.
func TestLaptopOnStandbySeesChangesAndTakesTasks(t *testing.T) {
	harness.Parallel(t)
	c := startResting(t, 2, harness.Options{})
	laptop := c.AddWithFlags("--no-store")
	server := c.Peer(1)
	overwrite := func(name, text string) {
		f, err := os.OpenFile(server.Path(name), os.O_WRONLY|os.O_CREATE, 0o644)
		must(t, err)
		_, err = f.WriteString(text)
		must(t, errors.Join(err, f.Close(), os.Chtimes(f.Name(), time.Unix(1e9, 0), time.Unix(1e9, 0))))
	}

	overwrite("open", "old")
	overwrite("mapped", "old...")

	program := exec.Command(harness.NeedProgram(t, "python3", "python3"), "-uc", `import mmap, os, sys
os.chdir(sys.argv[1])
f, m = os.open("open", os.O_RDONLY), mmap.mmap(os.open("mapped", os.O_RDWR), 0)
m[3:] = b"own"
while input() == "": print((m[:] + os.pread(f, 3, 0)).decode(), end="")`, laptop.Mount)
	stdin, err := program.StdinPipe()
	must(t, err)
	stdout, err := program.StdoutPipe()
	must(t, err)
	must(t, program.Start())
	defer func() { _, _ = stdin.Close(), program.Wait() }()

	wantOutput := func(want string) {
		t.Helper()
		got := make([]byte, len(want))
		_, err := io.WriteString(stdin, "\n")
		must(t, err)
		if _, err := io.ReadFull(stdout, got); err != nil || string(got) != want {
			t.Fatalf("%q instead of %q: %v", got, want, err)
		}
	}

	wantOutput("oldownold")
	awaitRest(t, c, laptop)
	waitUntil(t, "it is on standby", func() bool { return leaderViewOf(t, c, laptop).Batched })
	mustRead(t, server.Path("mapped"), []byte("oldown"))

	overwrite("open", "new")
	overwrite("mapped", "new")
	waitUntil(t, "it takes a task", func() bool { // at the latest when the servers are full
		if stdout, code := server.Ctl("run", "--detach", "--", "sleep", "600"); code != 0 {
			t.Fatal(stdout)
		}
		tasks, _ := server.Ctl("task", "list")
		return strings.Contains(tasks, laptop.Name())
	})
	wantOutput("newownnew")
}

func TestMountWithLockDoesNotRest(t *testing.T) {
	harness.Parallel(t)
	c := startResting(t, 2, harness.Options{})
	p, other := c.Peer(1), c.Peer(2)
	f, err := os.Create(p.Path("locked"))
	must(t, err)
	defer f.Close()
	must(t, syscall.Flock(int(f.Fd()), syscall.LOCK_EX))

	for range 3 { // each rest of the other mount takes as long as one of p would
		_, err := os.Stat(other.Path("locked"))
		must(t, err)
		awaitRest(t, c, other)
		if p.Status().Self.Resting {
			t.Fatal("it rests with a lock")
		}
	}

	must(t, f.Close())
	awaitRest(t, c, p)
}

// A learner that gets the log in batches looks healthy, answers commands from the newest state, and does not keep
// removed files from being deleted.
func TestRestingLearnerStaysHealthyAndCurrent(t *testing.T) {
	harness.Parallel(t)
	c := startResting(t, 4, harness.Options{NoTrash: true})
	c.WaitHealthy()
	writer, p := c.Peer(1), c.Peer(4)
	waitUntil(t, "it gets batches", func() bool { return leaderViewOf(t, c, p).Batched })
	if st := writer.Status(); st.Cluster.Health != admin.Healthy {
		t.Errorf("%s: %s", st.Cluster.Health, st.Cluster.Reason)
	}

	var st admin.FileStat
	for n := 1; n <= 5; n++ {
		waitUntil(t, "it gets batches again", func() bool { return leaderViewOf(t, c, p).Batched })
		must(t, os.WriteFile(writer.Path("file"), seededBytes(1, n<<16), 0o644))
		var err error
		if st, err = p.Admin.Stat(t.Context(), "/file"); err != nil || st.Size != int64(n<<16) {
			t.Fatalf("%+v, %v", st, err)
		}
	}

	must(t, os.Remove(writer.Path("file")))
	waitUntil(t, "the file is deleted", func() bool { return writer.Status().Space.UsedBytes == 0 })
	awaitRest(t, c, p)
	if _, err := os.Stat(p.Path("file")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the removed file: %v", err)
	}
}

// A resting peer notices by itself that it is cut off, so its first request need not wait.
func TestRestingMountNoticesCutOff(t *testing.T) {
	harness.Parallel(t)
	c := startResting(t, 2, harness.Options{Args: []string{"--when-cut-off", "read", "--cut-off-after", "2s"}})
	server, laptop := c.Peer(1), c.Peer(2)
	must(t, os.WriteFile(server.Path("file"), []byte("known"), 0o644))
	mustRead(t, laptop.Path("file"), []byte("known"))
	awaitRest(t, c, laptop)

	server.Freeze()
	waitUntil(t, "it is cut off", func() bool { return laptop.CountInLog("cut off from the cluster") > 0 })
	if st := laptop.Status(); st.Self.Ready || st.Self.Resting {
		t.Errorf("%+v", st.Self)
	}
	mustRead(t, laptop.Path("file"), []byte("known"))

	server.Thaw()
	awaitRest(t, c, laptop)
	waitUntil(t, "it is writable", func() bool { return os.WriteFile(laptop.Path("file"), nil, 0o644) == nil })
}
