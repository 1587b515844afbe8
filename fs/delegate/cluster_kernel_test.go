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

// fakeKernel is a kernel that caches names. For a request it locks the directory until it has the reply.
type fakeKernel struct {
	cluster *simulatedCluster
	fs      *vfs.FS

	mu    sync.Mutex
	epoch int
	known map[meta.Ino]int
	names map[dentryKey]dentry
	locks map[meta.Ino]chan struct{}
}

type dentryKey struct {
	dir  meta.Ino
	name string
}

type dentry struct {
	ino   meta.Ino // 0: there is no such name
	until time.Duration
	epoch int
}

func newFakeKernel(cluster *simulatedCluster, fs *vfs.FS) *fakeKernel {
	return &fakeKernel{
		cluster: cluster,
		fs:      fs,
		known:   map[meta.Ino]int{},
		names:   map[dentryKey]dentry{},
		locks:   map[meta.Ino]chan struct{}{},
	}
}

func (k *fakeKernel) lock(dir meta.Ino) (unlock func()) {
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

func (k *fakeKernel) Add(ino meta.Ino)  { k.addLookups(ino, 1) }
func (k *fakeKernel) Drop(ino meta.Ino) { k.addLookups(ino, -1) }
func (k *fakeKernel) addLookups(ino meta.Ino, n int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.known[ino] += n
}

func (k *fakeKernel) Has(ino meta.Ino) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.known[ino] > 0 || ino == meta.Root
}

func (k *fakeKernel) InvalAttrNow(meta.Ino) bool              { return true }
func (k *fakeKernel) InvalInode(meta.Ino, int64, int64) error { return nil }
func (k *fakeKernel) NoteRenamed(meta.Ino)                    {}
func (k *fakeKernel) KnownInodes() []meta.Ino                 { return nil }

func (k *fakeKernel) InvalEntry(dir meta.Ino, name string) error {
	k.cluster.sleepUpTo(50 * time.Millisecond)
	defer k.lock(dir)()
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.names, dentryKey{dir, name})
	return nil
}

func (k *fakeKernel) ExpireNames() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.epoch++
	return nil
}

func (k *fakeKernel) cached(p dentryKey) (dentry, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	d, there := k.names[p]
	return d, there && d.epoch == k.epoch && k.cluster.now() < d.until
}

// cacheReply stores a reply after its way to the kernel. A validity begins only then.
func (k *fakeKernel) cacheReply(p dentryKey, e vfs.Entry, epoch int) dentry {
	left := k.fs.Remaining(e.EntryUntil)
	k.cluster.sleepUpTo(2 * time.Millisecond)
	d := dentry{e.Inode.Ino, k.cluster.now() + left, epoch}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.names[p] = d
	return d
}

func (k *fakeKernel) currentEpoch() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.epoch
}

// lookup looks a name up. The caller has locked the directory.
func (k *fakeKernel) lookup(ctx context.Context, p dentryKey) (meta.Ino, error) {
	if d, ok := k.cached(p); ok {
		return d.ino, nil
	}
	epoch := k.currentEpoch()
	e, err := k.fs.Lookup(ctx, p.dir, p.name, k)
	if err != nil {
		return 0, err
	}
	return k.cacheReply(p, e, epoch).ino, nil
}

func (k *fakeKernel) forget(names ...dentryKey) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, p := range names {
		delete(k.names, p)
	}
}

// runCall carries out an operation of a program on a directory. An error means that the outcome is unknown.
func (k *fakeKernel) runCall(ctx context.Context, dir meta.Ino, o *historyCall) error {
	p := dentryKey{dir, o.Name}
	if o.Do == statName {
		if d, ok := k.cached(p); ok { // without a lock
			o.There = d.ino != 0
			o.Ino = uint64(d.ino)
			return nil
		}
	}

	defer k.lock(dir)()
	ino, err := k.lookup(ctx, p)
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

		epoch := k.currentEpoch()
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
		k.cacheReply(p, e, epoch)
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
		to := dentryKey{dir, o.To}
		if _, err := k.lookup(ctx, to); err != nil {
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
