package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/cmd/internal/host/pidlock"
)

// openTerminal opens a pseudo-terminal. The master end plays the user, and the slave end is for the program.
func openTerminal(t *testing.T) (master, slave *os.File) {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skip(err)
	}
	t.Cleanup(func() { master.Close() })

	number, err := unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	slave, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	return master, slave
}

// Closing the terminal ends the peer like SIGTERM. The daemon ends by itself, without being killed.
func TestClosingTerminalStopsPeer(t *testing.T) {
	dir := installPrograms(t)
	data := filepath.Join(t.TempDir(), "data")
	master, slave := openTerminal(t)

	up := exec.Command(filepath.Join(dir, "dfsd"), peerArgs("up", data)...)
	up.Stdin = slave
	up.Stdout = slave
	up.Stderr = slave
	up.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := up.Start(); err != nil {
		t.Fatal(err)
	}
	defer up.Process.Kill()
	slave.Close()

	output := ""
	buf := make([]byte, 4096)
	for !strings.Contains(output, "join from another machine") {
		n, err := master.Read(buf)
		if err != nil {
			t.Fatalf("%v after %q", err, output)
		}
		output += string(buf[:n])
	}

	master.Close() // the kernel sends SIGHUP to the terminal's session
	if err := up.Wait(); err != nil {
		t.Errorf("dfsd up: %v", err)
	}
	if pid := pidlock.Holder(filepath.Join(data, peerdir.ServeLock)); pid != 0 {
		t.Errorf("the daemon %d still runs", pid)
	}
}

// With nohup the peer continues after the terminal is closed, because both processes leave SIGHUP ignored.
func TestPeerUnderNohupIgnoresSIGHUP(t *testing.T) {
	dir := installPrograms(t)
	data := filepath.Join(t.TempDir(), "data")
	up := exec.Command("sh", append([]string{"-c", `trap "" HUP; exec "$0" "$@"`, filepath.Join(dir, "dfsd")},
		peerArgs("up", data)...)...)
	if err := up.Start(); err != nil {
		t.Fatal(err)
	}
	defer up.Process.Kill()

	eventually(t, "it serves", func() bool { return remembersPort(data) })
	for _, lock := range []string{peerconf.UpLock, peerdir.ServeLock} {
		if pid := pidlock.Holder(filepath.Join(data, lock)); !ignoresHangups(t, pid) {
			t.Errorf("the holder of %s, process %d, ends on SIGHUP", lock, pid)
		}
	}

	up.Process.Signal(syscall.SIGTERM)
	if err := up.Wait(); err != nil {
		t.Errorf("dfsd up: %v", err)
	}
}

func ignoresHangups(t *testing.T, pid int) bool {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	_, mask, _ := strings.Cut(string(status), "SigIgn:\t")
	mask, _, _ = strings.Cut(mask, "\n")
	bits, err := strconv.ParseUint(mask, 16, 64)
	if err != nil {
		t.Fatal(err)
	}
	return bits&(1<<(syscall.SIGHUP-1)) != 0
}

// remembersPort reports whether `dfsd up` has seen the peer in data serve. It prints its first lines after that.
func remembersPort(data string) bool {
	flags, err := os.ReadFile(filepath.Join(data, "flags.json"))
	return err == nil && strings.Contains(string(flags), "127.0.0.1:43210")
}

// If the reader of a peer's output has closed the pipe, the peer continues, and ends as usual.
func TestPeerSurvivesClosedOutputPipe(t *testing.T) {
	dir := installPrograms(t)
	data := filepath.Join(t.TempDir(), "data")
	up := exec.Command(filepath.Join(dir, "dfsd"), peerArgs("up", data)...)
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}

	reader.Close()
	up.Stdout = writer
	up.Stderr = writer
	if err := up.Start(); err != nil {
		t.Fatal(err)
	}
	defer up.Process.Kill()
	writer.Close()

	eventually(t, "it serves", func() bool { return remembersPort(data) })
	up.Process.Signal(syscall.SIGTERM)
	if err := up.Wait(); err != nil {
		t.Errorf("dfsd up: %v", err)
	}
}

// terminalSession is a program on a terminal.
type terminalSession struct {
	t        *testing.T
	cmd      *exec.Cmd
	keyboard *os.File
	output   string
}

func startOnTerminal(t *testing.T, dir string, args ...string) *terminalSession {
	t.Helper()
	master, slave := openTerminal(t)

	session := &terminalSession{t: t, cmd: exec.Command(filepath.Join(dir, "dfsd"), args...), keyboard: master}
	session.cmd.Stdin = slave
	session.cmd.Stdout = slave
	session.cmd.Stderr = slave
	session.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := session.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { session.cmd.Process.Kill() })
	slave.Close()
	return session
}

// readUntil reads until the terminal shows a text.
func (s *terminalSession) readUntil(text string) {
	s.t.Helper()
	for buf := make([]byte, 4096); !strings.Contains(s.output, text); {
		n, err := s.keyboard.Read(buf)
		if err != nil {
			s.t.Fatalf("%v after %q, want %q", err, s.output, text)
		}
		s.output += string(buf[:n])
	}
}

// On a terminal, a passphrase is asked for and not shown.
func TestPassphraseIsNotEchoed(t *testing.T) {
	dir := installPrograms(t)
	data := filepath.Join(t.TempDir(), "data")
	up := startOnTerminal(t, dir, append(peerArgs("up", data), "--unlock")...)
	up.readUntil("new passphrase: ")
	fmt.Fprintln(up.keyboard, "horse")
	up.readUntil("once more: ")
	fmt.Fprintln(up.keyboard, "cow")
	up.readUntil("differ")
	if strings.Contains(up.output, "horse") || strings.Contains(up.output, "cow") {
		t.Errorf("the terminal shows %q", up.output)
	}
	if err := up.cmd.Wait(); err == nil {
		t.Error("two different passphrases were accepted")
	}

	// The next passphrase may be typed while the present one is still checked.
	first := startDfsd(t, dir, "first\n", append(peerArgs("up", data), "--unlock")...)
	eventually(t, "it serves", func() bool { return strings.Contains(first.stdout(), "status page") })
	first.cmd.Process.Signal(syscall.SIGTERM)
	first.waitForExit(t)

	lock := startOnTerminal(t, dir, "lock", "--data", data)
	lock.readUntil("present passphrase: ")
	fmt.Fprintln(lock.keyboard, "first")

	prompted := make(chan struct{})
	go func() {
		defer close(prompted)
		lock.readUntil("new passphrase: ")
	}()
	typing := time.NewTicker(time.Millisecond)
	defer typing.Stop()
	for done := false; !done; {
		select {
		case <-prompted:
			done = true
		case <-typing.C:
			fmt.Fprint(lock.keyboard, "Z")
		}
	}

	if strings.Contains(lock.output, "Z") {
		t.Errorf("the terminal shows %q", lock.output)
	}
}
