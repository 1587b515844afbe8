//go:build linux

package fuse

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/mount/echo"
	"dfs/fs/mount/mounttest"
	"dfs/fs/vfs"
	"dfs/net/testenv"
)

// echoRig is a mount with a dfs-echo. Its drive begins with d/file, d/dir and e.
type echoRig struct {
	*Server
	t        *testing.T
	drive    *fstest.Drive
	remoteFS *vfs.FS     // the kernel does not notice its changes
	remote   fstest.Tree // accesses remoteFS by path

	thread atomic.Uint32                               // of the latest step
	hook   atomic.Pointer[func(*requestBuffer) []byte] // replaces Server.intercept
}

// startEchoRig returns a rig that serves, and whose kernel caches all replies.
func startEchoRig(t *testing.T, opts Options) *echoRig {
	mounttest.NeedFUSE(t)
	r := newEchoRig(t)
	r.drive.FS = r.drive.NewPlainFSOn(r.drive.Meta, r.drive.Blocks,
		cachingCoherence{coherencetest.SingleMount{Store: r.drive.Meta}}, vfs.Options{})
	r.mount(t.TempDir(), opts)
	r.openQueue()
	t.Cleanup(r.serve())
	disableKernelPoll(t, r.point, r.drive.FS)
	r.must(r.repeatCall(echo.Touch, "", "."))
	return r
}

func newEchoRig(t *testing.T) *echoRig {
	d := fstest.NewDrive(t, vfs.Options{})
	// Without delegations, each remote change is in the log when its call returns.
	d.FS = d.NewPlainFS(vfs.Options{})
	r := &echoRig{t: t, drive: d, remoteFS: d.FS, remote: fstest.Paths(d.FS)}
	r.must(r.remote.Mkdir("d"), r.remote.Mkdir("d/dir"), r.remote.Mkdir("e"))
	writeFile(t, r.remoteFS, "d/file", "whole")
	return r
}

func (r *echoRig) mount(point string, opts Options) {
	opts.Echo = []string{"/proc/self/exe", echoArg}
	s, err := Mount(r.t.Context(), point, r.drive.FS, opts)
	r.must(err)
	r.Server = s

	s.loop.intercept = func(req *requestBuffer) []byte {
		if thread := requestAs[fuse.InHeader](req).Pid; s.echoRunner.ActiveStepOf(thread) != nil {
			r.thread.Store(thread)
		}
		if hook := r.hook.Load(); hook != nil {
			return (*hook)(req)
		}
		return s.intercept(req)
	}
}

func (r *echoRig) serve() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	runResult := make(chan error)
	go func() { runResult <- r.Run(ctx) }()
	return func() {
		cancel()
		r.must(<-runResult)
	}
}

// openQueue gives the mount a queue whose events wait for ever.
func (r *echoRig) openQueue() {
	ctx, cancel := context.WithCancel(r.t.Context())
	cancel()
	r.UseEvents(echo.NewQueue())
	r.must((&echo.Replayer{Queue: r.raw.events, Mount: r, Counts: &echo.ReplayCounts{}}).Run(ctx))
}

// queueCreateEvent adds the event that has created a name.
func (r *echoRig) queueCreateEvent(name string) {
	s := r.newStep(echo.Create, "", name)
	r.raw.events.Add(
		&meta.Change{Events: []meta.FileChangeEvent{{Kind: meta.EventCreate, Ino: s.Ino, To: s.To.NameInDir}}})
}

func (r *echoRig) must(errs ...error) {
	r.t.Helper()
	if err := errors.Join(errs...); err != nil {
		r.t.Fatal(err)
	}
}

func (r *echoRig) expectError(err, want error) {
	r.t.Helper()
	if !errors.Is(err, want) {
		r.t.Errorf("the result is %v, want: %v", err, want)
	}
}

func (r *echoRig) path(name string) string { return path.Join(r.point, name) }

func (r *echoRig) open(name string, flags int) *os.File {
	r.t.Helper()
	f, err := os.OpenFile(r.path(name), flags, 0)
	r.must(err)
	r.t.Cleanup(func() { f.Close() })
	return f
}

func (r *echoRig) inode(name string) meta.Inode {
	r.t.Helper()
	st, err := r.remote.Stat(path.Join("/", name)[1:])
	r.must(err)
	n, _, err := r.remoteFS.Access(r.t.Context(), meta.Ino(st.Ino))
	r.must(err)
	return n
}

// newStep describes a change that has led to the present state. The names of directories end with "dir".
func (r *echoRig) newStep(call echo.CallKind, from, to string) echo.Step {
	locate := func(name string) echo.StepLocation {
		dir := path.Dir(name)
		return echo.StepLocation{NameInDir: meta.NameInDir{Dir: r.inode(dir).Ino, Name: path.Base(name)}, Path: dir}
	}

	s := echo.Step{Call: call, Dir: strings.HasSuffix(from+to, "dir")}
	if from != "" {
		s.From = locate(from)
	}
	if to != "" {
		n := r.inode(to)
		s.To = locate(to)
		s.Ino = n.Ino
		s.DataGen = n.DataGen
	}
	return s
}

func (r *echoRig) repeatCall(call echo.CallKind, from, to string) error {
	return r.Repeat(r.t.Context(), r.newStep(call, from, to))
}

func (r *echoRig) setHook(hook func(*requestBuffer) []byte) { r.hook.Store(&hook) }

// repeatWithHeldReply runs a step, and calls whileHeld before the reply to its first request with this opcode.
func (r *echoRig) repeatWithHeldReply(s echo.Step, opcode uint32, whileHeld func()) error {
	r.t.Helper()
	held, result := make(chan struct{}), make(chan error, 1)
	holdCtx, release := context.WithCancel(r.t.Context())
	defer release()
	holdReply := sync.OnceFunc(func() { close(held); <-holdCtx.Done() })

	r.setHook(func(req *requestBuffer) []byte {
		if h := requestAs[fuse.InHeader](req); h.Opcode == opcode && h.Pid == r.thread.Load() {
			defer holdReply()
		}
		return r.intercept(req)
	})

	go func() { result <- r.Repeat(r.t.Context(), s) }()
	select {
	case err := <-result:
		r.t.Fatalf("the step has ended without request %d: %v", opcode, err)
	case <-held:
	}

	whileHeld()
	release()
	return <-result
}

// watchLogGrowth returns a check that the drive's log has not grown since this call.
func (r *echoRig) watchLogGrowth() (check func()) {
	flushedIndex := func() uint64 {
		r.drive.FS.FlushAll(context.Background())
		v, _ := r.drive.Meta.At(0)
		defer v.Close()
		return v.Index()
	}

	before := flushedIndex()
	return func() {
		r.t.Helper()
		if now := flushedIndex(); now != before {
			r.t.Fatalf("the drive has got %d changes", now-before)
		}
	}
}

var eventNames = map[uint32]string{
	unix.IN_CREATE:      "CREATE",
	unix.IN_DELETE:      "DELETE",
	unix.IN_MOVED_FROM:  "FROM",
	unix.IN_MOVED_TO:    "TO",
	unix.IN_ATTRIB:      "ATTRIB",
	unix.IN_MODIFY:      "MODIFY",
	unix.IN_CLOSE_WRITE: "CLOSE",
	unix.IN_DELETE_SELF: "GONE",
	unix.IN_MOVE_SELF:   "MOVED",
}

// watchEvents returns a check of the events since the last check. A slash marks directories.
func (r *echoRig) watchEvents(paths ...string) (expectEvents func(events string)) {
	fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	r.must(err)
	r.t.Cleanup(func() { unix.Close(fd) })
	for _, p := range paths {
		_, err := unix.InotifyAddWatch(fd, p, unix.IN_ALL_EVENTS)
		r.must(err)
	}

	return func(want string) {
		r.t.Helper()
		var events []string
		b := make([]byte, 64<<10)
		n, _ := unix.Read(fd, b)
		for b = b[:max(n, 0)]; len(b) > 0; {
			mask := binary.NativeEndian.Uint32(b[4:])
			end := unix.SizeofInotifyEvent + binary.NativeEndian.Uint32(b[12:])
			name := string(bytes.TrimRight(b[unix.SizeofInotifyEvent:end], "\x00"))
			b = b[end:]
			if mask&unix.IN_ISDIR != 0 {
				name += "/"
			}
			if kind, ok := eventNames[mask&^unix.IN_ISDIR]; ok {
				events = append(events, kind+" "+name)
			}
		}
		if got := strings.Join(events, ", "); got != want {
			r.t.Errorf("the events are %q, want %q", got, want)
		}
	}
}

// bindMount mounts a directory or file over another one.
func (r *echoRig) bindMount(point, source string) {
	testenv.Need(r.t, testenv.Mounts)
	r.must(unix.Mount(source, point, "", unix.MS_BIND, ""))
	r.t.Cleanup(func() { _ = unix.Unmount(point, unix.MNT_DETACH) }) // a failed test may have detached it
}

func waitForThreadExit(t *testing.T, thread uint32) {
	t.Helper()
	waitUntil(t, "the end of dfs-echo", func() bool {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", thread))
		return err != nil || bytes.Contains(stat, []byte(") Z "))
	})
}

// echoCalls are steps that match the state of a new rig.
var echoCalls = []struct {
	name     string
	call     echo.CallKind
	from, to string
	opcode   uint32 // of the request that would change the drive
	events   string
}{
	{"mknod", echo.Create, "", "d/file", opMknod, "CREATE file"},
	{"mkdir", echo.Create, "", "d/dir", opMkdir, "CREATE dir/"},
	{"unlink", echo.Remove, "d/old", "", opUnlink, "DELETE old"},
	{"rmdir", echo.Remove, "e/olddir", "", opRmdir, "DELETE olddir/"},
	{"rename", echo.Move, "d/old", "d/file", opRename2, "FROM old, TO file"},
	{"move", echo.Move, "e/olddir", "d/dir", opRename2, "FROM olddir/, TO dir/"},
	{"touch", echo.Touch, "", "d/file", opRemovexattr, "ATTRIB file"},
	{"close", echo.Close, "", "d/file", opFallocate, "ATTRIB file, MODIFY file, CLOSE file"},
}

// undoEchoCalls gives the old names of echoCalls to real files, and frees the new ones. So the calls would succeed for
// real.
func (r *echoRig) undoEchoCalls() (redo func()) {
	r.must(r.remote.Rename("d/file", "d/old"), r.remote.Rename("d/dir", "e/olddir"))
	return func() { r.must(r.remote.Rename("d/old", "d/file"), r.remote.Rename("e/olddir", "d/dir")) }
}
