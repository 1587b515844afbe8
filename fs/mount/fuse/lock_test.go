//go:build linux

package fuse

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/net/testenv"
)

// lockClient is another process that locks files on command, because the owner of a POSIX lock is a process.
type lockClient struct {
	t   *testing.T
	cmd *exec.Cmd
	in  io.WriteCloser
	out *bufio.Reader
}

// startLockClient starts a lockClient whose working directory is dir.
func startLockClient(t *testing.T, dir string) *lockClient {
	t.Helper()
	c := &lockClient{t: t, cmd: exec.Command(os.Args[0])}
	c.cmd.Env = append(os.Environ(), "LOCK_PROGRAM="+dir)
	c.cmd.Stderr = os.Stderr

	var err error
	c.in, err = c.cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := c.cmd.StdoutPipe()
	if err == nil {
		err = c.cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}

	c.out = bufio.NewReader(out)
	t.Cleanup(c.stop)
	return c
}

// stop lets the process exit by itself.
func (c *lockClient) stop() {
	c.in.Close()
	c.cmd.Wait()
}

// send sends a command; receive returns the result.
func (c *lockClient) send(line string, a ...any) {
	c.t.Helper()
	if _, err := fmt.Fprintf(c.in, line+"\n", a...); err != nil {
		c.t.Fatal(err)
	}
}

func (c *lockClient) receive() string {
	c.t.Helper()
	s, err := c.out.ReadString('\n')
	if err != nil {
		c.t.Fatal(err)
	}
	return strings.TrimSpace(s)
}

// requireResult runs a command and fails the test unless the result is want.
func (c *lockClient) requireResult(want, line string, a ...any) {
	c.t.Helper()
	c.send(line, a...)
	if got := c.receive(); got != want {
		c.t.Fatalf("%s: %s, want %s", fmt.Sprintf(line, a...), got, want)
	}
}

// runLockClient is the main function of a lockClient. Lines: open N FILE r|rw, close N, posix|ofd N r|w|u FROM LEN
// [wait], flock N r|w|u [wait], get N r|w FROM LEN, fork N.
func runLockClient(dir string) {
	if err := os.Chdir(dir); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}

	fds := map[string]int{}
	in := bufio.NewScanner(os.Stdin)
	for in.Scan() {
		fmt.Println(runLockCommand(fds, strings.Fields(in.Text())))
	}
}

var inheritedFiles []*os.File

func runLockCommand(fds map[string]int, words []string) string {
	fd := fds[words[1]]
	wait := words[len(words)-1] == "wait"
	var err error
	switch words[0] {
	case "open":
		flags := map[string]int{"r": unix.O_RDONLY, "rw": unix.O_RDWR}[words[3]]
		fds[words[1]], err = unix.Open(words[2], flags|unix.O_CREAT|unix.O_CLOEXEC, 0o644)
	case "close":
		err = unix.Close(fd)
	case "fork": // a child that also has the descriptor, until its input ends with this program
		cmd := exec.Command("cat")
		inheritedFiles = append(inheritedFiles, os.NewFile(uintptr(fd), "f")) // or the garbage collector would close it
		cmd.ExtraFiles = inheritedFiles[len(inheritedFiles)-1:]
		if _, err = cmd.StdinPipe(); err == nil {
			err = cmd.Start()
		}
	case "flock":
		how := map[string]int{"r": unix.LOCK_SH, "w": unix.LOCK_EX, "u": unix.LOCK_UN}[words[2]]
		if !wait {
			how |= unix.LOCK_NB
		}
		err = unix.Flock(fd, how)
	default:
		lock := unix.Flock_t{
			Type:   map[string]int16{"r": unix.F_RDLCK, "w": unix.F_WRLCK, "u": unix.F_UNLCK}[words[2]],
			Whence: io.SeekStart,
		}
		fmt.Sscan(words[3], &lock.Start)
		fmt.Sscan(words[4], &lock.Len)
		cmd := map[string]int{"posix": unix.F_SETLK, "ofd": unix.F_OFD_SETLK, "get": unix.F_GETLK}[words[0]]
		if wait {
			cmd++ // F_SETLKW, F_OFD_SETLKW
		}
		if err = unix.FcntlFlock(uintptr(fd), cmd, &lock); err == nil &&
			words[0] == "get" && lock.Type != unix.F_UNLCK {
			return fmt.Sprintf("%s %d %d %d",
				map[int16]string{unix.F_RDLCK: "r", unix.F_WRLCK: "w"}[lock.Type], lock.Start, lock.Len, lock.Pid)
		}
	}

	if err != nil {
		return unix.ErrnoName(err.(syscall.Errno))
	}
	return "ok"
}

// countLockWaiters returns the number of requests that wait for a lock of the file name.
func countLockWaiters(t *testing.T, d *fstest.Drive, name string) int {
	t.Helper()
	v, err := d.Meta.At(0)
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	st, err := v.Lookup(meta.Root, name)
	if err != nil {
		t.Fatal(err)
	}
	locks, err := v.Locks(st.Ino)
	if err != nil {
		t.Fatal(err)
	}
	return len(locks.Waits)
}

// sendAndAwaitQueued sends a command that must wait, and returns when its request is queued.
func (c *lockClient) sendAndAwaitQueued(d *fstest.Drive, name, line string) {
	c.t.Helper()
	n := countLockWaiters(c.t, d, name)
	c.send(line)
	for countLockWaiters(c.t, d, name) == n {
		time.Sleep(time.Millisecond)
	}
}

func TestFileLocksFollowPosixAcrossProcesses(t *testing.T) {
	s, d := mountDriveWith(t, Options{}, func(d *fstest.Drive) { d.Meta.Machine().Subscribe(changeForwarder{d}) })
	startClients := func(t *testing.T, name string) (a, b, c *lockClient) {
		a = startLockClient(t, s.Point())
		b = startLockClient(t, s.Point())
		c = startLockClient(t, s.Point())
		for _, client := range []*lockClient{a, b, c} {
			client.requireResult("ok", "open f %s rw", name)
		}
		return a, b, c
	}

	t.Run("posix", func(t *testing.T) {
		a, b, _ := startClients(t, "posix")
		a.requireResult("ok", "posix f w 0 10")
		a.requireResult("ok", "posix f r 4 2") // splits
		b.requireResult("EAGAIN", "posix f w 0 1")
		b.requireResult("ok", "posix f r 4 2")
		b.requireResult("ok", "posix f w 10 0") // to the end of the file
		a.requireResult(fmt.Sprint("w 10 0 ", b.cmd.Process.Pid), "get f r 5 1000")
		b.requireResult(fmt.Sprint("w 0 4 ", a.cmd.Process.Pid), "get f w 0 4")

		a.requireResult("EAGAIN", "posix f w 4 1")
		b.requireResult("ok", "posix f u 0 0")
		a.requireResult("ok", "posix f w 4 2") // the parts merge again
		b.requireResult(fmt.Sprint("w 0 10 ", a.cmd.Process.Pid), "get f r 4 1")
		a.stop() // exit(2) closes its files
		b.requireResult("ok", "get f w 0 0")
	})

	t.Run("close", func(t *testing.T) {
		a, b, _ := startClients(t, "close")
		a.requireResult("ok", "open g close r")
		a.requireResult("ok", "posix f w 0 10")
		a.requireResult("ok", "open h close r")
		a.requireResult("ok", "close h") // closing any descriptor of the file ends its POSIX locks
		b.requireResult("ok", "posix f w 0 10")
		b.requireResult("ok", "posix f u 0 0")

		a.requireResult("ok", "posix g r 0 10") // its close sends no FLUSH
		b.requireResult("EAGAIN", "posix f w 0 10")
		a.requireResult("ok", "close g")
		b.requireResult("ok", "posix f w 0 10 wait")
	})

	t.Run("fork", func(t *testing.T) {
		a, b, _ := startClients(t, "fork")
		a.requireResult("ok", "posix f w 0 10")
		a.requireResult("ok", "fork f") // the child holds no locks, so closing its files ends none
		b.requireResult("EAGAIN", "posix f w 0 10")
		a.requireResult("ok", "close f") // though the child still has it open
		b.requireResult("ok", "posix f w 0 10")
	})

	t.Run("ofd", func(t *testing.T) {
		a, b, _ := startClients(t, "ofd")
		a.requireResult("ok", "open g ofd rw")
		a.requireResult("ok", "ofd f w 0 10")
		a.requireResult("EAGAIN", "ofd g w 5 10") // of the same process
		b.requireResult("EAGAIN", "posix f r 9 1")
		a.requireResult("ok", "close g") // another open of the file, which holds no lock
		b.requireResult("EAGAIN", "ofd f r 9 1")

		b.send("ofd f r 9 1 wait")
		a.requireResult("ok", "close f")
		if got := b.receive(); got != "ok" {
			t.Fatal(got)
		}
	})

	t.Run("flock", func(t *testing.T) {
		a, b, c := startClients(t, "flock")
		a.requireResult("ok", "flock f r")
		b.requireResult("ok", "flock f r")
		c.requireResult("EAGAIN", "flock f w")
		c.requireResult("ok", "posix f w 0 0") // the two kinds are independent

		c.sendAndAwaitQueued(d, "flock", "flock f w wait")
		a.requireResult("ok", "flock f u")
		b.stop() // without an explicit unlock
		if got := c.receive(); got != "ok" {
			t.Fatal(got)
		}

		a.requireResult("EAGAIN", "flock f r")
		c.stop()
		a.requireResult("ok", "flock f w wait")
	})

	t.Run("wait", func(t *testing.T) {
		a, b, c := startClients(t, "wait")
		a.requireResult("ok", "posix f w 0 10")
		b.sendAndAwaitQueued(d, "wait", "posix f w 0 1 wait")
		c.sendAndAwaitQueued(d, "wait", "posix f w 0 1 wait")

		for range 5 { // Go's runtime handles it, like a program with SA_RESTART
			b.cmd.Process.Signal(unix.SIGURG)
		}
		c.cmd.Process.Kill()
		for countLockWaiters(t, d, "wait") != 1 {
			time.Sleep(time.Millisecond)
		}

		a.requireResult("ok", "posix f u 0 0")
		if got := b.receive(); got != "ok" {
			t.Fatal(got)
		}
	})

	t.Run("interrupt", func(t *testing.T) {
		a, _, _ := startClients(t, "interrupt")
		a.requireResult("ok", "flock f w")
		start := time.Now()
		// The alarm of flock ends its wait.
		err := exec.Command("flock", "-w", "0.1", filepath.Join(s.Point(), "interrupt"), "true").Run()
		if exit, ok := err.(*exec.ExitError); !ok || exit.ExitCode() != 1 {
			t.Fatalf("%v after %v", err, time.Since(start))
		}
		if n := countLockWaiters(t, d, "interrupt"); n != 0 {
			t.Fatalf("%d requests still wait", n)
		}
	})

	t.Run("deadlock", func(t *testing.T) {
		a, b, _ := startClients(t, "deadlock")
		a.requireResult("ok", "posix f w 0 1")
		b.requireResult("ok", "posix f w 1 1")
		a.sendAndAwaitQueued(d, "deadlock", "posix f w 1 1 wait")
		b.requireResult("EDEADLK", "posix f w 0 1 wait")
		b.requireResult("ok", "posix f u 1 1")
		if got := a.receive(); got != "ok" {
			t.Fatal(got)
		}
	})

	t.Run("bounds", func(t *testing.T) {
		testenv.NeedAll(t, "it takes all locks that a file may have")
		a, _, _ := startClients(t, "bounds")
		for i := range meta.FileLocksMax {
			a.requireResult("ok", "posix f w %d 1", 2*i)
		}
		a.requireResult("ENOLCK", "posix f w 100000 1")
		a.requireResult("ok", "posix f u 0 0")
		a.requireResult("ok", "posix f w 100000 1")
	})
}
