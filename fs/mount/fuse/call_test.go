//go:build linux

package fuse

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs/fstest"
)

func TestDyingThreadIsDetectedFromProcStatus(t *testing.T) {
	const lives = "Name:\tcp\nState:\tD (disk sleep)\nPPid:\t77\nKthread:\t0\n" +
		"VmSize:\t 12 kB\nSigPnd:\t%s\nShdPnd:\t%s\n"
	const none, kill, interrupt = "0000000000000000", "0000000000000100", "0000000000000002"
	for _, c := range []struct {
		text           string
		killed, ending bool
	}{
		{fmt.Sprintf(lives, none, none), false, false},
		{fmt.Sprintf(lives, kill, none), true, false},
		{fmt.Sprintf(lives, none, kill), true, false},
		{fmt.Sprintf(lives, interrupt, interrupt), false, false}, // the program has a handler
		{"Name:\tcp\nPPid:\t77\nSigPnd:\t" + none + "\n", false, true},
		{"Name:\tnfsd\nPPid:\t2\nSigPnd:\t" + none + "\n", false, false},
		{"Name:\tnfsd\nPPid:\t77\nKthread:\t1\nSigPnd:\t" + none + "\n", false, false},
		{"", false, false},
	} {
		if killed, ending := parseDyingStatus(c.text); killed != c.killed || ending != c.ending {
			t.Errorf("%q: killed %v, ending %v", c.text, killed, ending)
		}
	}

	if isDying(uint32(os.Getpid())) || isDying(0) || isDying(1<<31) {
		t.Error("a thread that lives or does not exist is taken for a dying one")
	}
}

// Contexts derived from a call end with it. An answered call leaves nothing behind.
func TestRequestContextCancelsChildrenAndUnregisters(t *testing.T) {
	r := newRawFS(nil)
	c := r.newRequestCtx(&fuse.InHeader{Caller: fuse.Caller{Pid: 1}})
	if c.Err() != nil || len(r.waitingRequests.all()) != 0 {
		t.Error("a call is recorded although no caller waits")
	}

	derived, cancel := context.WithTimeout(c, time.Hour)
	defer cancel()
	if len(r.waitingRequests.all()) != 1 {
		t.Error("a call with a waiting caller is not recorded")
	}

	c.stop()
	<-derived.Done()
	if c.Err() != context.Canceled {
		t.Error(c.Err())
	}

	c.end()
	if len(r.waitingRequests.all()) != 0 {
		t.Error("an answered call is still recorded")
	}
}

// Ctrl-C ends a program whose request waits for ever. A signal with a handler does not make the call fail.
func TestSIGINTEndsWaitingProgramUnlessHandled(t *testing.T) {
	asked, answer := make(chan struct{}, 1), make(chan struct{})
	release := sync.OnceFunc(func() { close(answer) })
	defer release()
	s, _ := mountDriveWith(t, Options{}, func(d *fstest.Drive) {
		d.Blocks.OnWrite = func([]byte) error {
			select {
			case asked <- struct{}{}:
			default:
			}
			<-answer
			return nil
		}
	})

	// Its write waits when it closes the file.
	start := func(script string) (*exec.Cmd, chan error) {
		cmd := exec.Command("sh", "-c", script, "sh", filepath.Join(s.Point(), "f"))
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		ended := make(chan error, 1)
		go func() { ended <- cmd.Wait() }()
		return cmd, ended
	}

	killed, ended := start(`exec cp /proc/self/stat "$1"`)
	<-asked
	killed.Process.Signal(syscall.SIGINT)
	<-ended
	if st := killed.ProcessState.Sys().(syscall.WaitStatus); !st.Signaled() {
		t.Errorf("interrupted: %v", killed.ProcessState)
	}

	waits, ended := start(`trap : INT; echo hello >"$1"x`)
	<-asked
	waits.Process.Signal(syscall.SIGINT)
	if !stillWaitsForReply(t, s, waits.Process.Pid) {
		t.Error("with a handler: close returned before the bytes were written")
	}

	release()
	if err := <-ended; err != nil {
		t.Errorf("with a handler: %v", err)
	}
	if got, err := os.ReadFile(filepath.Join(s.Point(), "fx")); err != nil || string(got) != "hello\n" {
		t.Errorf("%q, %v", got, err)
	}
}

// A program that exits without closing its file waits for its bytes, as it would in close(2). A killed program does not
// wait.
func TestExitWaitsForWrittenFiles(t *testing.T) {
	asked, answer := make(chan struct{}, 2), make(chan struct{})
	release := sync.OnceFunc(func() { close(answer) })
	defer release()
	s, _ := mountDriveWith(t, Options{}, func(d *fstest.Drive) {
		d.Blocks.OnWrite = func([]byte) error {
			asked <- struct{}{}
			<-answer
			return nil
		}
	})

	start := func(name, last string) chan error {
		cmd := exec.Command("sh", "-c", `exec >"$1"; echo hello; `+last, "sh", filepath.Join(s.Point(), name))
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		ended := make(chan error, 1)
		go func() { ended <- cmd.Wait() }()
		<-asked
		return ended
	}

	if err := <-start("killed", "kill -9 $$"); err == nil {
		t.Error("the killed program reported success")
	}

	ended := start("done", "")
	select {
	case err := <-ended:
		t.Errorf("the program ended (%v) before its bytes were written", err)
	case <-time.After(4 * dyingPollInterval): // long enough for some checks
		release()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
}

// stillWaitsForReply reports whether a process still waits for its reply after the daemon got the kernel's INTERRUPT.
// After a signal the process waits for nothing else, and the kernel sends INTERRUPT before other requests.
func stillWaitsForReply(t *testing.T, s *Server, pid int) bool {
	t.Helper()
	processState := func() (yes, gone bool) {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		return strings.Contains(string(text), "State:\tD"), err != nil || strings.Contains(string(text), "State:\tZ")
	}

	for yes, gone := processState(); !yes; yes, gone = processState() {
		if gone {
			return false
		}
	}

	for range 1000 { // the kernel may need this long to act on the signal
		var st unix.Statfs_t
		if err := unix.Statfs(s.Point(), &st); err != nil {
			t.Fatal(err)
		}
	}
	yes, _ := processState()
	return yes
}
