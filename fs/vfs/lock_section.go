package vfs

import (
	"context"
	"slices"
	"sync"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// A program may lock one file to protect others. So before another mount can get an exclusive lock's range, this mount
// tries once to flush all files that were changed while the lock was held. Under a reservation that can wait until the
// reservation ends. The mount cannot know which files a lock protects, so a failed flush drops nothing and keeps no
// lock.

const (
	// bulkBytes is the buffer size above which only the files of holders and their descendants are flushed.
	bulkBytes      = 256 << 10
	threadsMax     = 32 // in a set of threads
	sectionFlushes = 16 // at a time
)

// threads is a small set of threads or processes. The member 0 stands for unknown ones.
type threads []uint32

func (t *threads) add(thread uint32) {
	if slices.Contains(*t, thread) {
		return
	}
	if len(*t) == threadsMax {
		(*t)[0] = 0
		return
	}
	*t = append(*t, thread)
}

// section is a critical section: the time since an owner has got an exclusive lock. The zero value is none.
type section struct {
	number  uint64  // see locks.sections; 0: it began under an earlier daemon
	holders threads // that have opened, locked or unlocked the file
}

func (s *section) none() bool { return len(s.holders) == 0 }

// include extends s to cover other, too.
func (s *section) include(other section) {
	if s.none() || other.number < s.number {
		s.number = other.number
	}
	for _, thread := range other.holders {
		s.holders.add(thread)
	}
}

// mayHaveWritten reports whether one of the writers may be a holder or its descendant.
func (s *section) mayHaveWritten(writers threads) bool {
	if slices.Contains(s.holders, 0) {
		return true
	}
	holders := map[uint32]bool{}
	for _, thread := range s.holders {
		holders[processOf(thread)] = true
	}
	return slices.ContainsFunc(writers, func(thread uint32) bool {
		line := slices.Collect(lineage(thread))
		return len(line) == 0 || slices.ContainsFunc(line, func(process uint32) bool { return holders[process] })
	})
}

// authors says when and by whom the unflushed changes of a file were made.
type authors struct {
	section uint64 // locks.sections at the last change
	threads threads
}

// noteAuthor is called before a thread changes n. The caller holds n.mu.
func (lk *locker) noteAuthor(n *node, thread uint32) {
	if n.file.Idle() {
		n.authors.threads = n.authors.threads[:0]
	}
	n.authors.section = lk.sections.Load()
	n.authors.threads.add(thread)
}

// sectionOf returns the section of an owner that has an exclusive lock in [from, end), and none otherwise.
func (lk *locker) sectionOf(ino meta.Ino, o ownerOf, from, end uint64) (s section) {
	lk.mu.Lock()
	defer lk.mu.Unlock()
	x := lk.files[ino][o]
	if x == nil {
		return s
	}
	i := slices.IndexFunc(x.table.Held, func(l lock.Lock) bool { return l.Write && from < l.End && l.From < end })
	if i < 0 {
		return s
	}
	s = section{x.section, threads{x.table.Held[i].PID}}
	for id := range x.through {
		if opener := lk.fs.fences.stakeOf(id).opener; opener != 0 {
			s.holders.add(opener)
		}
	}
	return s
}

// leaveSection is called before an owner gives up its locks on [from, end), or makes them shared. It fails only if ctx
// ends.
func (lk *locker) leaveSection(ctx context.Context, ino meta.Ino, o ownerOf, from, end uint64) error {
	s := lk.sectionOf(ino, o, from, end)
	if s.none() {
		return nil
	}
	if thread := threadOf(ctx); thread != 0 {
		s.holders.add(thread)
	}
	if lk.fs.reserved.change(lockKind{ino, o.whole}, func(x *reservation) { x.unflushed.include(s) }) {
		return nil
	}
	return lk.flushSection(ctx, ino, s)
}

// flushSection publishes the files that were changed in s, except for the locked one. It fails only if ctx ends.
func (lk *locker) flushSection(ctx context.Context, locked meta.Ino, s section) error {
	if s.none() || lk.fs.o.CutOff() != nil {
		return nil
	}
	var flushes sync.WaitGroup
	slots := make(chan struct{}, sectionFlushes)
	for _, n := range lk.fs.files.pinAll() {
		if n.ino == locked || !lk.changedIn(n, s) {
			lk.fs.files.unpin(n)
			continue
		}
		slots <- struct{}{}
		flushes.Go(func() {
			lk.fs.tryPublish(ctx, n)
			lk.fs.files.unpin(n)
			<-slots
		})
	}
	flushes.Wait()
	if ctx.Err() != nil {
		return fault.Because("vfs unlock", fault.EndOf(ctx), ctx.Err())
	}
	return nil
}

// changedIn reports whether n has unpublished changes that the lock of s may protect.
func (lk *locker) changedIn(n *node, s section) bool {
	n.mu.Lock()
	changed := !n.file.Idle() && n.authors.section >= s.number
	var bulkWriters threads
	if changed && n.file.Cost() > bulkBytes {
		bulkWriters = slices.Clone(n.authors.threads)
	}
	n.mu.Unlock()
	return changed && (len(bulkWriters) == 0 || s.mayHaveWritten(bulkWriters))
}
