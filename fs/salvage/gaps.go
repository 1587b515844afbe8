package salvage

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strconv"

	"dfs/blockstore/kv"
	"dfs/blockstore/kv/badger"
	"dfs/fs/meta"
)

// If no whole state can be had, a state with gaps is better than none (badger.Patch). Every read that touches a gap is
// noticed, because its result may be incomplete or old.

const (
	namelessDirName      = "dfs-salvage.nameless" // has the files whose names are lost
	damagedMetadataCause = "a part of its metadata is damaged"
)

var errGap = errors.New("the log cannot be applied beyond the damage")

// kvStoreWithLostKeys is a kv.Store with gaps. Its readers count the reads that touch one. Its transactions fail at
// such a read, because a log entry that is applied to a wrong state could put bytes into the wrong file.
type kvStoreWithLostKeys struct {
	kv.Store
	gaps         []badger.LostKeyRange
	gapReadCount int
}

func (k *kvStoreWithLostKeys) At(version uint64) kv.Reader {
	return lostKeyDetectingReader{k.Store.At(version), k, nil}
}

func (k *kvStoreWithLostKeys) Begin(version uint64) kv.Txn {
	x := k.Store.Begin(version)
	return lostKeyRefusingTxn{x, lostKeyDetectingReader{x, k, errGap}}
}

// hitsGapDuring reports whether fn has touched a gap. k may be nil.
func (k *kvStoreWithLostKeys) hitsGapDuring(fn func()) bool {
	if k == nil {
		fn()
		return false
	}
	before := k.gapReadCount
	fn()
	return k.gapReadCount > before
}

type lostKeyDetectingReader struct {
	kv.Reader
	store  *kvStoreWithLostKeys
	gapErr error
}

func (r lostKeyDetectingReader) check(from, to []byte, err error) error {
	if err != nil || !slices.ContainsFunc(r.store.gaps, func(g badger.LostKeyRange) bool {
		return g.Overlaps(from, to)
	}) {
		return err
	}
	r.store.gapReadCount++
	return r.gapErr
}

func (r lostKeyDetectingReader) Get(key []byte) ([]byte, bool, error) {
	v, ok, err := r.Reader.Get(key)
	return v, ok, r.check(key, key, err)
}

func (r lostKeyDetectingReader) Scan(prefix, from []byte, fn func(key, value []byte) bool) error {
	if bytes.Compare(from, prefix) < 0 {
		from = prefix
	}
	to := slices.Concat(prefix, bytes.Repeat([]byte{0xff}, kv.MaxKey))
	err := r.Reader.Scan(prefix, from, func(k, v []byte) bool {
		more := fn(k, v)
		if !more {
			to = bytes.Clone(k)
		}
		return more
	})
	return r.check(from, to, err)
}

type lostKeyRefusingTxn struct {
	kv.Txn
	reader lostKeyDetectingReader
}

func (t lostKeyRefusingTxn) Get(key []byte) ([]byte, bool, error) { return t.reader.Get(key) }

func (t lostKeyRefusingTxn) Scan(prefix, from []byte, fn func(key, value []byte) bool) error {
	return t.reader.Scan(prefix, from, fn)
}

// copyNameless copies the directories and files that the walk has not reached, under their inode numbers.
func (c *treeCopier) copyNameless(ctx context.Context) error {
	d := c.drive
	namelessDir := ""
	rescue := func(st meta.Inode) (err error) {
		if namelessDir == "" {
			if namelessDir, err = c.target.createEntry(targetEntry{dir: ".", name: namelessDirName},
				c.target.mkdir); err != nil {
				return err
			}
			c.report.addDoubt("files whose names are lost are in %s", namelessDir)
		}
		d.visitedInodes[st.Ino] = true
		name := strconv.FormatUint(uint64(st.Ino), 10)
		return c.copyEntry(ctx, st, "/"+namelessDir+"/"+name, targetEntry{dir: namelessDir, name: name, ino: st.Ino})
	}

	for _, dirs := range []bool{true, false} { // directories still have the names of their files
		for after := meta.Ino(0); ; {
			inos, err := d.view.Inodes(after, pageSize)
			for _, after = range inos {
				for err == nil && !d.visitedInodes[after] {
					st := d.stat(after, 0)
					if st.Type == 0 || st.Nlink == 0 || (st.Type == meta.Dir) != dirs {
						break
					}
					err = errors.Join(rescue(d.topUnvisitedAncestor(st)), ctx.Err())
				}
			}
			if err != nil {
				return err
			}
			if len(inos) < pageSize {
				break
			}
		}
	}
	return nil
}

// topUnvisitedAncestor returns the highest directory above st that the walk has not reached, or else st.
func (m *recoveredMetadata) topUnvisitedAncestor(st meta.Inode) meta.Inode {
	ancestors := map[meta.Ino]bool{}
	for st.Type == meta.Dir && st.Parent != 0 && !m.visitedInodes[st.Parent] && !ancestors[st.Parent] {
		ancestors[st.Parent] = true
		st = m.stat(st.Parent, meta.Dir)
	}
	return st
}
