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
func (k *fakeKernel) NoteRenamed(meta.FileChangeEvent)        {}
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

func (k *fakeKernel) cached(key dentryKey) (dentry, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	d, found := k.names[key]
	return d, found && d.epoch == k.epoch && k.cluster.now() < d.until
}

// cacheReply caches a reply after a simulated delay. Its validity begins when the kernel receives it.
func (k *fakeKernel) cacheReply(key dentryKey, e vfs.Entry, epoch int) dentry {
	validity := k.fs.Remaining(e.EntryUntil)
	k.cluster.sleepUpTo(2 * time.Millisecond)
	d := dentry{e.Inode.Ino, k.cluster.now() + validity, epoch}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.names[key] = d
	return d
}

func (k *fakeKernel) currentEpoch() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.epoch
}

// lookup looks a name up. The caller has locked the directory.
func (k *fakeKernel) lookup(ctx context.Context, key dentryKey) (meta.Ino, error) {
	if d, ok := k.cached(key); ok {
		return d.ino, nil
	}
	epoch := k.currentEpoch()
	e, err := k.fs.Lookup(ctx, key.dir, key.name, k)
	if err != nil {
		return 0, err
	}
	return k.cacheReply(key, e, epoch).ino, nil
}

func (k *fakeKernel) forget(names ...dentryKey) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, key := range names {
		delete(k.names, key)
	}
}

// runCall carries out an operation of a program on a directory. An error means that the outcome is unknown.
func (k *fakeKernel) runCall(ctx context.Context, dir meta.Ino, call *historyCall) error {
	key := dentryKey{dir, call.Name}
	if call.Kind == statName {
		if d, ok := k.cached(key); ok { // without a lock
			call.Found = d.ino != 0
			call.Ino = uint64(d.ino)
			return nil
		}
	}

	defer k.lock(dir)()
	ino, err := k.lookup(ctx, key)
	if err != nil {
		return err
	}

	call.Found = ino != 0
	switch {
	case call.Kind == statName:
		call.Ino = uint64(ino)
	case call.Kind == createName:
		call.Found = ino == 0
		if !call.Found {
			return nil
		}

		epoch := k.currentEpoch()
		e, opened, err := k.fs.Create(ctx, vfs.Caller{}, dir, call.Name, 0o644,
			vfs.OpenMode{Write: true, Excl: true}, k)
		if errors.Is(err, fault.Exist) {
			call.Found = false
			k.forget(key)
			return nil
		}
		if err != nil {
			return err
		}

		call.Ino = uint64(e.Inode.Ino)
		k.cacheReply(key, e, epoch)
		_, _ = k.fs.Write(ctx, opened.Handle, 0, make([]byte, 1000), false)
		_ = k.fs.Flush(ctx, opened.Handle)
		k.fs.Release(opened.Handle)
	case ino == 0:
	case call.Kind == unlinkName:
		err := k.fs.Unlink(ctx, dir, call.Name)
		call.Found = err == nil
		if !call.Found && !errors.Is(err, fault.NotExist) {
			return err
		}
		k.forget(key)
	case call.Kind == renameName:
		to := dentryKey{dir, call.To}
		if _, err := k.lookup(ctx, to); err != nil {
			return err
		}

		err := k.fs.Rename(ctx, dir, call.Name, dir, call.To, 0)
		call.Found = err == nil
		if !call.Found {
			k.forget(key, to)
			if !errors.Is(err, fault.NotExist) {
				return err
			}
			return nil
		}

		k.mu.Lock()
		defer k.mu.Unlock()
		k.names[to] = k.names[key]
		delete(k.names, key)
	}
	return nil
}
