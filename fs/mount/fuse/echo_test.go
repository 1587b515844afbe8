//go:build linux

package fuse

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs/meta"
	"dfs/fs/mount/echo"
	"dfs/net/testenv"
)

// The numbers of the rules are those in DESIGN.md of fs/mount/echo. echo_crash_test.go has rule 1.

func (r *echoRig) repeatEachCall() {
	defer r.watchLogGrowth()()
	expectEvents := r.watchEvents(r.path("d"), r.path("e"))
	for _, c := range echoCalls {
		r.must(r.repeatCall(c.call, c.from, c.to))
		expectEvents(c.events)
	}
}

func TestEchoCausesEventsAndNoChange(t *testing.T) {
	r := startEchoRig(t, Options{})
	r.repeatEachCall()
	if got, _ := r.Watches(); !maps.Equal(got, map[meta.Ino]bool{r.inode("d").Ino: true, r.inode("e").Ino: true}) {
		t.Errorf("the watches are %v", got)
	}

	expectEvents := r.watchEvents(r.point)
	for _, name := range []string{phantomName, "a\n\xff b", strings.Repeat("n", 255)} {
		writeFile(t, r.remoteFS, name, "x")
		r.must(r.repeatCall(echo.Create, "", name), r.repeatCall(echo.Touch, "", name))
		expectEvents("CREATE " + name + ", ATTRIB " + name)
	}
}

func TestEchoOpensNothingForASquashedRoot(t *testing.T) {
	testenv.Need(t, testenv.OtherUsers)
	r := startEchoRig(t, Options{Squash: func() bool { return true }})
	r.must(r.remote.Chmod("d", 0o700), r.remote.Chmod("d/file", 0o600))
	r.repeatEachCall()
	r.expectError(unix.Stat(r.path("d/file"), &unix.Stat_t{}), unix.EACCES)
}

// The test sends changes under the thread ID of dfs-echo, between steps and during each step. All must fail.
func TestEchoCannotMakeOtherChanges(t *testing.T) {
	r := startEchoRig(t, Options{})
	writeFile(t, r.remoteFS, "d/own", "bytes")
	file, dir, unusedPath := r.path("d/own"), r.path("d/owndir"), r.path("d/free")
	r.must(unix.Mkdir(dir, 0o755), unix.Setxattr(file, "user.a", nil, 0))
	fd := int(r.open("d/own", os.O_RDWR).Fd())
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	testThread := uint32(unix.Gettid())
	onlyError := func(_ int, err error) error { return err }

	tryChanges := func() {
		defer r.watchLogGrowth()()
		defer r.hook.Store(nil)
		r.setHook(func(req *requestBuffer) []byte {
			if h := requestAs[fuse.InHeader](req); h.Pid == testThread && h.Opcode != opLookup {
				h.Pid = r.thread.Load()
			}
			return r.intercept(req)
		})

		for i, err := range []error{
			unix.Chmod(file, 0o600), unix.Truncate(file, 1), unix.Utimes(file, nil), unix.Fallocate(fd, 0, 0, 99),
			unix.Setxattr(file, "user.b", nil, 0), unix.Removexattr(file, "user.a"),
			onlyError(unix.Write(fd, []byte("x"))), openAndWrite(file, unix.O_WRONLY|unix.O_TRUNC, 0, ""),
			openAndWrite(unusedPath, unix.O_CREAT, 0o644, ""),
			unix.Mkfifo(unusedPath, 0o644), unix.Mkdir(unusedPath, 0o755),
			unix.Symlink("x", unusedPath), unix.Link(file, unusedPath), unix.Rename(file, unusedPath),
			unix.Renameat2(0, file, 0, dir, unix.RENAME_EXCHANGE), unix.Unlink(file), unix.Rmdir(dir),
		} {
			if err == nil {
				t.Errorf("change %d has succeeded", i)
			}
		}
	}

	tryChanges()
	for _, c := range echoCalls {
		r.must(r.repeatWithHeldReply(r.newStep(c.call, c.from, c.to), opStatfs, tryChanges))
	}
}

// Rule 2: no call reaches another file system, or a newer mount.
func TestEchoReachesNoOtherFileSystem(t *testing.T) {
	for name, divertPath := range map[string]func(r *echoRig, to string){
		"over the mount": func(r *echoRig, to string) { r.bindMount(r.point, to) },
		"inside":         func(r *echoRig, to string) { r.bindMount(r.path("d"), to+"/d") },
		"behind a link": func(r *echoRig, to string) {
			r.must(r.remote.Rename("d", "away"), r.remote.Symlink(to+"/d", "d"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			newerMount, _ := mountDrive(t, Options{})
			for _, outsideDir := range []string{t.TempDir(), newerMount.point} {
				r := startEchoRig(t, Options{})
				r.must(os.Mkdir(outsideDir+"/d", 0o755), os.WriteFile(outsideDir+"/d/old", nil, 0o644),
					os.WriteFile(outsideDir+"/d/file", nil, 0o644))

				steps := []echo.Step{r.newStep(echo.Create, "", "d/dir"), r.newStep(echo.Move, "d/file", "d/dir"),
					r.newStep(echo.Remove, "d/old", ""), r.newStep(echo.Close, "", "d/file")}
				expectEvents := r.watchEvents(outsideDir + "/d")

				divertPath(r, outsideDir)
				for _, s := range steps {
					if r.Repeat(t.Context(), s) == nil {
						t.Errorf("%+v has succeeded", s)
					}
				}
				expectEvents("")
			}
		})
	}
}

func TestEchoTouchesALinkAndNotItsTarget(t *testing.T) {
	r := startEchoRig(t, Options{})
	expectEvents := r.watchEvents(r.path("d"), r.path("e"))
	r.must(r.remote.Symlink("../d/file", "e/link"), r.repeatCall(echo.Touch, "", "e/link"))
	r.expectError(r.repeatCall(echo.Close, "", "e/link"), echo.InUse)
	expectEvents("ATTRIB link")
}

// Rule 3. The kernel still has the old name of a directory.
func TestEchoRemovesAndRenamesNoRealEntry(t *testing.T) {
	r := startEchoRig(t, Options{})
	writeFile(t, r.remoteFS, "d/dir/inside", "x")
	dir, expectEvents := r.open("d/dir", os.O_RDONLY), r.watchEvents(r.path("d"), r.path("d/dir"))
	r.must(r.remote.Rename("d/dir", "d/newdir"))
	r.queueCreateEvent("d/newdir")

	r.expectError(r.repeatCall(echo.Remove, "d/dir", ""), unix.EAGAIN)
	r.expectError(r.repeatCall(echo.Move, "d/dir", "d/newdir"), unix.EAGAIN)
	r.must(r.InvalEntry(r.inode("d").Ino, "dir"), r.repeatCall(echo.Remove, "d/dir", ""))
	expectEvents("DELETE dir/")
	if names, err := dir.Readdirnames(0); len(names) != 1 {
		t.Errorf("the living directory has %v: %v", names, err)
	}
}

// Rule 4. The drive changes when the daemon has already agreed to the step.
func TestEchoReportsOnlyTrueEvents(t *testing.T) {
	r := startEchoRig(t, Options{})
	expectEvents := r.watchEvents(r.path("d"), r.path("e"))
	for _, c := range echoCalls {
		if c.call != echo.Touch && c.call != echo.Close {
			var redo func()
			r.expectError(r.repeatWithHeldReply(r.newStep(c.call, c.from, c.to), opStatfs, func() {
				redo = r.undoEchoCalls()
			}), echo.Outdated)
			redo()
		}
	}

	createStep, moveStep := r.newStep(echo.Create, "", "d/dir"), r.newStep(echo.Move, "d/olddir", "d/dir")
	r.must(r.remote.Rmdir("d/dir"), r.remote.Mkdir("d/dir"))
	successor := r.open("d/dir", os.O_RDONLY)

	r.expectError(r.Repeat(t.Context(), createStep), echo.Outdated)
	r.expectError(r.Repeat(t.Context(), moveStep), echo.Outdated)
	r.expectNameKept(successor)
	expectEvents("")
}

// Rule 4. A program here uses a removed name again, so the kernel caches it, and sends no look-up.
func TestEchoLeavesAReusedNameAlone(t *testing.T) {
	r := startEchoRig(t, Options{})
	for _, s := range []echo.Step{r.newStep(echo.Remove, "e/olddir", ""), r.newStep(echo.Move, "e/olddir", "d/dir")} {
		var dir *os.File
		r.expectError(r.repeatWithHeldReply(s, opStatfs, func() {
			r.must(os.Mkdir(r.path("e/olddir"), 0o755))
			dir = r.open("e/olddir", os.O_RDONLY)
		}), unix.EAGAIN)
		r.expectNameKept(dir)
		r.expectError(r.Repeat(t.Context(), s), echo.Outdated)
		r.must(os.Remove(dir.Name()))
	}
}

// expectNameKept checks that the kernel has not dropped the name of an open file.
func (r *echoRig) expectNameKept(f *os.File) {
	r.t.Helper()
	if name, err := os.Readlink(fmt.Sprint("/proc/self/fd/", f.Fd())); name != f.Name() {
		r.t.Errorf("%s has become %q: %v", f.Name(), name, err)
	}
}

// Rule 5: a step must not drop a name that the kernel still uses.
func TestEchoDropsNoNameInUse(t *testing.T) {
	for kind, name := range map[string]string{
		"directory": "d/dir",
		"program":   "d/file",
		"mount":     "d/file",
		"volume":    "d/dir",
	} {
		t.Run(kind, func(t *testing.T) {
			r := startEchoRig(t, Options{})
			r.queueCreateEvent(name)
			want := echo.InUse
			switch kind {
			case "directory":
				want = echo.Busy
			case "volume":
				r.bindMount(t.TempDir(), r.path(name))
				r.expectError(r.repeatOnceVacant(echo.Create, "", name), want)
				return
			case "program":
				r.must(r.remote.Chmod(name, 0o755))
			case "mount":
				r.bindMount(r.path(name), os.DevNull)
			}

			f := r.open(name, os.O_RDONLY)
			r.expectError(r.repeatCall(echo.Create, "", name), want)
			r.expectError(r.repeatCall(echo.Move, "e/old", name), want)
			r.expectNameKept(f)
		})
	}
}

func TestEchoOfADirectorySurvivesListingsAndStepsBelow(t *testing.T) {
	r := startEchoRig(t, Options{})
	r.queueCreateEvent("d/dir")
	if names, err := os.ReadDir(r.path("d")); len(names) != 2 {
		t.Errorf("the listing is %v: %v", names, err)
	}
	r.expectError(r.repeatCall(echo.Remove, "d/dir/old", ""), echo.Early)
	r.must(r.repeatCall(echo.Create, "", "d/dir"))
}

// Rule 6: a commit is no close. This test covers the writers that this mount can detect.
func TestEchoClosesNoFileThatIsWrittenAgain(t *testing.T) {
	r := startEchoRig(t, Options{})
	expectEvents := r.watchEvents(r.path("d"))
	closeAfter := func(fn func()) error {
		return r.repeatWithHeldReply(r.newStep(echo.Close, "", "d/file"), opStatfs, fn)
	}

	r.expectError(closeAfter(func() { writeFile(t, r.remoteFS, "d/file", "ha") }), echo.Outdated)
	r.expectError(closeAfter(func() { r.open("d/file", os.O_WRONLY) }), echo.InUse)

	writeFile(t, r.remoteFS, "d/empty", "")
	r.expectError(r.repeatCall(echo.Close, "", "d/empty"), echo.InUse)
	expectEvents("")
}

// Rule 7. The program starts at each request of the step.
func TestEchoNeverBlocksTheStartOfAProgram(t *testing.T) {
	r := startEchoRig(t, Options{})
	writeFile(t, r.remoteFS, "d/file", "#!/bin/sh\n")
	r.must(r.remote.Chmod("d/file", 0o755), unix.Access(r.path("d/file"), unix.X_OK))

	r.setHook(func(req *requestBuffer) []byte {
		if h := requestAs[fuse.InHeader](req); h.Pid == r.thread.Load() && h.Opcode != opLookup { // it locks the name
			if out, err := exec.Command("env", r.path("d/file")).CombinedOutput(); err != nil {
				t.Errorf("at request %d: %v: %s", h.Opcode, err, out)
			}
		}
		return r.intercept(req)
	})
	r.expectError(r.repeatCall(echo.Close, "", "d/file"), echo.InUse)
}

func TestEchoLeavesCachedPagesAlone(t *testing.T) {
	r := startEchoRig(t, Options{})
	f := r.open("d/file", os.O_RDONLY)
	got := make([]byte, 5)
	_, err := f.ReadAt(got, 0)

	r.setHook(func(req *requestBuffer) []byte {
		if requestAs[fuse.InHeader](req).Opcode == opRead {
			t.Error("the kernel has dropped the page")
		}
		return r.intercept(req)
	})

	r.must(err, r.repeatCall(echo.Close, "", "d/file"))
	if _, err := f.ReadAt(got, 0); string(got) != "whole" || err != nil {
		t.Errorf("read %q: %v", got, err)
	}
}

// A program maps the file just after the daemon's last check for writers.
func TestEchoLosesNoDirtyPage(t *testing.T) {
	r := startEchoRig(t, Options{})
	var page []byte
	r.must(r.repeatWithHeldReply(r.newStep(echo.Close, "", "d/file"), opOpen, func() {
		var err error
		page, err = unix.Mmap(int(r.open("d/file", os.O_RDWR).Fd()), 0, 5, unix.PROT_WRITE, unix.MAP_SHARED)
		r.must(err)
		// The fault must happen in a system call, where it cannot block the runtime that serves it.
		_, err = unix.Readlink("/proc/self/root", page)
		r.must(err)
	}))

	r.must(unix.Msync(page, unix.MS_SYNC), unix.Munmap(page), r.InvalInode(r.inode("d/file").Ino, 0, 0))
	if got, err := os.ReadFile(r.path("d/file")); string(got) != "/hole" {
		t.Errorf("read %q: %v", got, err)
	}
}

func TestEchoIsInvisibleToConcurrentPrograms(t *testing.T) {
	r := startEchoRig(t, Options{})
	writeFile(t, r.remoteFS, "d/dir/program", "#!/bin/sh\nexec env pwd -P\n")
	r.must(r.remote.Chmod("d/dir/program", 0o755))
	redo := r.undoEchoCalls()
	r.queueCreateEvent("d/old")
	r.queueCreateEvent("e/olddir")
	redo()
	r.queueCreateEvent("d/dir")
	closeStep := r.newStep(echo.Close, "", "d/dir/program")
	closeStep.Insist = true

	ctx, stop := context.WithCancel(t.Context())
	var programs sync.WaitGroup
	defer programs.Wait()
	defer stop()
	startObserver := func(want string, observe func() (any, error)) (rounds *atomic.Int32) {
		rounds = new(atomic.Int32)
		_, _ = observe() // the first read changes the access time
		programs.Go(func() {
			for ; ctx.Err() == nil; rounds.Add(1) {
				if got, err := observe(); fmt.Sprintf("%s", got) != want || err != nil {
					t.Errorf("a program has got %s, want %s: %v", got, want, err)
					stop()
				}
			}
		})
		return rounds
	}

	startObserver("whole", func() (any, error) { return os.ReadFile(r.path("d/file")) })
	startObserver("[d dir/ - file]", func() (any, error) { return os.ReadDir(r.path("d")) })
	for _, name := range []string{"d/old", "e/olddir"} {
		startObserver(unix.ENOENT.Error(), func() (any, error) { return unix.Stat(r.path(name), &unix.Stat_t{}), nil })
	}
	programStarts := startObserver(r.path("d/dir")+"\n", func() (any, error) {
		return exec.Command("sh", "-c", `cd "$0" && exec ./program`, r.path("d/dir")).CombinedOutput()
	})

	defer r.watchLogGrowth()()
	for i := 0; ctx.Err() == nil && (i < testenv.ByTier(4, 10, 300) || programStarts.Load() < 10); i++ {
		for _, c := range echoCalls {
			if err := r.repeatCall(c.call, c.from, c.to); c.to != "d/dir" || err != echo.Busy {
				r.must(err)
			}
		}
		r.expectError(r.Repeat(t.Context(), closeStep), echo.InUse)
	}
}

func TestEchoProcessIsReusedAndReplacedAfterKill(t *testing.T) {
	r := startEchoRig(t, Options{})
	firstThread := r.thread.Load()

	overlongStep := echo.Step{Call: echo.Touch, To: echo.StepLocation{Path: strings.Repeat("n", 1<<20)}}
	for range 8 { // enough garbage for several collections
		r.expectError(r.Repeat(t.Context(), overlongStep), unix.ENAMETOOLONG)
	}

	r.repeatEachCall()
	if r.thread.Load() != firstThread {
		t.Error("dfs-echo has changed its thread")
	}

	fds, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", firstThread))
	for _, fd := range fds {
		if file, _ := os.Readlink(fd); file == "/dev/fuse" || strings.HasPrefix(file, r.point) {
			t.Errorf("dfs-echo keeps %s open", file)
		}
	}

	defer r.watchLogGrowth()()
	err := r.repeatWithHeldReply(r.newStep(echo.Close, "", "d/file"), opOpen, func() {
		r.must(unix.Kill(int(firstThread), unix.SIGKILL))
	})
	if !errors.Is(err, io.EOF) {
		t.Errorf("the step of a killed process: %v", err)
	}

	r.must(r.repeatCall(echo.Remove, "d/old", ""))
	waitUntil(t, "the old thread to be forgotten", func() bool { return !r.echoRunner.Threads.Has(firstThread) })
}
