package drive

import (
	"context"

	"dfs/fs/coherence"
	"dfs/fs/meta"
	driver "dfs/fs/mount"
	"dfs/fs/vfs"
)

// FakeKernelMounter mounts a file system in place of the operating system. Tests on a fake clock have one.
type FakeKernelMounter interface {
	Mount(*vfs.FS) OSMountFrontend
}

// OSMountFrontend is a mount of this peer's operating system. mountFront and connectFront create it; they are in
// front_windows.go and front_other.go.
type OSMountFrontend interface {
	coherence.Kernel
	Run(ctx context.Context) error        // until ctx ends or somebody unmounts it
	Unmount() error                       // ends Run
	CanExpire() bool                      // ExpireNames works
	HadNestedMounts() bool                // another file system builds on the drive, see coherence.SubmountAwareKernel
	Guard() coherence.LeaseExpiryWatchdog // nil: there is none
	RequestStats() driver.Stats           // what programs have asked
}

// changeNotifier is an OSMountFrontend that tells programs about the changes of other mounts.
type changeNotifier interface {
	Changed(*meta.Change) // must not block
}

// notify passes on the changes of an applied log entry.
func (d *Mount) notify(cs []meta.Change) {
	n, ok := d.front().(changeNotifier)
	for i := range cs {
		if ok && cs[i].Session != d.Store.Session.ID.Load() {
			n.Changed(&cs[i])
		}
	}
}

// attachFront lets d.FS answer the drive's mount.
func (d *Mount) attachFront(ctx context.Context) (s OSMountFrontend, err error) {
	if k := d.Config.Kernel; k != nil {
		s = k.Mount(d.FS)
	} else if s, err = d.connectFront(ctx); err != nil {
		return nil, err
	}

	d.Driver.Attach(s, s.CanExpire(), s.Guard())
	d.mu.Lock()
	d.server = s
	d.mu.Unlock()
	return s, nil
}

// front returns the mount, or nil before it answers requests.
func (d *Mount) front() OSMountFrontend {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.server
}
