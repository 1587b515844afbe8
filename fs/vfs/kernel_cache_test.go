package vfs_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs/coherence"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// leaseCoherence allows the kernel to cache everything until the lease ends. It calls beforeRead at the start of each
// read.
type leaseCoherence struct {
	coherencetest.SingleMount
	now, until time.Duration
	beforeRead func(coherence.CachedObject)
	listIndex  uint64 // index that listings are read at; 0 the newest
	lease      uint64
}

func (l *leaseCoherence) LeaseNumber() uint64 { return l.lease }

func (l *leaseCoherence) Read(
	_ context.Context, o coherence.CachedObject, fn func(meta.View) error,
) (time.Duration, error) {
	if l.beforeRead != nil {
		l.beforeRead(o)
	}
	var at uint64
	if o == coherence.List(meta.Root) {
		at = l.listIndex
	}
	v, err := l.Store.At(at)
	if err != nil {
		return 0, err
	}
	defer v.Close()
	return l.until - l.now, fn(v)
}

// refCounts has the kernel's references to inodes.
type refCounts map[meta.Ino]int

func (c refCounts) Add(ino meta.Ino)  { c[ino]++ }
func (c refCounts) Drop(ino meta.Ino) { c[ino]-- }

// remountWithLease returns a file system like d's that uses c.
func remountWithLease(d *fstest.Drive, c *leaseCoherence) *vfs.FS {
	c.SingleMount = coherencetest.SingleMount{Store: d.Meta}
	return d.Remount(d.Meta, d.Blocks, c, vfs.Options{Boot: func() time.Duration { return c.now }})
}

// The validity of a name ends with the lease under which it was read, however long reading the attributes took.
func TestNameValidityIsNotExtendedByAWait(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, _ := createFile(t, d.FS, "f")
	leases := &leaseCoherence{until: 2 * time.Second}
	leases.beforeRead = func(o coherence.CachedObject) {
		if o == coherence.Attr(ino) {
			leases.now = 1500 * time.Millisecond // a wait for a release
		}
	}
	fs := remountWithLease(d, leases)

	e, err := fs.Lookup(bg, meta.Root, "f", nil)
	must(t, err)
	if validity := fs.Remaining(e.EntryUntil); validity != 500*time.Millisecond {
		t.Fatalf("the name may be kept for %v", validity)
	}

	leases.now = 3 * time.Second
	if validity := fs.Remaining(e.EntryUntil); validity != 0 {
		t.Fatalf("after the lease the name may be kept for %v", validity)
	}
}

// A name that was read under one lease may not be cached under the next one.
func TestLookedUpNameIsNotCachedAcrossLeases(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, _ := createFile(t, d.FS, "f")
	leases := &leaseCoherence{until: time.Minute}
	fs := remountWithLease(d, leases)
	for _, lostLeases := range []uint64{0, 1} {
		leases.beforeRead = func(o coherence.CachedObject) {
			if o == coherence.Attr(ino) {
				leases.lease += lostLeases
			}
		}
		e, err := fs.Lookup(bg, meta.Root, "f", nil)
		must(t, err)
		if cacheable := fs.Remaining(e.EntryUntil) > 0; cacheable != (lostLeases == 0) ||
			fs.Remaining(e.AttrUntil) == 0 {
			t.Errorf("%d leases lost meanwhile: the name may be kept for %v, the attributes for %v", lostLeases,
				fs.Remaining(e.EntryUntil), fs.Remaining(e.AttrUntil))
		}
	}
}

// A name is not cached across leases if Create opens an existing file.
func TestNameOpenedByCreateIsNotCachedAcrossLeases(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, _ := createFile(t, d.FS, "f")
	leases := &leaseCoherence{until: time.Minute}
	fs := remountWithLease(d, leases)
	for _, lostLeases := range []uint64{0, 1} {
		attrReads := 0
		leases.beforeRead = func(opened coherence.CachedObject) {
			if opened != coherence.Attr(ino) {
				return
			}
			attrReads++
			if attrReads == 2 { // the first was for the name
				leases.lease += lostLeases
			}
		}

		e, opened, err := fs.Create(bg, vfs.Caller{}, meta.Root, "f", 0o644, vfs.OpenMode{Read: true}, nil)
		must(t, err)
		fs.Release(opened.Handle)
		if cacheable := fs.Remaining(e.EntryUntil) > 0; cacheable != (lostLeases == 0) || attrReads < 2 {
			t.Errorf("%d leases lost meanwhile: the name may be kept for %v", lostLeases, fs.Remaining(e.EntryUntil))
		}
	}
}

// commitHookStore is a store that calls onCommit when a commit is applied, before its answer.
type commitHookStore struct {
	*metatest.Local
	onCommit   func()
	beforeLink func() // called before a link is applied
}

func (s *commitHookStore) Apply(ctx context.Context, op meta.Op) (meta.Result, error) {
	if _, ok := op.(meta.Link); ok {
		s.beforeLink()
	}
	res, err := s.Local.Apply(ctx, op)
	if _, ok := op.(meta.Commit); ok {
		s.onCommit()
	}
	return res, err
}

// The name of a new link is not cached across leases. Its reply waits until the file's attributes are known.
func TestLinkedNameIsNotCachedAcrossLeases(t *testing.T) {
	for _, lostLeases := range []uint64{0, 1} {
		clocktest.Run(t, func(t *testing.T) {
			d := fstest.NewDrive(t, vfs.Options{})
			leases := &leaseCoherence{until: time.Minute, SingleMount: coherencetest.SingleMount{Store: d.Meta}}
			s := &commitHookStore{Local: d.Meta}
			fs := d.Remount(s, d.Blocks, leases, vfs.Options{Boot: func() time.Duration { return leases.now }})
			ino, h := createFile(t, fs, "f")

			var e vfs.Entry
			applied := make(chan struct{})
			s.beforeLink = func() { <-applied }
			linked := startAsync(func() (err error) { e, err = fs.Link(bg, ino, meta.Root, "g", nil); return err })
			synctest.Wait()
			writeString(t, fs, h, 0, "bytes") // too late for the flush with which Link begins

			s.onCommit = func() {
				close(applied)
				synctest.Wait()
				leases.lease += lostLeases
			}

			must(t, fs.Flush(bg, h))
			must(t, <-linked)
			if cacheable := fs.Remaining(e.EntryUntil) > 0; cacheable != (lostLeases == 0) {
				t.Errorf("%d leases lost meanwhile: the name may be kept for %v", lostLeases,
					fs.Remaining(e.EntryUntil))
			}
		})
	}
}

// An inode is counted before its attributes are read, and no longer counted if the look-up fails.
func TestLookupCountsReferenceBeforeReadingAttributes(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, _ := createFile(t, d.FS, "f")
	refs := refCounts{}
	leases := &leaseCoherence{}
	leases.beforeRead = func(o coherence.CachedObject) {
		if o == coherence.Attr(ino) && refs[ino] == 0 {
			t.Errorf("no reference while attributes are read")
		}
	}
	fs := remountWithLease(d, leases)

	_, err := fs.Lookup(bg, meta.Root, "f", refs)
	must(t, err)
	_, err = fs.Link(bg, ino, meta.Root, "f", refs)
	if !errors.Is(err, fault.Exist) || refs[ino] != 1 {
		t.Fatalf("%v, %v", err, refs)
	}

	_, _, err = fs.Create(bg, vfs.Caller{}, meta.Root, "f", 0o644, vfs.OpenMode{Write: true, Excl: true}, refs)
	if !errors.Is(err, fault.Exist) || refs[ino] != 1 {
		t.Fatalf("%v, %v", err, refs)
	}
	_, _, err = fs.Create(bg, vfs.Caller{}, meta.Root, "f", 0o644, vfs.OpenMode{Write: true}, refs)
	if err != nil || refs[ino] != 2 {
		t.Fatalf("%v, %v", err, refs)
	}

	e, err := fs.Mkdir(bg, vfs.Caller{}, meta.Root, "d", 0o755, refs)
	if err != nil || refs[e.Inode.Ino] != 1 {
		t.Fatalf("%v, %v", err, refs)
	}
}

// The kernel uses the attributes of a new inode as they are. So they may be cached only if the kernel cannot know the
// inode by another name.
func TestInodeWithAnotherNameIsNotCached(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	for name, rivalOp := range map[string]func(ino meta.Ino) meta.Op{
		"alone":  nil,
		"linked": func(ino meta.Ino) meta.Op { return meta.Link{Ino: ino, Dir: meta.Root, Name: "l", Time: 1} },
		"renamed": func(meta.Ino) meta.Op {
			return meta.Rename{OldDir: meta.Root, OldName: "renamed", NewDir: meta.Root, NewName: "r", Time: 1}
		},
	} {
		leases := &leaseCoherence{until: time.Minute}
		refs := refCounts{}
		leases.beforeRead = func(o coherence.CachedObject) {
			if o != coherence.Entry(meta.Root, name) || rivalOp == nil {
				return
			}
			for ino := range refs {
				_, err := d.Meta.Apply(bg, rivalOp(ino))
				must(t, err)
			}
		}

		e, _, err := remountWithLease(d, leases).Create(bg, vfs.Caller{}, meta.Root, name, 0o644,
			vfs.OpenMode{Write: true}, refs)
		must(t, err)
		if cacheable := e.AttrUntil != 0; cacheable != (rivalOp == nil) {
			t.Errorf("%s: its attributes may be kept until %v", name, e.AttrUntil)
		}
	}
}

// The kernel may still know a new inode by a name that is gone when the creation is answered.
func TestInodeWithAFormerNameIsNotCached(t *testing.T) {
	awayAndBack := func(meta.Ino) []meta.Op {
		return []meta.Op{
			meta.Rename{OldDir: meta.Root, OldName: "new", NewDir: meta.Root, NewName: "former", Time: 1},
			meta.Rename{OldDir: meta.Root, OldName: "former", NewDir: meta.Root, NewName: "new", Time: 2},
		}
	}
	linkAndUnlink := func(ino meta.Ino) []meta.Op {
		return []meta.Op{
			meta.Link{Ino: ino, Dir: meta.Root, Name: "former", Time: 1},
			meta.Unlink{Dir: meta.Root, Name: "former", Time: 2},
		}
	}

	createFileEntry := func(fs *vfs.FS, refs vfs.KernelRefs) (vfs.Entry, error) {
		e, _, err := fs.Create(bg, vfs.Caller{}, meta.Root, "new", 0o644, vfs.OpenMode{Write: true}, refs)
		return e, err
	}
	createDirEntry := func(fs *vfs.FS, refs vfs.KernelRefs) (vfs.Entry, error) {
		return fs.Mkdir(bg, vfs.Caller{}, meta.Root, "new", 0o755, refs)
	}

	for name, tc := range map[string]struct {
		create func(*vfs.FS, vfs.KernelRefs) (vfs.Entry, error)
		others func(meta.Ino) []meta.Op
	}{
		"linked file":       {createFileEntry, linkAndUnlink},
		"renamed file":      {createFileEntry, awayAndBack},
		"renamed directory": {createDirEntry, awayAndBack},
	} {
		d := fstest.NewDrive(t, vfs.Options{})
		leases := &leaseCoherence{until: time.Minute}
		refs := refCounts{}
		leases.beforeRead = func(o coherence.CachedObject) {
			if o != coherence.Entry(meta.Root, "new") {
				return
			}
			for ino := range refs {
				for _, op := range tc.others(ino) {
					_, err := d.Meta.Apply(bg, op)
					must(t, err)
				}
			}
		}

		e, err := tc.create(remountWithLease(d, leases), refs)
		must(t, err)
		if e.EntryUntil == 0 || e.AttrUntil != 0 {
			t.Errorf("%s: its name may be kept until %v, its attributes until %v", name, e.EntryUntil, e.AttrUntil)
		}
	}
}

// A listing has attributes from the newest state or none, even if its names come from an older state.
func TestListingsCarryNoOldAttributes(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, h := createFile(t, d.FS, "f")
	_, _ = createFile(t, d.FS, "gone")
	must(t, d.FS.Flush(bg, h))
	d.FS.FlushAll(bg)

	v, err := d.Meta.At(0)
	must(t, err)
	leases := &leaseCoherence{until: time.Minute, listIndex: v.Index()}
	v.Close()
	refs := refCounts{}
	fs := remountWithLease(d, leases)

	_, err = fs.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetMode, Mode: 0o600, Time: 1}) // came and went
	must(t, err)
	must(t, fs.Unlink(bg, meta.Root, "gone"))

	root, err := fs.Opendir(bg, meta.Root)
	must(t, err)
	entries, err := fs.Readdir(bg, root, 0, 10, true, refs)
	must(t, err)
	i := slices.IndexFunc(entries, func(l vfs.ListedEntry) bool { return l.Name == "f" })
	if len(entries) != 2 || i < 0 || !entries[i].Full || entries[i].Inode.Mode != 0o600 || entries[1-i].Full {
		t.Fatalf("%+v", entries)
	}
	for ino, n := range refs {
		if want := map[bool]int{true: 1}[ino == entries[i].Inode.Ino]; n != want {
			t.Errorf("%d references to %d", n, ino)
		}
	}
}

// transientChange is a Coherence and a store. One change of an inode's attributes is acknowledged before it is applied,
// and is released at the first read of the state.
type transientChange struct {
	*leaseCoherence
	meta.Store
	ino      meta.Ino
	released bool
}

func (c *transientChange) At(index uint64) (meta.View, error) {
	c.released = true
	return c.Store.At(index)
}

func (c *transientChange) IsClean(o coherence.CachedObject) bool {
	return c.released || o != coherence.Attr(c.ino)
}

func (c *transientChange) Read(
	ctx context.Context, o coherence.CachedObject, fn func(meta.View) error,
) (time.Duration, error) {
	return c.leaseCoherence.Read(ctx, o, fn)
}

// If attributes change while a listing is read, it does not contain them, because they may be the old ones.
func TestListingOmitsAttributesThatChangeMeanwhile(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, h := createFile(t, d.FS, "f")
	must(t, d.FS.Flush(bg, h))
	d.FS.FlushAll(bg)
	leases := &leaseCoherence{until: time.Minute, SingleMount: coherencetest.SingleMount{Store: d.Meta}}
	p := &transientChange{leaseCoherence: leases, Store: d.Meta, ino: ino}
	fs := d.Remount(p, d.Blocks, p, vfs.Options{Boot: func() time.Duration { return leases.now }})

	refs := refCounts{}
	root, err := fs.Opendir(bg, meta.Root)
	must(t, err)
	entries, err := fs.Readdir(bg, root, 0, 10, true, refs)
	must(t, err)
	if len(entries) != 1 || entries[0].Full || refs[ino] != 0 {
		t.Fatalf("%+v, %v", entries, refs)
	}
}

// pendingChange is a Coherence that acknowledges a change of one inode only when the kernel has got the reply in
// flight. So while that inode is counted, the reply may not wait.
type pendingChange struct {
	*leaseCoherence
	t    *testing.T
	refs refCounts
	ino  meta.Ino
	hits int
}

func (p *pendingChange) IsClean(coherence.CachedObject) bool { return true } // as it was a moment ago

func (p *pendingChange) Read(
	ctx context.Context, o coherence.CachedObject, fn func(meta.View) error,
) (time.Duration, error) {
	if o == coherence.Attr(p.ino) && p.hits < 2 {
		p.hits++
		if ctx.Err() != nil {
			return 0, fault.WrapKind("read metadata", fault.Timeout, ctx.Err())
		}
		if p.refs[p.ino] != 0 {
			p.t.Error("it waits while it is counted")
		}
	}
	return p.leaseCoherence.Read(ctx, o, fn)
}

// A reply about an inode waits for a change of it only while the inode is not counted.
func TestLookupHoldsNoReferenceWhileItWaits(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, h := createFile(t, d.FS, "f")
	must(t, d.FS.Flush(bg, h))
	d.FS.FlushAll(bg)
	leases := &leaseCoherence{until: time.Minute, SingleMount: coherencetest.SingleMount{Store: d.Meta}}
	p := &pendingChange{leaseCoherence: leases, t: t, refs: refCounts{}, ino: ino}
	fs := d.Remount(d.Meta, d.Blocks, p, vfs.Options{Boot: func() time.Duration { return leases.now }})
	e, err := fs.Lookup(bg, meta.Root, "f", p.refs)
	if err != nil || e.Inode.Ino != ino || p.refs[ino] != 1 || p.hits != 2 {
		t.Fatalf("%+v, %v, %v, %d looks", e, err, p.refs, p.hits)
	}
}

// volatileAttrs is a Coherence whose attributes change all the time. They are answered after a wait, and may never be
// cached.
type volatileAttrs struct {
	coherencetest.SingleMount
	waits int
}

func (c *volatileAttrs) IsClean(o coherence.CachedObject) bool { return !o.IsAttr() }

func (c *volatileAttrs) Read(
	ctx context.Context, o coherence.CachedObject, fn func(meta.View) error,
) (time.Duration, error) {
	c.waits++
	if c.waits > 100 {
		return 0, fault.New("read", fault.Other, "asked for ever")
	}
	if o.IsAttr() && ctx.Err() != nil {
		return 0, fault.WrapKind("read", fault.Timeout, ctx.Err())
	}
	return c.SingleMount.Read(ctx, o, fn)
}

func TestLookupOfConstantlyChangingInodeEnds(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, _ := createFile(t, d.FS, "f")
	refs := refCounts{}
	fs := d.Remount(d.Meta, d.Blocks, &volatileAttrs{SingleMount: coherencetest.SingleMount{Store: d.Meta}},
		vfs.Options{})
	e, err := fs.Lookup(bg, meta.Root, "f", refs)
	must(t, err)
	if e.Inode.Ino != ino || e.AttrUntil != 0 || refs[ino] != 1 {
		t.Fatalf("%+v, %d references", e, refs[ino])
	}
}
