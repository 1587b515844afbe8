//go:build linux

package fuse

import (
	"context"
	"encoding/binary"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs/coherence"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/meta"
	"dfs/fs/mount/echo"
	"dfs/fs/mount/mounttest"
	"dfs/fs/vfs"
	"dfs/net/fault"
	"dfs/net/testenv"
)

func (r *echoRig) repeatOnceVacant(call echo.CallKind, from, to string) (err error) {
	waitUntil(r.t, "a vacant directory", func() bool {
		err = r.repeatCall(call, from, to)
		return err != echo.Busy
	})
	return err
}

// hideDescriptor keeps a descriptor in a socket, where /proc does not show it, until the returned function is called.
func (r *echoRig) hideDescriptor(f *os.File) func() *os.File {
	sockets, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	r.must(err)
	rights := unix.UnixRights(int(f.Fd()))
	r.must(unix.Sendmsg(sockets[0], nil, rights, nil, 0), f.Close(), unix.Close(sockets[0]))
	r.t.Cleanup(func() { unix.Close(sockets[1]); f.Close() })
	return func() *os.File {
		_, _, _, _, err := unix.Recvmsg(sockets[1], nil, rights, unix.MSG_CMSG_CLOEXEC)
		r.must(err)
		f = os.NewFile(uintptr(binary.NativeEndian.Uint32(rights[unix.CmsgLen(0):])), f.Name())
		return f
	}
}

// Rule 5 of echo/DESIGN.md: a step must not drop a name that the kernel still uses.
func TestEchoWaitsOnlyForProgramsInTheDirectory(t *testing.T) {
	r := startEchoRig(t, Options{})
	r.queueCreateEvent("d/dir")
	expectEvents := r.watchEvents(r.path("d"), r.path("d/dir"))
	recoverDescriptor := r.hideDescriptor(r.open("d/dir", unix.O_PATH))

	shell := exec.CommandContext(t.Context(), "sh", "-c", `cd "$0"; echo; exec sleep 600`, r.path("d/dir"))
	shellOut, err := shell.StdoutPipe()
	r.must(err, shell.Start())
	_, err = shellOut.Read(make([]byte, 1))
	r.expectError(r.repeatCall(echo.Create, "", "d/dir"), echo.Busy)
	r.must(err, shell.Process.Kill())
	_ = shell.Wait()

	r.must(r.repeatOnceVacant(echo.Create, "", "d/dir"), r.repeatOnceVacant(echo.Move, "d/olddir", "d/dir"))
	expectEvents("CREATE dir/, FROM olddir/, TO dir/")
	r.expectNameKept(recoverDescriptor())

	r.setHook(func(req *requestBuffer) []byte { // as for a program outside the daemon's container
		if h := requestAs[fuse.InHeader](req); h.Pid != r.thread.Load() {
			h.Pid = 0
		}
		return r.intercept(req)
	})
	r.must(unix.Access(r.path("d/dir"), unix.F_OK))
	r.expectError(r.repeatCall(echo.Create, "", "d/dir"), echo.InUse)
}

// Rule 5. Neither fchdir nor "cd .." asks the daemon for the name.
func TestEchoWaitsForProgramsThatNeedNoLookUp(t *testing.T) {
	r := startEchoRig(t, Options{})
	r.queueCreateEvent("d/dir")
	r.must(os.Mkdir(r.path("d/dir/sub"), 0o755), os.Mkdir(r.path("dir"), 0o755))
	r.open("dir", unix.O_PATH) // another directory with the same name does not count

	for _, name := range []string{"d/dir", "d/dir/sub"} {
		f := r.open(name, unix.O_PATH)
		r.expectError(r.repeatCall(echo.Create, "", "d/dir"), echo.Busy)
		r.must(f.Close())
	}

	shell := exec.CommandContext(t.Context(), "sh", "-c", `cd "$0"; echo; exec sleep 600`, r.path("d/dir/sub"))
	shellOut, err := shell.StdoutPipe()
	r.must(err, shell.Start())
	_, err = shellOut.Read(make([]byte, 1))
	r.expectError(r.repeatCall(echo.Create, "", "d/dir"), echo.Busy)

	r.must(err, shell.Process.Kill())
	_ = shell.Wait()
	r.must(r.repeatOnceVacant(echo.Create, "", "d/dir"))
}

// Rule 5. A shell enters and leaves the directory all the time.
func TestEchoKeepsWorkingDirectoryOfEnteringProgram(t *testing.T) {
	r := startEchoRig(t, Options{})
	r.queueCreateEvent("d/dir")
	var complaints strings.Builder
	shell := exec.CommandContext(t.Context(), "sh", "-c",
		`while cd -P "$0"; do [ "$PWD" = "$0" ] || echo "in $PWD"; cd /; done`, r.path("d/dir"))
	shell.Stdout, shell.Stderr = &complaints, &complaints
	r.must(shell.Start())

	for range testenv.ByTier(10, 20, 500) {
		r.must(r.repeatOnceVacant(echo.Create, "", "d/dir"))
	}

	r.must(shell.Process.Kill())
	_ = shell.Wait()
	if complaints.Len() > 0 {
		t.Error(&complaints)
	}
}

// Rule 7: programs get no CLOSE_WRITE, because their start would fail with ETXTBSY meanwhile.
func TestEchoClosesExecutableFilesThatAreNoPrograms(t *testing.T) {
	r := startEchoRig(t, Options{})
	zipHeader := "PK\x03\x04" + string(make([]byte, 26))
	r.must(r.remote.Chmod("d/file", 0o755))

	for head, want := range map[string]error{
		"ID3\x04":                  nil,
		"%PDF-1.7":                 nil,
		"\x00\x00\x00\x20ftypM4A ": nil,
		zipHeader + "mimetype":     nil,
		"\x7fELF":                  echo.InUse,
		"MZ":                       echo.InUse,
		"cat ftypes":               echo.InUse,
		zipHeader + "META-INF/":    echo.InUse,
	} {
		writeFile(t, r.remoteFS, "d/file", head)
		checkLogUnchanged := r.watchLogGrowth()
		r.expectError(r.repeatCall(echo.Close, "", "d/file"), want)
		checkLogUnchanged()
	}
}

// stallingDriver blocks reads while stalled is set.
type stallingDriver struct {
	coherencetest.SingleMount
	stalled *atomic.Bool
}

func (d stallingDriver) Read(
	ctx context.Context, o coherence.CachedObject, fn func(meta.View) error,
) (time.Duration, error) {
	if d.stalled.Load() {
		<-ctx.Done()
		return 0, fault.Canceled
	}
	return d.SingleMount.Read(ctx, o, fn)
}

// Rule 8: no step delays a reload.
func TestWaitingEchoDoesNotBlockReload(t *testing.T) {
	mounttest.NeedFUSE(t)
	r := newEchoRig(t)
	stalled := new(atomic.Bool)
	d := r.drive
	d.FS = d.NewPlainFSOn(d.Meta, d.Blocks, stallingDriver{coherencetest.SingleMount{Store: d.Meta}, stalled},
		vfs.Options{})

	r.mount(t.TempDir(), Options{})
	defer r.serve()()
	defer stalled.Store(false)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()

	r.must(r.repeatCall(echo.Touch, "", "."))
	stalled.Store(true)
	go r.Repeat(ctx, r.newStep(echo.Create, "", "d/dir"))
	waitUntil(t, "the step to wait", func() bool { return len(r.raw.waitingRequests.all()) > 0 })

	drainedErr := os.ErrProcessDone // ends the hand-over when no request is left
	r.expectError(r.HandOver(ctx, func(context.Context) error { return drainedErr }), drainedErr)
}
