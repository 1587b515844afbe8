package synced

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
)

// This file ensures that a round works on the same two folders as the last one, and that neither went back in time.

const keepAdvice = "dfsctl sync resume DIR --keep unites both sides, and removes nothing"

// withTrees opens both sides for the time of work.
func (p *FolderPair) withTrees(ctx context.Context, work func(*syncRound) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	r := &syncRound{
		FolderPair:     p,
		ctx:            ctx,
		stop:           stop,
		stuckPaths:     map[string]error{},
		largeCopySlots: make(chan struct{}, largeCopiesMax),
	}
	for s, open := range [...]TreeOpener{p.opts.Local, p.opts.Drive} {
		t, err := open(ctx)
		if isAbsent(err) {
			return &PauseError{RootMissing, fmt.Sprintf("the folder %v is missing", pairSide(s)),
				"bring it back, or create an empty one; then " + keepAdvice}
		}
		if err != nil {
			return err
		}
		defer t.Close()
		r.trees[s] = t
		r.roots[s], err = t.Stat(".")
		if err != nil {
			return err
		}
	}
	return work(r)
}

func rootReplacedError(s pairSide) error {
	return &PauseError{RootReplaced, fmt.Sprintf("the folder %v was replaced or emptied, or its disk is not mounted",
		s),
		"bring it back; or else " + keepAdvice}
}

// loadBase reads the base, unless it is in memory and its file is unchanged.
func (r *syncRound) loadBase() error {
	t := r.trees[local]
	info, err := t.Stat(basePath)
	if isAbsent(err) {
		r.base = nil
		return cmp.Or(r.loadNotes(t), rootReplacedError(local))
	}

	if b := r.base; err != nil ||
		(b != nil && b.file.ino == info.Ino && (b.file.hasTornEnd || b.file.size == info.Size)) {
		return err
	}

	r.base = nil
	r.revisit(".")
	if err := syncPaths(t, basePath, StateDir); err != nil { // the last process may have died before its sync
		return err
	}
	if err := r.loadNotes(t); err != nil {
		return err
	}

	r.base, err = r.readBase()
	if r.base != nil {
		r.base.file.ino = info.Ino
	}

	// A damaged base is replaced by an empty one, provided that the drive's folder still has this pair's marker.
	if !errors.Is(err, errDamaged) {
		return err
	}
	if _, err := r.readMarker(); err != nil {
		return err
	}
	return r.resetBase()
}

func (r *syncRound) readBase() (b *lastSyncedTree, err error) {
	err = r.trees[local].Read(basePath, func(in io.Reader) (err error) {
		b, err = readBase(in)
		return err
	})
	return b, err
}

func (r *syncRound) checkRoots() error {
	if err := r.checkEra(r.trees[drive]); err != nil {
		return err
	}
	for _, s := range sides {
		if !r.roots[s].same(r.base.top.info[s]) {
			return rootReplacedError(s)
		}
	}
	return r.checkSerial()
}

func (r *syncRound) checkSerial() error {
	serial, err := r.readMarker()
	switch {
	case err != nil || serial == r.base.serial:
		return err
	case serial < r.base.serial:
		return &PauseError{WentBack, "the folder on the drive went back to an earlier state", keepAdvice}
	case serial > r.base.serial+1:
		return &PauseError{WentBack, "the folder on this machine went back to an earlier state", keepAdvice}
	}

	// A save was interrupted. Its number must not be used for a later state of the drive.
	if err := r.writeMarker(serial); err != nil {
		return err
	}
	return r.base.appendChanges(r.trees[local], serial, nil)
}

// save advances the base. It needs a new serial number if the changes rely on a state of the drive that is newer than
// the marker.
func (r *syncRound) save(changes []baselinePathUpdate, newSerial bool) error {
	if len(changes) == 0 {
		return nil
	}
	if !newSerial {
		return r.base.appendChanges(r.trees[local], r.base.serial, changes)
	}

	if err := r.checkSerial(); err != nil {
		return err
	}
	if err := r.writeMarker(r.base.serial + 1); err != nil {
		return err
	}
	return r.base.appendChanges(r.trees[local], r.base.serial+1, changes)
}

// resetBase replaces the base by an empty one.
func (r *syncRound) resetBase() error {
	r.base = nil
	r.revisit(".")
	now := r.opts.Now()
	if err := ensureExists(r.trees[local], StateDir, FileInfo{Kind: Dir, Perm: 0o700}); err != nil {
		return err
	}

	r.trees[local].Create(gitIgnorePath, r.ownFileInfo(), "", strings.NewReader(gitIgnoreAll)) // it may exist
	if err := r.ensureMarker(); err != nil {
		return err
	}

	serial, err := r.readMarker()
	if err != nil {
		return err
	}

	// The new number is far from all that a backup of either side may have, and from that of the old base.
	b := newLastSyncedTree(r.roots, r.trees[drive].Era())
	b.serial = max(serial+2, uint64(max(now.UnixMicro(), 0)))
	err = errors.Join(r.writeMarker(b.serial), syncPaths(r.trees[drive], "."), syncPaths(r.trees[local], "."))
	if err != nil {
		return err
	}

	if err := b.rewrite(r.trees[local]); err != nil {
		return err
	}
	r.base = b
	return nil
}

// ensureExists creates an empty file or directory, unless the name exists.
func ensureExists(t Tree, path string, as FileInfo) error {
	if err := t.Create(path, as, "", strings.NewReader("")); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// readHead returns up to n bytes from the beginning of a file.
func readHead(t Tree, path string, n int64) (head string, err error) {
	err = t.Read(path, func(in io.Reader) error {
		b, err := io.ReadAll(io.LimitReader(in, n))
		head = string(b)
		return err
	})
	return head, err
}
