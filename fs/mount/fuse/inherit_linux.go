package fuse

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/coherence"
	"dfs/fs/meta"
	"dfs/fs/mount"
	"dfs/fs/mount/holder"
	"dfs/fs/mount/ledger"
	"dfs/fs/vfs"
	"dfs/net/clock"
)

// A mount with a holder outlives its daemon. Each daemon reads a clone of the device. When it dies, the kernel fails
// the requests that were read through that clone, so none runs twice, and it keeps all others for the next daemon.
// DESIGN.md of fs/mount has the reasons.

const (
	dropWorkers = 8                      // drop the pages of open files
	dropWait    = 100 * time.Millisecond // before requests are read: a drop may need the answer to one
	endWait     = 3 * time.Second        // until a connection that was given up has ended
)

// sum returns ledger.Terms.Sum.
func (s *Server) sum(initReply []byte) [32]byte {
	return sha256.Sum256(fmt.Appendf(nil, "%q %q %q %t %x", s.point, s.device, s.o.Identity,
		s.o.AllowOther || os.Geteuid() == 0, initReply))
}

// entrust gives a new mount to the holder, with a new ledger.
func (s *Server) entrust(t ledger.Terms) error {
	if !s.cloned {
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
	l := ledger.New(memory, t)
	if !s.o.Holder.Hold(holder.Mount{Device: s.dup, Ledger: fd, Below: s.below.Descriptor()}) {
		return errors.New("dfsd up did not get its descriptors")
	}
	s.useLedger(l)
	return nil
}

func (s *Server) useLedger(l *ledger.Ledger) {
	s.raw.ledger, s.raw.refs.ledger, s.loop.ledger = l, l, l
	s.raw.moves.last.Store(l.FirstNumber())
}

// KeepWaiting makes requests wait for Run, whatever Options.Patience says.
func (s *Server) KeepWaiting() { s.refuser.end() }

// Ledger returns the mount's ledger, or nil.
func (s *Server) Ledger() *ledger.Ledger { return s.raw.ledger }

// takeOver continues the mount of the last daemon, and returns how long its requests have waited. If there is any
// doubt, it ends that mount's connection and returns nil.
func takeOver(point string, fs *vfs.FS, o Options) (_ *Server, waited time.Duration) {
	held, waited := o.Holder.Take()
	if held == nil {
		return nil, 0
	}
	defer unix.Close(held.Ledger)
	s := newServer(point, held.Device, fs, o)
	s.below = mount.CoveredFrom(held.Below, point)
	err := s.inherit(held.Ledger)
	if err == nil {
		o.Log.Info("took over the mount of the last daemon", "point", point, "inodes", s.Inodes())
		return s, waited
	}
	o.Log.Warn("cannot take over the mount of the last daemon; programs that were using it get errors", "why", err)
	s.closeUnused()
	o.Holder.Drop()
	for end := time.Now().Add(endWait); s.device != "" && time.Now().Before(end); time.Sleep(quietPoll) {
		if dead, _ := mount.Dead(point, Subtype); dead { // the last guard had the device, too
			break
		}
	}
	return nil, 0
}

func (s *Server) inherit(ledgerFD int) error {
	memory, err := ledger.Map(ledgerFD)
	if err != nil {
		return err
	}
	l := ledger.Open(memory)
	switch {
	case s.ended():
		return mount.ErrEnded
	case l == nil:
		return errors.New("its ledger was given up, or has another format")
	}
	if err := s.openLoop(); err != nil {
		return err
	}
	terms := l.Terms()
	if reply, err := s.initialize(terms.Init); err != nil || !s.cloned || s.sum(reply) != terms.Sum {
		return errors.Join(err, errors.New("the mount or its options have changed"))
	}
	s.useLedger(l)
	emptyInboxes(l)
	s.raw.refs.inherit()
	s.raw.overlays.inherit(&s.raw.refs)
	s.Moved(0)
	if s.canExpire && clock.Boot() < l.NamesUntil() && !s.Nested() && s.ExpireNames() == nil {
		s.namesExpired = true
	}
	s.dropAttributes()
	return nil
}

// dropAttributes makes the kernel ask before it uses any inode, and so before it uses any name.
func (s *Server) dropAttributes() {
	for _, ino := range s.Remembered() {
		s.drop(ino, -1)
	}
}

// drop drops the attributes of an inode, and its pages unless off is negative. It does not wait for a reply to arrive.
func (s *Server) drop(ino meta.Ino, off int64) {
	if s.notifier.inode(ino, off, 0) == unix.ENOENT {
		s.raw.refs.unknown(ino)
	}
}

// closes reports whether a request ends a handle, or the range locks of a process. The kernel never repeats these.
func closes(request []byte) bool {
	op := binary.NativeEndian.Uint32(request[4:])
	return op == opRelease || op == opReleaseDir || op == opFlush
}

// flushOnly marks the ledger.Closed of a FLUSH.
const flushOnly ledger.Flags = 1

// noteClose records such a request if it may not have been carried out. Other requests are ignored.
func noteClose(l *ledger.Ledger, request []byte) {
	if native := binary.NativeEndian; closes(request) {
		l.Add(ledger.Entry{Kind: ledger.Closed, ID: native.Uint64(request[40:]), Count: native.Uint64(request[56:]),
			Flags: flushOnly.If(native.Uint32(request[4:]) == opFlush)})
	}
}

func emptyInboxes(l *ledger.Ledger) {
	for _, request := range l.Inboxes() {
		noteClose(l, request[:])
	}
	clear(l.Inboxes())
}

// finishCloses carries out the recorded requests. No lock may be granted meanwhile, because a FLUSH would end it.
func (r *raw) finishCloses(ctx context.Context) {
	for record, e := range r.ledger.All(ledger.Closed) {
		if e.Has(flushOnly) {
			_ = r.fs.Closed(ctx, vfs.Handle(e.ID), e.Count) // a failed unlock is queued
		} else {
			r.release(e.ID)
		}
		r.ledger.Remove(record)
	}
}

// resume prepares an inherited mount for its first request. The kernel has got no notifies between the daemons, so it
// must drop all its pages. That goes on in the background.
func (s *Server) resume(ctx context.Context, background *sync.WaitGroup) {
	r := s.raw
	open := r.inheritHandles()
	dropped, all := make(chan struct{}), s.Remembered()
	background.Go(func() {
		s.dropPages(ctx, open, dropWorkers)
		close(dropped)
		r.finishCloses(ctx)
		r.fs.OpenPagesDropped()
		s.dropPages(ctx, all, 1)
		r.fs.AllPagesDropped()
	})
	background.Go(func() {
		if clock.Sleep(ctx, coherence.GuardedValidity) { // by then the kernel has seen the last daemon's replies
			for _, ino := range open {
				r.releaseIfForgotten(ino)
			}
		}
	})
	select {
	case <-dropped:
	case <-time.After(dropWait):
	}
	if !s.namesExpired {
		clock.Sleep(ctx, min(r.ledger.NamesUntil()-clock.Boot(), coherence.GuardedValidity)+coherence.DeliverySlack)
	}
}

func (s *Server) dropPages(ctx context.Context, inos []meta.Ino, workers int) {
	var dropping sync.WaitGroup
	for first := range workers {
		dropping.Go(func() {
			for i := first; i < len(inos) && ctx.Err() == nil; i += workers {
				s.drop(inos[i], 0)
			}
		})
	}
	dropping.Wait()
}

// inheritHandles restores this package's part of the handles, and returns their inodes.
func (r *raw) inheritHandles() (open []meta.Ino) {
	r.inherited = map[meta.Ino][]uint64{}
	for _, e := range r.ledger.All(ledger.Handle) {
		ino := meta.Ino(e.Ino)
		if r.inherited[ino] == nil {
			open = append(open, ino)
		}
		r.inherited[ino] = append(r.inherited[ino], e.ID)
	}
	for record, e := range r.ledger.All(ledger.Direct) {
		r.direct.Store(e.ID, record)
	}
	for record, e := range r.ledger.All(ledger.Listing) {
		r.cachedDirs.Store(e.ID, &listing{Listing: r.listings.Inherit(meta.Ino(e.Ino)), listed: r.listed.Add(e.Ino),
			bytes: -1, record: record})
	}
	return open
}

// releaseIfForgotten ends the inherited handles of an inode that the kernel does not know. It has never heard of a
// handle whose daemon died before the reply.
func (r *raw) releaseIfForgotten(ino meta.Ino) {
	if handles := r.inherited[ino]; handles != nil && r.notifier.inode(ino, -1, 0) == unix.ENOENT {
		for _, h := range handles {
			r.release(h)
		}
	}
}
