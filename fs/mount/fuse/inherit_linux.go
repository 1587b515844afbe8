package fuse

import (
	"context"
	"errors"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/coherence"
	"dfs/fs/ledger"
	"dfs/fs/meta"
	"dfs/fs/mount"
	"dfs/fs/mount/holder"
	"dfs/fs/vfs"
	"dfs/net/clock"
)

// A mount with a holder outlives its daemon. Each daemon reads a clone of the device. When it dies, the kernel fails
// the requests that were read through that clone, so none runs twice, and it keeps all others for the next daemon.
// DESIGN.md of fs/mount has the reasons.

const (
	dropWorkers     = 8                      // drop the pages of open files
	pageDropTimeout = 100 * time.Millisecond // before requests are read: a drop may need the answer to one
	connEndTimeout  = 3 * time.Second        // until a connection that was given up has ended
)

// giveToHolder gives a new mount to the holder, with a new ledger. previousLedger is that of the last mount, or nil.
func (s *Server) giveToHolder(terms ledger.MountTerms, previousLedger *ledger.Ledger) error {
	if !s.readsClone {
		return errors.New("this user cannot clone the device /dev/fuse")
	}

	fd, err := ledger.Create()
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	memory, err := ledger.Map(fd)
	if err != nil {
		return err
	}

	l := ledger.New(memory, terms)
	l.BeginReading()
	unserved := l.Add(ledger.RecordContent{Kind: ledger.Unserved})
	if previousLedger != nil {
		unserved.SetCount(1)
		vfs.CarryOverLedger(previousLedger, l)
	}

	if !s.opts.Holder.Hold(holder.HeldMount{Device: s.deviceFD, Ledger: fd, Below: s.coveredDir.Descriptor()}) {
		return errors.New("dfsd up did not get its descriptors")
	}
	s.useLedger(l)
	return nil
}

func (s *Server) useLedger(l *ledger.Ledger) {
	s.raw.ledger = l
	s.raw.refs.ledger = l
	s.loop.ledger = l
	s.echoRunner.Threads.AttachLedger(l)
	s.raw.renames.lastFakeIno.Store(l.FirstNumber())
}

// KeepWaiting makes requests wait for Run, whatever Options.Patience says.
func (s *Server) KeepWaiting() { s.refuser.end() }

// Ledger returns the mount's ledger, or nil.
func (s *Server) Ledger() *ledger.Ledger { return s.raw.ledger }

// previousMount is the mount of the last daemon. The zero value is none.
type previousMount struct {
	device         int            // 0: its connection has ended
	requestsWaited time.Duration  // by its requests
	ledger         *ledger.Ledger // nil if it is unreadable
	memory         []byte         // of the ledger
	coveredDir     *mount.CoveredDir
}

func findPreviousMount(point string, opts Options) (previous previousMount) {
	held, waited := opts.Holder.Take()
	if held == nil {
		return previous
	}

	defer unix.Close(held.Ledger)
	previous = previousMount{
		device:         held.Device,
		requestsWaited: waited,
		coveredDir:     mount.NewCoveredDir(held.Below, point),
	}
	var err error
	previous.memory, err = ledger.Map(held.Ledger)
	if err != nil {
		opts.Log.Warn("cannot read the ledger of the last daemon", "err", err)
	}

	previous.ledger = ledger.Open(previous.memory)
	if previous.ledger != nil {
		recordUnfinishedInboxes(previous.ledger)
	}
	return previous
}

// close releases a previous mount that was not taken over.
func (p previousMount) close() {
	p.coveredDir.Close()
	_ = unix.Munmap(p.memory) // fails if there is none
}

// takeOver continues the mount. If there is any doubt, it ends the mount's connection and returns nil.
func (p previousMount) takeOver(point string, fs *vfs.FS, opts Options) *Server {
	if p.device == 0 {
		return nil
	}

	s := newServer(point, p.device, fs, opts)
	err := s.inherit(p.ledger)
	if err == nil {
		s.coveredDir = p.coveredDir
		opts.Log.Info("took over the mount of the last daemon", "point", point, "inodes", s.InodeCount())
		return s
	}

	opts.Log.Warn("cannot take over the mount of the last daemon; programs that were using it get errors", "why", err)
	for _, e := range p.ledger.All(ledger.Inode) { // or the kernel would go on answering from its cache
		s.dropInode(meta.Ino(e.Ino), -1)
	}
	s.dropInode(meta.Root, -1)
	s.closeUnused()
	opts.Holder.Drop()

	for end := time.Now().Add(connEndTimeout); s.device != "" && time.Now().Before(end); time.Sleep(quietPollInterval) {
		if dead, _ := mount.IsDead(point, Subtype); dead { // the last guard had the device, too
			break
		}
	}
	return nil
}

func (s *Server) inherit(l *ledger.Ledger) error {
	switch {
	case s.hasEnded():
		return mount.ErrEnded
	case vfs.HasLostWrites(l):
		return errors.New("written bytes were lost with that daemon")
	case !l.Valid():
		return errors.New("its ledger was given up, or has another format")
	}

	if err := s.openLoop(); err != nil {
		return err
	}

	terms := l.Terms()

	// The kernel sends INIT only once, so this daemon answers the stored request and compares the result.
	if reply, err := s.initialize(terms.Init); err != nil || !s.readsClone ||
		s.termsSum(terms.Init[:], reply) != terms.Sum {
		return errors.Join(err, errors.New("the mount or its options have changed"))
	}

	s.useLedger(l)
	s.raw.refs.inherit()
	s.raw.overlays.inherit(&s.raw.refs)

	// Other mounts may have renamed any file between the two daemons.
	s.NoteRenamed(meta.FileChangeEvent{})
	if clock.Boot() < l.NamesUntil() || l.Any(ledger.Mark) {
		s.expireInheritedNames()
	}
	s.dropAttributes()
	return nil
}

// expireInheritedNames expires the names that the last daemon has let the kernel cache, if that is possible and
// harmless.
func (s *Server) expireInheritedNames() {
	s.namesExpired = s.canExpireNames && !s.HasNestedMounts() && s.ExpireNames() == nil
}

// dropAttributes makes the kernel ask before it uses any inode, and so before it uses any name.
func (s *Server) dropAttributes() {
	for _, ino := range s.KnownInodes() {
		s.dropInode(ino, -1)
	}
}

// dropInode drops the attributes of an inode, and its pages unless off is negative. It does not wait for a reply to
// arrive.
func (s *Server) dropInode(ino meta.Ino, off int64) {
	if s.notifier.invalInode(ino, off, 0) == unix.ENOENT {
		s.raw.refs.noteUnknown(ino)
	}
}

// resumeInheritedMount prepares an inherited mount for its first request. The kernel has got no notifies between the
// daemons, so it must drop all its pages. That goes on in the background.
func (s *Server) resumeInheritedMount(ctx context.Context, background *sync.WaitGroup) {
	r := s.raw
	openInodes := r.inheritHandles()
	if r.barriers != nil {
		defer r.barriers.InheritListings(vfs.OpenDirs(r.ledger))
	}

	openPagesDropped := make(chan struct{})
	knownInodes := s.KnownInodes()
	background.Go(func() {
		s.dropPages(ctx, openInodes, dropWorkers)
		close(openPagesDropped)
		r.finishCloses(ctx)
		r.fs.OpenPagesDropped()
		s.dropPages(ctx, knownInodes, 1)
		r.fs.AllPagesDropped()
	})

	background.Go(func() {
		if clock.Sleep(ctx, coherence.GuardedValidity) { // by then the kernel has seen the last daemon's replies
			for _, ino := range openInodes {
				r.releaseIfForgotten(ino)
			}
		}
	})

	select {
	case <-openPagesDropped:
	case <-time.After(pageDropTimeout):
	}

	if !s.namesExpired {
		clock.Sleep(ctx, min(r.ledger.NamesUntil()-clock.Boot(), coherence.GuardedValidity)+coherence.DeliverySlack)
	}
	s.awaitLongNames(ctx)
}

func (s *Server) dropPages(ctx context.Context, inos []meta.Ino, workers int) {
	var dropping sync.WaitGroup
	for first := range workers {
		dropping.Go(func() {
			for i := first; i < len(inos) && ctx.Err() == nil; i += workers {
				s.dropInode(inos[i], 0)
			}
		})
	}
	dropping.Wait()
}

// inheritHandles restores this package's part of the handles, and returns their inodes.
func (r *rawFS) inheritHandles() (open []meta.Ino) {
	r.inheritedHandles = map[meta.Ino][]uint64{}
	for _, e := range r.ledger.All(ledger.Handle) {
		ino := meta.Ino(e.Ino)
		if r.inheritedHandles[ino] == nil {
			open = append(open, ino)
		}
		r.inheritedHandles[ino] = append(r.inheritedHandles[ino], e.ID)
	}

	for record, e := range r.ledger.All(ledger.Direct) {
		r.directHandles.Store(e.ID, record)
	}
	for record, e := range r.ledger.All(ledger.Listing) {
		r.listingsByHandle.Store(e.ID,
			&cachedListing{
				ListingHandle: r.listings.Inherit(meta.Ino(e.Ino)),
				guardSlot:     r.kernelCachedDirs.Add(e.Ino),
				cacheBytes:    -1,
				record:        record,
			})
	}
	return open
}

// releaseIfForgotten ends the inherited handles of an inode that the kernel does not know. It has never heard of a
// handle whose daemon died before the reply.
func (r *rawFS) releaseIfForgotten(ino meta.Ino) {
	if handles := r.inheritedHandles[ino]; handles != nil && r.notifier.invalInode(ino, -1, 0) == unix.ENOENT {
		for _, h := range handles {
			r.release(h)
		}
	}
}
