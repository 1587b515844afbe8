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
	"dfs/net/procstat"
)

func TestDyingThreadIsDetectedFromProcStatus(t *testing.T) {
	const statusFormat = "Name:\tcp\nState:\tD (disk sleep)\nPPid:\t77\nKthread:\t0\n" +
		"VmSize:\t 12 kB\nSigPnd:\t%s\nShdPnd:\t%s\n"
	const none, kill, interrupt = "0000000000000000", "0000000000000100", "0000000000000002"
	for _, c := range []struct {
		text           string
		killed, ending bool
	}{
		{fmt.Sprintf(statusFormat, none, none), false, false},
		{fmt.Sprintf(statusFormat, kill, none), true, false},
		{fmt.Sprintf(statusFormat, none, kill), true, false},
		{fmt.Sprintf(statusFormat, interrupt, interrupt), false, false}, // the program has a handler
		{"Name:\tcp\nPPid:\t77\nSigPnd:\t" + none + "\n", false, true},
		{"Name:\tnfsd\nPPid:\t2\nSigPnd:\t" + none + "\n", false, false},
		{"Name:\tnfsd\nPPid:\t77\nKthread:\t1\nSigPnd:\t" + none + "\n", false, false},
		{"", false, false},
	} {
		if killed, ending := parseDyingStatus(procstat.Status(c.text)); killed != c.killed || ending != c.ending {
			t.Errorf("%q: killed %v, ending %v", c.text, killed, ending)
		}
	}

	if isDying(uint32(os.Getpid())) || isDying(0) || isDying(1<<31) {
		t.Error("a thread that lives or does not exist is taken for a dying one")
	}
}

// Contexts derived from a call end with it. An answered call leaves nothing behind.
func TestRequestContextCancelsChildrenAndUnregisters(t *testing.T) {
	raw := newRawFS(nil)
	requestCtx := raw.newRequestCtx(&fuse.InHeader{Caller: fuse.Caller{Pid: 1}})
	if requestCtx.Err() != nil || len(raw.waitingRequests.all()) != 0 {
		t.Error("a call is recorded although no caller waits")
	}

	derived, cancel := context.WithTimeout(requestCtx, time.Hour)
	defer cancel()
	if len(raw.waitingRequests.all()) != 1 {
		t.Error("a call with a waiting caller is not recorded")
	}

	requestCtx.stop()
	<-derived.Done()
	if requestCtx.Err() != context.Canceled {
		t.Error(requestCtx.Err())
	}

	requestCtx.end()
	if len(raw.waitingRequests.all()) != 0 {
		t.Error("an answered call is still recorded")
	}
}

// Ctrl-C ends a program whose request waits for ever. A signal with a handler does not make the call fail.
func TestSIGINTEndsWaitingProgramUnlessHandled(t *testing.T) {
	writeStarted, writeAllowed := make(chan struct{}, 1), make(chan struct{})
	releaseWrites := sync.OnceFunc(func() { close(writeAllowed) })
	defer releaseWrites()
	s, _ := mountDriveWith(t, Options{}, func(d *fstest.Drive) {
		d.Blocks.OnWrite = func([]byte) error {
			select {
			case writeStarted <- struct{}{}:
			default:
			}
			<-writeAllowed
			return nil
		}
	})

	// The started program blocks in close until releaseWrites is called.
	startWriter := func(script string) (*exec.Cmd, chan error) {
		cmd := exec.Command("sh", "-c", script, "sh", filepath.Join(s.Point(), "f"))
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		exited := make(chan error, 1)
		go func() { exited <- cmd.Wait() }()
		return cmd, exited
	}

	plainWriter, exited := startWriter(`exec cp /proc/self/stat "$1"`)
	<-writeStarted
	plainWriter.Process.Signal(syscall.SIGINT)
	<-exited
	if st := plainWriter.ProcessState.Sys().(syscall.WaitStatus); !st.Signaled() {
		t.Errorf("interrupted: %v", plainWriter.ProcessState)
	}

	trappingWriter, exited := startWriter(`trap : INT; echo hello >"$1"x`)
	<-writeStarted
	trappingWriter.Process.Signal(syscall.SIGINT)
	if !stillWaitsForReply(t, s, trappingWriter.Process.Pid) {
		t.Error("with a handler: close returned before the bytes were written")
	}

	releaseWrites()
	if err := <-exited; err != nil {
		t.Errorf("with a handler: %v", err)
	}
	if got, err := os.ReadFile(filepath.Join(s.Point(), "fx")); err != nil || string(got) != "hello\n" {
		t.Errorf("%q, %v", got, err)
	}
}

// A program that exits without closing its file waits for its bytes, as it would in close(2). A killed program does not
// wait.
func TestExitWaitsForWrittenFiles(t *testing.T) {
	writeStarted, writeAllowed := make(chan struct{}, 2), make(chan struct{})
	releaseWrites := sync.OnceFunc(func() { close(writeAllowed) })
	defer releaseWrites()
	s, _ := mountDriveWith(t, Options{}, func(d *fstest.Drive) {
		d.Blocks.OnWrite = func([]byte) error {
			writeStarted <- struct{}{}
			<-writeAllowed
			return nil
		}
	})

	startWriter := func(name, lastCommand string) chan error {
		cmd := exec.Command("sh", "-c", `exec >"$1"; echo hello; `+lastCommand, "sh", filepath.Join(s.Point(), name))
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		exited := make(chan error, 1)
		go func() { exited <- cmd.Wait() }()
		<-writeStarted
		return exited
	}

	if err := <-startWriter("killed", "kill -9 $$"); err == nil {
		t.Error("the killed program reported success")
	}

	exited := startWriter("done", "")
	select {
	case err := <-exited:
		t.Errorf("the program ended (%v) before its bytes were written", err)
	case <-time.After(4 * dyingPollInterval): // long enough for some checks
		releaseWrites()
		if err := <-exited; err != nil {
			t.Error(err)
		}
	}
}

// stillWaitsForReply reports whether a process still waits for its reply after the daemon got the kernel's INTERRUPT.
// After a signal the process waits for nothing else, and the kernel sends INTERRUPT before other requests.
func stillWaitsForReply(t *testing.T, s *Server, pid int) bool {
	t.Helper()
	processState := func() (waiting, exited bool) {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		return strings.Contains(string(text), "State:\tD"), err != nil || strings.Contains(string(text), "State:\tZ")
	}

	for waiting, exited := processState(); !waiting; waiting, exited = processState() {
		if exited {
			return false
		}
	}

	for range 1000 { // the kernel may need this long to act on the signal
		var st unix.Statfs_t
		if err := unix.Statfs(s.Point(), &st); err != nil {
			t.Fatal(err)
		}
	}
	waiting, _ := processState()
	return waiting
}
