package driveadmin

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
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/fs/meta"
	"dfs/net/fault"
)

const (
	sizesPage        = 4096    // names read at once
	sizesBatch       = 1 << 20 // files whose inodes are read together, in the order of their numbers
	sizesParallelMax = 2       // trees that are added up at a time; every user may ask for that
)

// Sizes implements admin.TreeHandler. It ends no delegation.
func (svc *FileAdminService) Sizes(ctx context.Context, targetPath string, entriesMax int) (admin.Sizes, error) {
	note, err := svc.collectChanges(ctx)
	if err != nil {
		return admin.Sizes{}, err
	}

	var sizes admin.Sizes
	err = svc.withSizingView(ctx, "du", func(v *meta.StateView) (err error) {
		sizes, err = sizesOf(ctx, v, svc.callerOf(ctx), targetPath, entriesMax)
		return err
	})
	sizes.Note = note
	return sizes, err
}

// withSizingView calls fn with the newest state, as soon as fewer than sizesParallelMax others add up files.
func (svc *FileAdminService) withSizingView(
	ctx context.Context, op string, fn func(*meta.StateView) error,
) error {
	svc.sizeSlotsOnce.Do(func() { svc.sizeSlots = make(chan struct{}, sizesParallelMax) })
	select {
	case svc.sizeSlots <- struct{}{}:
		defer func() { <-svc.sizeSlots }()
	case <-ctx.Done():
		return fault.WrapKind(op, fault.Canceled, ctx.Err())
	}

	v, err := svc.Store.NewestFullView()
	if err != nil {
		return err
	}
	defer v.Close()
	return fn(v)
}

// resolveFollowingLink returns the inode at the end of a path. It follows a last symbolic link, and ignores
// delegations.
func resolveFollowingLink(v *meta.StateView, user access.User, targetPath string) (meta.Inode, error) {
	always := func(meta.Inode) bool { return true }
	n, err := access.ResolvePath(user.View(v), targetPath, always)
	if err == nil && n.Type == meta.Symlink {
		return access.ResolvePath(user.View(v), targetPath+"/", always)
	}
	return n, err
}

// dirDiskUsageCounter adds up the entries of one directory.
type dirDiskUsageCounter struct {
	view          *meta.StateView
	user          access.User
	entries       []admin.SizedEntry    // Path is only the name
	pendingDirs   []diskUsageQueueEntry // not listed yet
	pendingFiles  []diskUsageQueueEntry // not read yet
	seenHardLinks map[meta.Ino]bool     // counted files with several names
}

// diskUsageQueueEntry is an inode in or below one of the entries.
type diskUsageQueueEntry struct {
	ino        meta.Ino
	entryIndex int
}

func sizesOf(
	ctx context.Context, v *meta.StateView, user access.User, targetPath string, entriesMax int,
) (admin.Sizes, error) {
	doc := admin.Sizes{Path: targetPath, Entries: []admin.SizedEntry{}}
	counter := dirDiskUsageCounter{view: v, user: user, seenHardLinks: map[meta.Ino]bool{}}
	n, err := resolveFollowingLink(v, user, targetPath)
	if err != nil {
		return doc, err
	}
	if n.Type != meta.Dir {
		return doc, counter.countFile(&doc.Size, n)
	}
	if err := user.CheckAccess(v, n, access.MayList, targetPath); err != nil {
		return doc, err
	}

	err = counter.listDir(ctx, diskUsageQueueEntry{n.Ino, -1})
	for err == nil && len(counter.pendingDirs) > 0 {
		dir := counter.pendingDirs[len(counter.pendingDirs)-1]
		counter.pendingDirs = counter.pendingDirs[:len(counter.pendingDirs)-1]
		err = counter.enterDir(ctx, dir)
	}
	if err = cmp.Or(err, counter.countPendingFiles()); err != nil {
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
	for _, e := range counter.entries[:min(entriesMax, len(counter.entries))] {
		e.Path = path.Join(targetPath, e.Path)
		doc.Entries = append(doc.Entries, e)
	}
	doc.More = len(counter.entries) - len(doc.Entries)
	return doc, nil
}

// saturatingAdd adds sizes. A few hundred files with holes can be longer than any int64.
func saturatingAdd(a, b int64) int64 { return a + min(b, math.MaxInt64-a) }

// enterDir counts a directory, and lists it if the user may.
func (c *dirDiskUsageCounter) enterDir(ctx context.Context, dir diskUsageQueueEntry) error {
	n, err := c.view.Stat(dir.ino)
	if err != nil {
		return err
	}
	e := &c.entries[dir.entryIndex]
	e.Directories++
	if ok, err := c.user.CanAccess(c.view, n, access.MayList); !ok {
		e.Unlisted++
		return err
	}
	if n.Size == 0 {
		return nil
	}
	return c.listDir(ctx, dir)
}

// listDir notes the inodes in a directory. If dir.entryIndex is negative, each of them is an entry of its own.
func (c *dirDiskUsageCounter) listDir(ctx context.Context, dir diskUsageQueueEntry) error {
	for after := meta.DirCursor(0); ; {
		if ctx.Err() != nil {
			return fault.WrapKind("du", fault.Canceled, ctx.Err())
		}
		list, err := c.view.Entries(dir.ino, after, sizesPage)
		for i := range list {
			d := &list[i]
			f := diskUsageQueueEntry{d.Inode.Ino, dir.entryIndex}
			after = d.Cursor
			if f.entryIndex < 0 {
				f.entryIndex = len(c.entries)
				c.entries = append(c.entries, admin.SizedEntry{Path: d.Name, Type: access.TypeName(d.Inode.Type)})
			}
			if d.Inode.Type == meta.Dir {
				c.pendingDirs = append(c.pendingDirs, f)
			} else {
				c.pendingFiles = append(c.pendingFiles, f)
			}
		}

		if err == nil && len(c.pendingFiles) >= sizesBatch {
			err = c.countPendingFiles()
		}
		if err != nil || len(list) < sizesPage {
			return err
		}
	}
}

// countPendingFiles counts the noted files.
func (c *dirDiskUsageCounter) countPendingFiles() (firstErr error) {
	slices.SortFunc(c.pendingFiles, func(a, b diskUsageQueueEntry) int {
		return cmp.Or(cmp.Compare(a.ino, b.ino), a.entryIndex-b.entryIndex)
	})
	inos := make([]meta.Ino, len(c.pendingFiles))
	for i, f := range c.pendingFiles {
		inos[i] = f.ino
	}
	err := c.view.StatEach(inos, func(i int, n meta.Inode) {
		firstErr = cmp.Or(firstErr, c.countFile(&c.entries[c.pendingFiles[i].entryIndex].Size, n))
	})
	c.pendingFiles = c.pendingFiles[:0]
	return cmp.Or(err, firstErr)
}

// countFile adds a file to a size, unless it was counted under another name.
func (c *dirDiskUsageCounter) countFile(to *admin.Size, n meta.Inode) error {
	if n.Nlink > 1 {
		if c.seenHardLinks[n.Ino] {
			return nil
		}
		c.seenHardLinks[n.Ino] = true
	}
	blocks, err := c.view.Blocks(n)
	to.Files++
	to.Bytes = saturatingAdd(to.Bytes, n.Size)
	to.Used = saturatingAdd(to.Used, int64(blocks)*blockstore.Size)
	return err
}

// collectChanges brings the changes that mounts have answered into this peer's state, without ending a delegation. The
// note says what may be missing.
func (svc *FileAdminService) collectChanges(ctx context.Context) (note string, err error) {
	if err := svc.RequireQuorum("ask the other machines for their changes"); err != nil {
		return "", err
	}
	unflushedPeers, err := svc.Flushes.FlushAll(ctx)
	if len(unflushedPeers) > 0 {
		note = fmt.Sprintf("the newest changes of %s may be missing", strings.Join(unflushedPeers, ", "))
	}
	return note, err
}
