package handover

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// badgerDirVariable makes the test binary run serveBadger on the directory that it names.
const badgerDirVariable = "DFS_TEST_BADGER_DIR"

// serveBadger opens a database, and then stores each line of its input as a key. It answers the open and each line
// with all keys, or with an error.
func serveBadger(dir string) {
	opts := badger.DefaultOptions(dir).WithLogger(nil).WithSyncWrites(true).WithValueThreshold(1 << 10).
		WithMemTableSize(1 << 20).WithValueLogFileSize(1 << 20)
	db, err := badger.Open(opts)
	for input := bufio.NewScanner(os.Stdin); err == nil; {
		var keys []string
		_ = db.View(func(txn *badger.Txn) error {
			it := txn.NewIterator(badger.IteratorOptions{})
			defer it.Close()
			for it.Rewind(); it.Valid(); it.Next() {
				keys = append(keys, string(it.Item().Key()))
			}
			return nil
		})
		fmt.Println(keys)

		if !input.Scan() {
			fmt.Println("closed:", db.Close())
			return
		}
		err = db.Update(func(txn *badger.Txn) error { return txn.Set([]byte(input.Text()), nil) })
	}
	fmt.Printf("%q\n", err)
}

// badgerProgram is a process that runs serveBadger.
type badgerProgram struct {
	t   *testing.T
	cmd *exec.Cmd
	in  io.WriteCloser
	out *bufio.Scanner
}

// openBadger starts a program whose first answer must contain want.
func openBadger(t *testing.T, dir, want string) *badgerProgram {
	t.Helper()
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), badgerDirVariable+"="+dir)
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Process.Kill(); go cmd.Wait() }) // it may not end before its mount does

	p := &badgerProgram{t, cmd, in, bufio.NewScanner(out)}
	p.want(want)
	return p
}

func (p *badgerProgram) want(answer string) {
	p.t.Helper()
	if p.out.Scan(); !strings.Contains(p.out.Text(), answer) {
		p.t.Fatalf("Badger answered %q, want %q", p.out.Text(), answer)
	}
}

func (p *badgerProgram) add(key string) {
	p.t.Helper()
	fmt.Fprintln(p.in, key)
	p.want(key + "]")
}

func (p *badgerProgram) close() {
	p.t.Helper()
	p.in.Close()
	p.want("closed: <nil>")
	p.cmd.Wait()
}

func startTwoMachines(t *testing.T) (a, b *harness.Peer) {
	testenv.NeedAll(t, "it builds the programs, and starts a cluster")
	c := harness.Start(t, 2, harness.Options{})
	return c.Peer(1), c.Peer(2)
}

const badgerRefusal = "resource temporarily unavailable"

// takeTurnsWithBadger uses one database through two paths. disturb runs while the first program has it open.
func takeTurnsWithBadger(t *testing.T, here, there string, disturb func()) {
	first := openBadger(t, here, "[]")
	first.add("a")
	openBadger(t, there, badgerRefusal)
	if got, _ := os.ReadFile(there + "/LOCK"); string(got) != fmt.Sprintln(first.cmd.Process.Pid) {
		t.Fatalf("LOCK has %q, want the process %d", got, first.cmd.Process.Pid)
	}

	disturb()
	openBadger(t, there, badgerRefusal)
	first.add("b")
	first.close()

	second := openBadger(t, there, "[a b]")
	second.add("c")
	openBadger(t, here, badgerRefusal)
	second.cmd.Process.Kill()
	second.cmd.Wait()
	openBadger(t, here, "[a b c]").close()
}

func TestBadgerOpensOnOneMachineAtATime(t *testing.T) {
	a, b := startTwoMachines(t)
	local := t.TempDir()
	t.Run("local disk", func(t *testing.T) { takeTurnsWithBadger(t, local, local, func() {}) })
	t.Run("drive", func(t *testing.T) { takeTurnsWithBadger(t, b.Path("db"), a.Path("db"), b.Reload) })

	if out, _ := a.Ctl("events"); strings.Count(out, "a directory is locked on "+b.Name()) != 1 {
		t.Errorf("want one event that names %s:\n%s", b.Name(), out)
	}
}

// startDirLocker starts a program that has the directory dir open.
func startDirLocker(t *testing.T, dir string) *harness.Python {
	py := harness.NewPython(t)
	py.Must(t, fmt.Sprintf(`
import subprocess
path = %q
d = os.open(path, os.O_RDONLY)
def lock(): fcntl.flock(d, fcntl.LOCK_EX)
def unlock(): fcntl.flock(d, fcntl.LOCK_UN)
def write(name, text="x"):
    with open(path + "/" + name, "w") as f: f.write(text)`, dir))
	return py
}

func TestDirectoryFlockRefusesOnlyOtherLockers(t *testing.T) {
	a, b := startTwoMachines(t)
	run := func(name string, test func(t *testing.T, here, there *harness.Python)) {
		t.Run(name, func(t *testing.T) {
			harness.Shell(t, a.Mount, `mkdir "$0"`, name)
			test(t, startDirLocker(t, a.Path(name)), startDirLocker(t, b.Path(name)))
		})
	}

	run("nothing is created or truncated", func(t *testing.T, here, there *harness.Python) {
		here.Must(t, `lock(); write("old", "kept")`)
		there.Want(t, `lock(); write("new")`, "EAGAIN")
		there.Want(t, `write("old")`, "EAGAIN")
		there.Want(t, `os.listdir(path), open(path + "/old").read()`, "(['old'], 'kept')")
	})
	run("no exclusive lock", func(t *testing.T, here, there *harness.Python) {
		here.Must(t, `lock(); write("a")`)
		there.Must(t, `fcntl.flock(d, fcntl.LOCK_SH); write("b"); lock()`)
		harness.Shell(t, b.Path("no exclusive lock"), "exec 9<.; echo >c")
	})
	run("unlock without close", func(t *testing.T, here, there *harness.Python) {
		for range 6 {
			here.Must(t, `lock(); write("a")`)
			there.Want(t, `lock(); write("a")`, "EAGAIN")
			here.Must(t, `unlock()`)
			there.Must(t, `write("a")`)
			here.Must(t, `write("unlocked")`)
			here, there = there, here
		}
	})
	run("many descriptors", func(t *testing.T, here, there *harness.Python) {
		here.Must(t, `[os.dup(0) for _ in range(1000)]; lock(); write("a")`)
		there.Want(t, `lock(); write("b")`, "EAGAIN")
	})
	run("second handle", func(t *testing.T, here, there *harness.Python) {
		here.Must(t, `other = os.open(path, os.O_RDONLY); lock(); write("a"); os.close(other)`)
		there.Want(t, `lock(); write("b")`, "EAGAIN")
	})
	run("next locker on the same machine", func(t *testing.T, here, there *harness.Python) {
		here.Must(t, `lock(); write("a"); unlock()`)
		next := startDirLocker(t, a.Path("next locker on the same machine"))
		next.Must(t, `lock(); write("a")`)
		there.Want(t, `lock(); write("b")`, "EAGAIN")
		next.Kill()
		there.Must(t, `write("b")`)
	})
	run("child of the flock command", func(t *testing.T, here, there *harness.Python) {
		const command = `subprocess.run(["flock", path, "touch", path + "/b"], capture_output=True).returncode`
		here.Must(t, `lock(); write("a")`)
		there.Want(t, command, "1")
		here.Must(t, `os.close(d)`)
		there.Want(t, command, "0")
	})
	run("descriptor left to a child", func(t *testing.T, here, there *harness.Python) {
		here.Must(t, `lock(); write("a"); child = subprocess.Popen("cat", stdin=subprocess.PIPE, pass_fds=[d])`)
		here.Must(t, `os.close(d)`)
		there.Want(t, `lock(); write("b")`, "EAGAIN")
		here.Must(t, `child.communicate()`)
		there.Must(t, `write("b")`)
	})
	run("buffered writes precede the next locker", func(t *testing.T, here, there *harness.Python) {
		harness.Shell(t, b.Path("buffered writes precede the next locker"), "printf old >a")
		here.Must(t, `lock(); f = open(path + "/a", "r+b", 0); f.write(b"new"); unlock()`)
		there.Want(t, `lock(); write("b"); open(path + "/a").read()`, "new")
	})
}

// heirScript adds heirs of a locked directory to the program of startDirLocker.
const heirScript = `
import socket

def leave_to_heir(last_command):
    """Runs a script that locks the directory, writes there, starts a shell in the background, and exits."""
    global heir
    os.close(d)
    script = 'exec 8<&0 9<"$0"; flock 9; echo >"$0/a"; %s; sh -s "$0" <&8 &' % last_command
    heir = subprocess.Popen(["sh", "-ec", script, path], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    return heir.wait()

def tell_heir(command):
    print(command + "; echo $?", file=heir.stdin, flush=True)
    return heir.stdout.readline().strip()

def hide_descriptor():
    """Leaves d in a socket's queue, where no fdinfo shows it."""
    global queue
    queue = socket.socketpair()
    socket.send_fds(queue[0], [b"x"], [d])
    os.close(d)
`

func TestDirectoryFlockEndsOnlyOnProof(t *testing.T) {
	a, b := startTwoMachines(t)
	run := func(name string, test func(t *testing.T, here, there *harness.Python)) {
		t.Run(name, func(t *testing.T) {
			harness.Shell(t, a.Mount, `mkdir "$0"`, name)
			here := startDirLocker(t, a.Path(name))
			here.Must(t, heirScript)
			test(t, here, startDirLocker(t, b.Path(name)))
		})
	}

	run("unlocked before the heir starts", func(t *testing.T, here, there *harness.Python) {
		here.Want(t, `leave_to_heir("flock -u 9")`, "0")

		there.Must(t, `lock(); write("b")`)
		here.Want(t, `tell_heir('flock 9; touch "$1/c" 2>/dev/null')`, "1")
	})
	run("heir keeps the lock", func(t *testing.T, here, there *harness.Python) {
		here.Want(t, `leave_to_heir("true")`, "0")
		there.Want(t, `lock(); write("b")`, "EAGAIN")

		here.Want(t, `tell_heir("flock -u 9")`, "0")
		there.Must(t, `write("b")`)
	})
	run("heir opens the directory again", func(t *testing.T, here, there *harness.Python) {
		here.Want(t, `leave_to_heir("true"), tell_heir('exec 7<"$1"')`, "(0, '0')")
		there.Want(t, `lock(); write("b")`, "EAGAIN")

		here.Want(t, `tell_heir("flock -u 9")`, "0")
		there.Must(t, `write("b")`)
	})
	run("other descriptors prove nothing", func(t *testing.T, here, there *harness.Python) {
		here.Must(t, `subprocess.run(["flock", str(d)], pass_fds=[d], check=True); write("a"); hide_descriptor()`)
		there.Want(t, `lock(); write("b")`, "EAGAIN")

		here.Must(t, `os.dup(os.open(path, os.O_RDONLY)); os.open(path, os.O_PATH)`)
		there.Want(t, `write("b")`, "EAGAIN")

		here.Must(t, `d = socket.recv_fds(queue[1], 1, 1)[1][0]; unlock()`)
		there.Must(t, `write("b")`)
	})
	run("only the table of locks shows the unlock", func(t *testing.T, here, there *harness.Python) {
		want := "EAGAIN"
		if namespace, _ := os.Readlink("/proc/self/ns/pid"); namespace == "pid:[4026531836]" { // the initial one
			want = "None"
		}

		here.Must(t, `lock(); write("a"); unlock(); hide_descriptor()`)

		there.Want(t, `lock(); write("b")`, want)
	})
}

// In a container, /proc/locks omits the locks that flock(1) has taken for a script.
func TestDirectoryFlockEndsOnlyOnProofInAContainer(t *testing.T) {
	testenv.NeedAll(t, "it builds the programs, and starts a cluster")
	testenv.Need(t, testenv.Mounts)
	harness.NeedFUSE(t)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}

	const test = "TestDirectoryFlockEndsOnlyOnProof"
	cmd := exec.CommandContext(t.Context(), harness.NeedProgram(t, "unshare", "util-linux"),
		"--pid", "--mount-proc", "--kill-child", "sh", "-c", `"$@"; exit`, "init", // the shell collects orphans
		self, "-test.v", "-test.timeout=5m", "-test.run=^"+test+"$")
	cmd.Env = append(os.Environ(), "DFS_PROGRAMS="+harness.Program(""))
	out, err := cmd.CombinedOutput()

	if err != nil || !strings.Contains(string(out), "--- PASS: "+test+" ") {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestDirectoryFlockFencesHolderThatSleptTooLong(t *testing.T) {
	server, laptop := startTwoMachines(t)
	harness.Shell(t, server.Mount, "mkdir taken untouched")
	loser, keeper := startDirLocker(t, laptop.Path("taken")), startDirLocker(t, laptop.Path("untouched"))
	loser.Must(t, `lock(); write("a"); bell = open(path + "/bell", "w"); fcntl.flock(bell, fcntl.LOCK_EX)`)
	keeper.Must(t, `lock(); write("a")`)
	loser.Must(t, `fcntl.flock(bell, fcntl.LOCK_SH)`) // a lost shared lock raises no fence

	laptop.Freeze()
	harness.Shell(t, server.Mount, "flock taken/bell true") // a waiting request ends the session sooner
	winner := startDirLocker(t, server.Path("taken"))
	winner.Must(t, `lock(); write("a", "winner")`)
	laptop.Thaw()

	keeper.Must(t, `write("b")`)
	startDirLocker(t, server.Path("untouched")).Want(t, `lock(); write("b")`, "EAGAIN")
	loser.Want(t, `write("a")`, "EIO")
	loser.Want(t, `os.remove(path + "/a")`, "EIO")
	winner.Want(t, `open(path + "/a").read()`, "winner")
}
