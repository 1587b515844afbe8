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
	"dfs/cmd/dfsd/driveadmin/history"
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

// SizesByOwner implements admin.TreeHandler. It ends no delegation.
func (svc *FileAdminService) SizesByOwner(
	ctx context.Context, targetPath string, ownersMax int,
) (admin.OwnerSizes, error) {
	note, err := svc.collectChanges(ctx)
	if err != nil {
		return admin.OwnerSizes{}, err
	}

	var sizes admin.OwnerSizes
	err = svc.withSizingView(ctx, "du", func(v *meta.StateView) (err error) {
		sizes, err = ownerSizesOf(ctx, v, svc.callerOf(ctx), targetPath, ownersMax)
		return err
	})
	sizes.Note = note

	register := svc.Register.Get()
	for i := range sizes.Owners {
		if ctx.Err() != nil { // each name may need a query of a directory service
			return sizes, fault.WrapKind("du", fault.Canceled, ctx.Err())
		}
		owner := &sizes.Owners[i]
		owner.UID = svc.IDs.Users.Here(owner.DriveUID)
		owner.User = history.UserName(register, svc.IDs, owner.DriveUID)
	}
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

// dirDiskUsageCounter adds up a tree, by the entries of its top directory and by owner.
type dirDiskUsageCounter struct {
	view          *meta.StateView
	user          access.User
	total         admin.Size
	byOwner       map[uint32]admin.Size // by the UID on the drive
	entries       []admin.SizedEntry    // Path is only the name
	pendingDirs   []diskUsageQueueEntry // not listed yet
	pendingFiles  []diskUsageQueueEntry // not read yet
	seenHardLinks map[meta.Ino]bool     // counted files with several names
}

// noEntry is the entry index of the top of a tree.
const noEntry = -1

// diskUsageQueueEntry is an inode in or below one of the entries.
type diskUsageQueueEntry struct {
	ino        meta.Ino
	entryIndex int
}

// countTree adds up the parts of a tree that the user may see.
func countTree(
	ctx context.Context, v *meta.StateView, user access.User, targetPath string,
) (*dirDiskUsageCounter, error) {
	counter := &dirDiskUsageCounter{
		view:          v,
		user:          user,
		byOwner:       map[uint32]admin.Size{},
		seenHardLinks: map[meta.Ino]bool{},
	}
	n, err := resolveFollowingLink(v, user, targetPath)
	if err != nil {
		return nil, err
	}
	if n.Type != meta.Dir {
		return counter, counter.countFile(noEntry, n)
	}
	if err := user.CheckAccess(v, n, access.MayList, targetPath); err != nil {
		return nil, err
	}

	counter.add(noEntry, n.UID, admin.Size{Directories: 1})
	err = counter.listDir(ctx, diskUsageQueueEntry{n.Ino, noEntry})
	for err == nil && len(counter.pendingDirs) > 0 {
		dir := counter.pendingDirs[len(counter.pendingDirs)-1]
		counter.pendingDirs = counter.pendingDirs[:len(counter.pendingDirs)-1]
		err = counter.enterDir(ctx, dir)
	}
	return counter, cmp.Or(err, counter.countPendingFiles())
}

func sizesOf(
	ctx context.Context, v *meta.StateView, user access.User, targetPath string, entriesMax int,
) (admin.Sizes, error) {
	doc := admin.Sizes{Path: targetPath, Entries: []admin.SizedEntry{}}
	counter, err := countTree(ctx, v, user, targetPath)
	if err != nil {
		return doc, err
	}

	doc.Size = counter.total
	slices.SortFunc(counter.entries, func(a, b admin.SizedEntry) int {
		return cmp.Or(largestFirst(a.Size, b.Size), cmp.Compare(a.Path, b.Path))
	})
	for _, e := range counter.entries[:min(entriesMax, len(counter.entries))] {
		e.Path = path.Join(targetPath, e.Path)
		doc.Entries = append(doc.Entries, e)
	}
	doc.More = len(counter.entries) - len(doc.Entries)
	return doc, nil
}

// ownerSizesOf identifies the owners only by DriveUID.
func ownerSizesOf(
	ctx context.Context, v *meta.StateView, user access.User, targetPath string, ownersMax int,
) (admin.OwnerSizes, error) {
	doc := admin.OwnerSizes{Path: targetPath}
	counter, err := countTree(ctx, v, user, targetPath)
	if err != nil {
		return doc, err
	}

	doc.Size = counter.total
	for uid, size := range counter.byOwner {
		doc.Owners = append(doc.Owners, admin.OwnerSize{DriveUID: uid, Size: size})
	}
	slices.SortFunc(doc.Owners, func(a, b admin.OwnerSize) int {
		return cmp.Or(largestFirst(a.Size, b.Size), cmp.Compare(b.Files, a.Files), cmp.Compare(a.DriveUID, b.DriveUID))
	})
	doc.Owners = doc.Owners[:min(ownersMax, len(doc.Owners))]
	doc.More = len(counter.byOwner) - len(doc.Owners)
	return doc, nil
}

func largestFirst(a, b admin.Size) int {
	return cmp.Or(cmp.Compare(b.Used, a.Used), cmp.Compare(b.Bytes, a.Bytes))
}

// add counts the size of one inode for the total, for its owner and for its entry.
func (c *dirDiskUsageCounter) add(entryIndex int, owner uint32, size admin.Size) {
	c.total = sumOfSizes(c.total, size)
	c.byOwner[owner] = sumOfSizes(c.byOwner[owner], size)
	if entryIndex != noEntry {
		c.entries[entryIndex].Size = sumOfSizes(c.entries[entryIndex].Size, size)
	}
}

func sumOfSizes(a, b admin.Size) admin.Size {
	return admin.Size{
		Bytes:       saturatingAdd(a.Bytes, b.Bytes),
		Used:        saturatingAdd(a.Used, b.Used),
		Files:       a.Files + b.Files,
		Directories: a.Directories + b.Directories,
		Unlisted:    a.Unlisted + b.Unlisted,
	}
}

// saturatingAdd adds sizes. A few hundred files with holes can be longer than any int64.
func saturatingAdd(a, b int64) int64 { return a + min(b, math.MaxInt64-a) }

// enterDir counts a directory, and lists it if the user may.
func (c *dirDiskUsageCounter) enterDir(ctx context.Context, dir diskUsageQueueEntry) error {
	n, err := c.view.Stat(dir.ino)
	if err != nil {
		return err
	}
	if ok, err := c.user.CanAccess(c.view, n, access.MayList); !ok {
		c.add(dir.entryIndex, n.UID, admin.Size{Directories: 1, Unlisted: 1})
		return err
	}

	c.add(dir.entryIndex, n.UID, admin.Size{Directories: 1})
	if n.Size == 0 {
		return nil
	}
	return c.listDir(ctx, dir)
}

// listDir notes the inodes in a directory. If dir.entryIndex is noEntry, each of them is an entry of its own.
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
			if f.entryIndex == noEntry {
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
		firstErr = cmp.Or(firstErr, c.countFile(c.pendingFiles[i].entryIndex, n))
	})
	c.pendingFiles = c.pendingFiles[:0]
	return cmp.Or(err, firstErr)
}

// countFile counts a file, unless it was counted under another name.
func (c *dirDiskUsageCounter) countFile(entryIndex int, n meta.Inode) error {
	if n.Nlink > 1 {
		if c.seenHardLinks[n.Ino] {
			return nil
		}
		c.seenHardLinks[n.Ino] = true
	}
	blocks, err := c.view.Blocks(n)
	c.add(entryIndex, n.UID, admin.Size{Bytes: n.Size, Used: int64(blocks) * blockstore.Size, Files: 1})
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
