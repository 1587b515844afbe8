package delegate_test

import (
	"context"
	"errors"
	"sync"
	"time"

	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// kernel is a kernel that caches names. For a request it locks the directory until it has the reply.
type kernel struct {
	town *town
	fs   *vfs.FS

	mu    sync.Mutex
	epoch int
	known map[meta.Ino]int
	names map[place]dentry
	locks map[meta.Ino]chan struct{}
}

type place struct {
	dir  meta.Ino
	name string
}

type dentry struct {
	ino   meta.Ino // 0: there is no such name
	until time.Duration
	epoch int
}

func newKernel(w *town, fs *vfs.FS) *kernel {
	return &kernel{
		town: w, fs: fs,
		known: map[meta.Ino]int{}, names: map[place]dentry{}, locks: map[meta.Ino]chan struct{}{},
	}
}

func (k *kernel) lock(dir meta.Ino) (unlock func()) {
	k.mu.Lock()
	c := k.locks[dir]
	if c == nil {
		c = make(chan struct{}, 1)
		k.locks[dir] = c
	}
	k.mu.Unlock()
	c <- struct{}{}
	return func() { <-c }
}

func (k *kernel) Add(ino meta.Ino)  { k.count(ino, 1) }
func (k *kernel) Drop(ino meta.Ino) { k.count(ino, -1) }
func (k *kernel) count(ino meta.Ino, n int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.known[ino] += n
}

func (k *kernel) Has(ino meta.Ino) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.known[ino] > 0 || ino == meta.Root
}

func (k *kernel) InvalAttrNow(meta.Ino) bool              { return true }
func (k *kernel) InvalInode(meta.Ino, int64, int64) error { return nil }
func (k *kernel) NoteRenamed(meta.Ino)                    {}
func (k *kernel) KnownInodes() []meta.Ino                 { return nil }

func (k *kernel) InvalEntry(dir meta.Ino, name string) error {
	k.town.nap(50 * time.Millisecond)
	defer k.lock(dir)()
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.names, place{dir, name})
	return nil
}

func (k *kernel) ExpireNames() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.epoch++
	return nil
}

func (k *kernel) cached(p place) (dentry, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	d, there := k.names[p]
	return d, there && d.epoch == k.epoch && k.town.now() < d.until
}

// land stores a reply after its way to the kernel. A validity begins only then.
func (k *kernel) land(p place, e vfs.Entry, epoch int) dentry {
	left := k.fs.Remaining(e.EntryUntil)
	k.town.nap(2 * time.Millisecond)
	d := dentry{e.Inode.Ino, k.town.now() + left, epoch}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.names[p] = d
	return d
}

func (k *kernel) era() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.epoch
}

// look looks a name up. The caller has locked the directory.
func (k *kernel) look(ctx context.Context, p place) (meta.Ino, error) {
	if d, ok := k.cached(p); ok {
		return d.ino, nil
	}
	epoch := k.era()
	e, err := k.fs.Lookup(ctx, p.dir, p.name, k)
	if err != nil {
		return 0, err
	}
	return k.land(p, e, epoch).ino, nil
}

func (k *kernel) forget(names ...place) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, p := range names {
		delete(k.names, p)
	}
}

// do carries out an operation of a program on a directory. An error means that the outcome is unknown.
func (k *kernel) do(ctx context.Context, dir meta.Ino, o *call) error {
	p := place{dir, o.Name}
	if o.Do == statName {
		if d, ok := k.cached(p); ok { // without a lock
			o.There = d.ino != 0
			o.Ino = uint64(d.ino)
			return nil
		}
	}

	defer k.lock(dir)()
	ino, err := k.look(ctx, p)
	if err != nil {
		return err
	}

	o.There = ino != 0
	switch {
	case o.Do == statName:
		o.Ino = uint64(ino)
	case o.Do == createName:
		o.There = ino == 0
		if !o.There {
			return nil
		}

		epoch := k.era()
		e, opened, err := k.fs.Create(ctx, vfs.Caller{}, dir, o.Name, 0o644, vfs.OpenMode{Write: true, Excl: true}, k)
		if errors.Is(err, fault.Exist) {
			o.There = false
			k.forget(p)
			return nil
		}
		if err != nil {
			return err
		}

		o.Ino = uint64(e.Inode.Ino)
		k.land(p, e, epoch)
		_, _ = k.fs.Write(ctx, opened.Handle, 0, make([]byte, 1000), false)
		_ = k.fs.Flush(ctx, opened.Handle)
		k.fs.Release(opened.Handle)
	case ino == 0:
	case o.Do == unlinkName:
		err := k.fs.Unlink(ctx, dir, o.Name)
		o.There = err == nil
		if !o.There && !errors.Is(err, fault.NotExist) {
			return err
		}
		k.forget(p)
	case o.Do == renameName:
		to := place{dir, o.To}
		if _, err := k.look(ctx, to); err != nil {
			return err
		}

		err := k.fs.Rename(ctx, dir, o.Name, dir, o.To, 0)
		o.There = err == nil
		if !o.There {
			k.forget(p, to)
			if !errors.Is(err, fault.NotExist) {
				return err
			}
			return nil
		}

		k.mu.Lock()
		defer k.mu.Unlock()
		k.names[to] = k.names[p]
		delete(k.names, p)
	}
	return nil
}
