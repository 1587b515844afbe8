//go:build linux

package home

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"dfs/fs/coherence"
	"dfs/fs/meta"
	"dfs/fs/mount"
	"dfs/fs/vfs"
)

// kernel keeps names and attributes for as long as the daemon allows. So a missing invalidation gives a stale answer.
type kernel struct {
	fs    *vfs.FS
	names answerCache[dirent, meta.Ino]
	attrs answerCache[meta.Ino, meta.Inode]

	mu   sync.Mutex
	refs map[meta.Ino]int
}

type dirent struct {
	dir  meta.Ino
	name string
}

func newKernel(fs *vfs.FS) *kernel { return &kernel{fs: fs, refs: map[meta.Ino]int{meta.Root: 1}} }

// lookup returns the inode of a name, or 0.
func (k *kernel) lookup(ctx context.Context, entry dirent) (meta.Ino, error) {
	return k.names.get(entry, func() (meta.Ino, time.Duration, error) {
		e, err := k.fs.Lookup(ctx, entry.dir, entry.name, k)
		return e.Inode.Ino, k.fs.Remaining(e.EntryUntil), err
	})
}

func (k *kernel) getattr(ctx context.Context, ino meta.Ino) (meta.Inode, error) {
	return k.attrs.get(ino, func() (meta.Inode, time.Duration, error) {
		a, err := k.fs.Getattr(ctx, ino)
		return a.Inode, k.fs.Remaining(a.Until), err
	})
}

func (k *kernel) Add(ino meta.Ino)      { k.adjustRefs(ino, 1) }
func (k *kernel) Drop(ino meta.Ino)     { k.adjustRefs(ino, -1) }
func (k *kernel) Has(ino meta.Ino) bool { return k.adjustRefs(ino, 0) > 0 }

func (k *kernel) adjustRefs(ino meta.Ino, delta int) int {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.refs[ino] += delta
	if k.refs[ino] == 0 {
		delete(k.refs, ino)
	}
	return k.refs[ino]
}

func (k *kernel) KnownInodes() []meta.Ino {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Collect(maps.Keys(k.refs))
}

func (k *kernel) InvalEntry(dir meta.Ino, name string) error {
	k.names.drop(dirent{dir, name})
	return nil
}

func (k *kernel) InvalAttrNow(ino meta.Ino) bool            { k.attrs.drop(ino); return true }
func (k *kernel) InvalInode(ino meta.Ino, _, _ int64) error { k.attrs.drop(ino); return nil }
func (k *kernel) ExpireNames() error                        { k.names.dropAll(); return nil }
func (k *kernel) CanExpire() bool                           { return true }
func (k *kernel) NoteRenamed(meta.FileChangeEvent)          {}
func (k *kernel) HadNestedMounts() bool                     { return false }
func (k *kernel) Guard() coherence.LeaseExpiryWatchdog      { return nil }
func (k *kernel) RequestStats() mount.Stats                 { return mount.Stats{} }

// answerCache keeps answers of the daemon. An answer that was on its way during a drop is not kept.
type answerCache[K comparable, V any] struct {
	mu      sync.Mutex
	answers map[K]*cachedAnswer[V]
}

type cachedAnswer[V any] struct {
	value V
	until time.Time
}

func (c *answerCache[K, V]) get(key K, fetch func() (V, time.Duration, error)) (V, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if a := c.answers[key]; a != nil && time.Now().Before(a.until) {
		return a.value, nil
	}

	if c.answers == nil {
		c.answers = map[K]*cachedAnswer[V]{}
	}
	a := new(cachedAnswer[V])
	c.answers[key] = a

	c.mu.Unlock()
	value, validity, err := fetch()
	c.mu.Lock()
	if err == nil {
		*a = cachedAnswer[V]{value, time.Now().Add(validity)}
	}
	return value, err
}

func (c *answerCache[K, V]) drop(key K) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.answers, key)
}

func (c *answerCache[K, V]) dropAll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.answers)
}
