package fuse

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/meta"
	"dfs/fs/mount/echo"
	"dfs/fs/vfs"
	"dfs/net/clock"
	"dfs/net/procstat"
)

// The answer "absent" drops the kernel's entry for a name. That would detach the mounts there, fail getcwd, and take a
// running program's path from it. This file finds out whether any program depends on that entry.

const (
	// a thread that gets a processor enters a directory within this time after its look-up
	enterDelayMax   = 50 * time.Millisecond
	stepWaitTimeout = time.Second // the longest wait of a look-up for a step
)

// dirUseTracker tracks the use of directories, while events are on.
type dirUseTracker struct {
	openHandles  sync.Map                        // the inode of each handle
	blockingStep atomic.Pointer[echo.ActiveStep] // look-ups of its new name wait for its end
}

// lookupName is vfs.FS.Lookup, and notes the use of a name that waits for an event.
func (r *rawFS) lookupName(ctx *requestCtx, name meta.NameInDir) (vfs.Entry, error) {
	for {
		e, err := r.fs.Lookup(ctx, name.Dir, name.Name, &r.refs)
		if err != nil || !r.events.NoteLookup(name) {
			return e, err
		}

		e.EntryUntil = 0
		if e.Inode.Type != meta.Dir {
			return e, nil
		}

		r.events.NoteDirLookup(name, ctx.thread, procstat.Cwd(ctx.thread) == "")
		step := r.dirUsers.blockingStep.Load()
		if step == nil || step.To.NameInDir != name {
			return e, nil
		}

		// A step is about to drop this name from the kernel, so the look-up waits for it and starts again.
		r.refs.Drop(e.Inode.Ino)
		select {
		case <-step.Ended:
		case <-time.After(stepWaitTimeout):
		}
		r.dirUsers.blockingStep.CompareAndSwap(step, nil)
	}
}

func (u *dirUseTracker) hasOpen(ino meta.Ino) bool {
	for _, dir := range u.openHandles.Range {
		if dir == ino {
			return true
		}
	}
	return false
}

// checkUnused fails if a program may depend on the kernel's entry for the new name.
func (r stepResponder) checkUnused(n *meta.Inode) error {
	pending, lookedUp := r.s.raw.events.IsNamePending(r.To.NameInDir)
	switch {
	case r.Absent, pending && !lookedUp, !r.s.Has(n.Ino):
		return nil
	case n.Type == meta.Dir && !pending, r.mayBeProgram(n) && r.s.raw.fs.InUse(n.Ino):
		return echo.InUse
	case n.Type == meta.Dir:
		if err := r.checkDirUnused(); err != nil {
			return err
		}
	}
	if nested := r.s.raw.nestedMounts.SearchNow(); nested.Any || nested.Bound[r.To.Name] || r.s.IsOverlayUpper() {
		return echo.InUse
	}
	return nil
}

// checkDirUnused keeps further programs out of the directory, and fails if one is in it, or may be about to enter it.
func (r stepResponder) checkDirUnused() error {
	r.s.raw.dirUsers.blockingStep.Store(r.ActiveStep)
	lookups := r.s.raw.events.DirLookups(r.To.NameInDir)
	if lookups.Stranger {
		return echo.InUse
	}
	if r.isDirInUse() { // without the wait below, which would slow that program at each try
		return echo.Busy
	}

	for thread, at := range lookups.Recent {
		if !clock.Sleep(r.ctx, time.Until(at.Add(enterDelayMax))) || isRunnable(thread) || r.hasCwdOf(thread) {
			return echo.Busy
		}
	}
	if anyProcess(r.hasDescriptorOf) || r.isDirInUse() || r.s.raw.dirUsers.blockingStep.Load() != r.ActiveStep {
		return echo.Busy
	}

	r.Dropped = true
	return nil
}

// isDirInUse reports whether the directory is open, or a process works in or below it.
func (r stepResponder) isDirInUse() bool {
	return r.s.raw.dirUsers.hasOpen(r.Ino) || anyProcess(r.hasCwdOf)
}

func anyProcess(test func(pid uint32) bool) bool {
	pids, err := procstat.PIDs()
	return slices.ContainsFunc(pids, test) || err != nil
}

func (r stepResponder) hasCwdOf(pid uint32) bool {
	return r.linkLeadsInto(procstat.Path(pid, "cwd"), procstat.Cwd(pid))
}

func (r stepResponder) hasDescriptorOf(pid uint32) bool {
	for fd, target := range procstat.Descriptors(pid) {
		if r.linkLeadsInto(procstat.Path(pid, "fd/"+fd), target) {
			return true
		}
	}
	return false
}

// linkLeadsInto reports whether a link in /proc leads to the directory, or to one below it. From there, fchdir and ".."
// enter it without a look-up. It sends no request to this mount, and compares the name first, to stay away from file
// systems that may hang.
func (r stepResponder) linkLeadsInto(link, target string) bool {
	if !strings.Contains(target+"/", "/"+r.To.Name+"/") {
		return false
	}

	var st unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, link, unix.AT_STATX_DONT_SYNC, unix.STATX_INO|unix.STATX_TYPE, &st) != nil {
		return true
	}
	if st.Mode&unix.S_IFMT != unix.S_IFDIR || fmt.Sprintf("%d:%d", st.Dev_major, st.Dev_minor) != r.s.device {
		return false
	}

	for dir := meta.Ino(st.Ino); dir != r.Ino; {
		n, _, err := r.s.raw.fs.Access(r.ctx, dir)
		if err != nil || n.Parent == 0 || n.Parent == dir {
			return err != nil
		}
		dir = n.Parent
	}
	return true
}

func isRunnable(thread uint32) bool {
	return procstat.ReadStatus(int(thread)).HasState(procstat.Running)
}
