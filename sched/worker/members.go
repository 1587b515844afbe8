package worker

import (
	"os"
	"path/filepath"
	"syscall"

	"dfs/net/fault"
	"dfs/sched/plane"
)

// Abilities returns Report.Runtimes.
func (w *Worker) Abilities() uint64 {
	bits := plane.RuntimesOf(w.opts.Launcher.Runtimes()...)
	if w.opts.Mount() == "" {
		bits |= plane.Unmounted
	}
	if w.opts.WholeSandbox {
		bits |= plane.WholeSandbox | plane.RunBy(w.opts.IDs.Users.Drive(uint32(os.Getuid())))
	}
	if w.opts.MemberNetwork {
		bits |= plane.MemberNetwork
	}
	return bits
}

// checkMember returns an error if t belongs to a member of a task group, and must not run here. The plan has checked
// that too, but perhaps with the report of an earlier sidecar.
func (w *Worker) checkMember(t *plane.Task) error {
	if !plane.IsMember(t.Owner) {
		return nil
	}
	if opts, _ := t.RunOptions(); opts.As == nil || opts.As.UID == 0 || plane.MemberOwner(opts.As.UID) != t.Owner {
		return fault.New("task", fault.Permission, "it would not run as its owner")
	}
	if t.NoSandbox { // Worker.admit decides
		return nil
	}
	if reason := (&plane.Report{Runtimes: w.Abilities()}).Lacks(t.Ready()); reason != "" {
		return fault.New(w.opts.Daemon.Self(), fault.Refused, "%s", reason)
	}
	return nil
}

// Readable returns an error unless a user of this machine may read a path of the drive.
func (w *Worker) Readable(id *plane.Identity, name string) error {
	mount := w.opts.Mount()
	if mount == "" {
		return fault.New("task", fault.Unsupported, "the drive is not mounted on this peer")
	}
	return asUser(id, mount, true, func(mount string) error {
		f, err := os.OpenFile(filepath.Join(mount, name), os.O_RDONLY|syscall.O_NONBLOCK, 0)
		if err != nil {
			return err
		}
		return f.Close()
	})
}
