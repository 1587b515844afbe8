package inspect

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"path"
	"slices"
	"strings"

	"dfs/blockstore"
	"dfs/cluster/admin"
	"dfs/cluster/level"
	"dfs/fs/meta"
	"dfs/net/fault"
)

const (
	sizesPage        = 4096    // names read at once
	sizesBatch       = 1 << 20 // files whose inodes are read together, in the order of their numbers
	sizesParallelMax = 2       // trees that are added up at a time; every user may ask for that
)

// Sizes implements admin.ManagedPeer. It ends no delegation.
func (in *Inspector) Sizes(ctx context.Context, at string, top int) (admin.Sizes, error) {
	note, err := in.collectChanges(ctx)
	if err != nil {
		return admin.Sizes{}, err
	}
	in.sizeSlotsOnce.Do(func() { in.sizeSlots = make(chan struct{}, sizesParallelMax) })
	select {
	case in.sizeSlots <- struct{}{}:
		defer func() { <-in.sizeSlots }()
	case <-ctx.Done():
		return admin.Sizes{}, fault.WrapKind("du", fault.Canceled, ctx.Err())
	}

	v, err := in.Store.NewestFullView()
	if err != nil {
		return admin.Sizes{}, err
	}
	defer v.Close()
	s, err := sizesOf(ctx, v, in.callerOf(ctx), at, top)
	s.Note = note
	return s, err
}

// resolveFollowing returns the inode at the end of a path. It follows a last symbolic link, and ignores delegations.
func resolveFollowing(v *meta.MaintenanceQueryView, who driveUser, at string) (meta.Inode, error) {
	always := func(meta.Inode) bool { return true }
	n, err := resolvePath(searchCheckedView{v, who}, at, always)
	if err == nil && n.Type == meta.Symlink {
		return resolvePath(searchCheckedView{v, who}, at+"/", always)
	}
	return n, err
}

// sizeCounter adds up the entries of one directory.
type sizeCounter struct {
	view    *meta.MaintenanceQueryView
	user    driveUser
	entries []admin.SizedEntry // Path is only the name
	dirs    []pendingInode     // not listed yet
	files   []pendingInode     // not read yet
	linked  map[meta.Ino]bool  // counted files with several names
}

// pendingInode is an inode in or below one of the entries.
type pendingInode struct {
	ino   meta.Ino
	entry int
}

func sizesOf(
	ctx context.Context, v *meta.MaintenanceQueryView, who driveUser, at string, top int,
) (admin.Sizes, error) {
	doc := admin.Sizes{Path: at, Entries: []admin.SizedEntry{}}
	counter := sizeCounter{view: v, user: who, linked: map[meta.Ino]bool{}}
	n, err := resolveFollowing(v, who, at)
	if err != nil {
		return doc, err
	}
	if n.Type != meta.Dir {
		return doc, counter.countFile(&doc.Size, n)
	}
	if err := who.checkAccess(v, n, mayList, at); err != nil {
		return doc, err
	}

	err = counter.listDir(ctx, pendingInode{n.Ino, -1})
	for err == nil && len(counter.dirs) > 0 {
		dir := counter.dirs[len(counter.dirs)-1]
		counter.dirs = counter.dirs[:len(counter.dirs)-1]
		err = counter.enterDir(ctx, dir)
	}
	if err = cmp.Or(err, counter.readFiles()); err != nil {
		return doc, err
	}

	doc.Directories = 1
	for _, e := range counter.entries {
		doc.Bytes = saturatingAdd(doc.Bytes, e.Bytes)
		doc.Used = saturatingAdd(doc.Used, e.Used)
		doc.Files += e.Files
		doc.Directories += e.Directories
		doc.Unlisted += e.Unlisted
	}

	slices.SortFunc(counter.entries, func(a, b admin.SizedEntry) int {
		if c := cmp.Or(cmp.Compare(b.Used, a.Used), cmp.Compare(b.Bytes, a.Bytes)); c != 0 {
			return c
		}
		return cmp.Compare(a.Path, b.Path)
	})
	for _, e := range counter.entries[:min(top, len(counter.entries))] {
		e.Path = path.Join(at, e.Path)
		doc.Entries = append(doc.Entries, e)
	}
	doc.More = len(counter.entries) - len(doc.Entries)
	return doc, nil
}

// saturatingAdd adds sizes. A few hundred files with holes can be longer than any int64.
func saturatingAdd(a, b int64) int64 { return a + min(b, math.MaxInt64-a) }

// enterDir counts a directory, and lists it if the user may.
func (s *sizeCounter) enterDir(ctx context.Context, dir pendingInode) error {
	n, err := s.view.Stat(dir.ino)
	if err != nil {
		return err
	}
	e := &s.entries[dir.entry]
	e.Directories++
	if ok, err := s.user.canAccess(s.view, n, mayList); !ok {
		e.Unlisted++
		return err
	}
	if n.Size == 0 {
		return nil
	}
	return s.listDir(ctx, dir)
}

// listDir notes the inodes in a directory. If dir.entry is negative, each of them is an entry of its own.
func (s *sizeCounter) listDir(ctx context.Context, dir pendingInode) error {
	for after := meta.DirCursor(0); ; {
		if ctx.Err() != nil {
			return fault.WrapKind("du", fault.Canceled, ctx.Err())
		}
		list, err := s.view.Entries(dir.ino, after, sizesPage)
		for i := range list {
			d := &list[i]
			f := pendingInode{d.Inode.Ino, dir.entry}
			after = d.Cursor
			if f.entry < 0 {
				f.entry = len(s.entries)
				s.entries = append(s.entries, admin.SizedEntry{Path: d.Name, Type: typeText[d.Inode.Type]})
			}
			if d.Inode.Type == meta.Dir {
				s.dirs = append(s.dirs, f)
			} else {
				s.files = append(s.files, f)
			}
		}

		if err == nil && len(s.files) >= sizesBatch {
			err = s.readFiles()
		}
		if err != nil || len(list) < sizesPage {
			return err
		}
	}
}

// readFiles counts the noted files.
func (s *sizeCounter) readFiles() (firstErr error) {
	slices.SortFunc(s.files, func(a, b pendingInode) int { return cmp.Or(cmp.Compare(a.ino, b.ino), a.entry-b.entry) })
	inos := make([]meta.Ino, len(s.files))
	for i, f := range s.files {
		inos[i] = f.ino
	}
	err := s.view.StatEach(inos, func(i int, n meta.Inode) {
		firstErr = cmp.Or(firstErr, s.countFile(&s.entries[s.files[i].entry].Size, n))
	})
	s.files = s.files[:0]
	return cmp.Or(err, firstErr)
}

// countFile adds a file to a size, unless it was counted under another name.
func (s *sizeCounter) countFile(to *admin.Size, n meta.Inode) error {
	if n.Nlink > 1 {
		if s.linked[n.Ino] {
			return nil
		}
		s.linked[n.Ino] = true
	}
	blocks, err := s.view.Blocks(n)
	to.Files++
	to.Bytes = saturatingAdd(to.Bytes, n.Size)
	to.Used = saturatingAdd(to.Used, int64(blocks)*blockstore.Size)
	return err
}

// collectChanges brings the changes that mounts have answered into this peer's state, without ending a delegation. The
// note says what may be missing.
func (in *Inspector) collectChanges(ctx context.Context) (note string, err error) {
	const lacking = "the newest changes of %s may be missing"
	if err := in.requireQuorum("ask the other machines for their changes"); err != nil {
		return "", err
	}
	if in.Machine.Level() >= level.Safety {
		missed, err := in.Flushes.FlushAll(ctx)
		if len(missed) > 0 {
			note = fmt.Sprintf(lacking, strings.Join(missed, ", "))
		}
		return note, err
	}
	if in.Delegations != nil {
		if err := in.Delegations.WaitLogged(ctx); err != nil {
			return "", err
		}
	}
	return fmt.Sprintf(lacking+" until all peers are updated", "other machines"), in.Store.CatchUp(ctx)
}
