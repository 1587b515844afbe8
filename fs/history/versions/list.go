package versions

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"math"
	"slices"
	"strings"

	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// pageSize is the number of names or extents that are read at once.
const pageSize = 1024

// List returns the present file, which may be absent, and the earlier contents that the user may read. Each is listed
// once, and the newest is first. Errors: fault.NotExist, IsDir, Permission.
func (h *FileHistory) List(ctx context.Context, filePath string) (current Version, earlier []Version, err error) {
	h.ctx = ctx
	p, err := h.loadTrash(ctx, filePath, math.MinInt64)
	if err != nil {
		return current, nil, err
	}
	if err := p.requireFile(); err != nil {
		return current, nil, err
	}

	versions := p.all()
	newestFirst := func(a, b Version) int { return cmp.Compare(b.lastSeen(), a.lastSeen()) }
	slices.SortStableFunc(versions, newestFirst)

	var list []Version
	bySave := map[saveID]int{}
	byBlocks := map[extentMapHash]int{}
	for _, v := range versions {
		readable, err := h.mayRead(ctx, p, v)
		if err != nil {
			return current, nil, err
		}
		if v.Type != meta.File || (!readable && v != p.current) {
			continue
		}

		i, known := bySave[saveIDOf(v)]
		if !known || v.Snapshot == nil {
			sum, err := h.hashExtentMap(v)
			if err != nil {
				return current, nil, err
			}
			if i, known = byBlocks[sum]; !known {
				i = len(list)
				list = append(list, v)
			}
			byBlocks[sum] = i
		}
		if _, newer := bySave[saveIDOf(v)]; !newer {
			bySave[saveIDOf(v)] = i
		}

		snapshot := cmp.Or(list[i].Snapshot, v.Snapshot)
		if v.expiresLater(list[i]) {
			list[i] = v
		}
		list[i].Snapshot = snapshot
	}

	if p.current.Type == meta.File {
		current = p.current
		list = list[1:]
	}
	slices.SortStableFunc(list, newestFirst)
	return current, list, nil
}

// expiresLater reports whether v is an entry of the trash that should stand for another version with the same contents.
func (v Version) expiresLater(other Version) bool {
	return v.Entry != nil && (other.Entry == nil || v.Entry.Expires() > other.Entry.Expires())
}

// lastSeen returns the last time at which v is known to have had its path.
func (v Version) lastSeen() meta.Time {
	switch {
	case v.Entry != nil:
		return v.Replaced
	case v.Snapshot != nil:
		return v.Snapshot.Time
	}
	return math.MaxInt64
}

// isFolder reports whether a command means the path as a directory.
func (p pathHistory) isFolder() bool {
	if p.isRecorded() && p.then.Ino != 0 {
		return p.then.Type == meta.Dir
	}
	return p.current.Type == meta.Dir || (p.current.Ino == 0 && p.hadType(meta.Dir) && !p.hadType(meta.File))
}

func (p pathHistory) requireFile() error {
	switch {
	case p.isFolder():
		return fault.Advise(fault.New("versions", fault.IsDir, "%q is a folder; only files have versions", p.path),
			"dfsctl restore DIR")
	case p.hadType(meta.File):
		return nil
	case p.current.Ino != 0:
		return fault.Advise(fault.New("versions", fault.Invalid, "%q is no regular file", p.path),
			"for a symbolic link, give the path of its target")
	}
	return fault.Advise(fault.New("versions", fault.NotExist,
		"neither the drive, the trash nor a snapshot has %q, or you may not see it", p.path), "dfsctl trash list")
}

// Find returns the version of a path that has an ID. Errors: fault.NotExist, Permission, Invalid.
func (h *FileHistory) Find(ctx context.Context, filePath, id string) (Version, error) {
	h.ctx = ctx
	_, v, err := h.find(ctx, filePath, id)
	if err == nil && v.Type != meta.File {
		return Version{}, fault.New("versions", fault.NotExist, "%q was no regular file", filePath)
	}
	return v, err
}

func (h *FileHistory) find(ctx context.Context, filePath, id string) (p pathHistory, v Version, err error) {
	const advice = "dfsctl versions FILE shows the IDs"
	id = strings.ToLower(strings.TrimSpace(id))
	if !strings.HasPrefix(id, "@") {
		var it trash.PathEntry
		h.trashView, it, err = trash.Find(ctx, h.View, h.Who, id)
		if err != nil {
			return p, v, fault.Advise(err, advice)
		}
		if it.Ino != 0 {
			if p, err = h.historyOf(filePath); err != nil {
				return p, v, err
			}
			if err := h.addEntry(&p, it, math.MinInt64); err != nil {
				return p, v, err
			}
		}
	}

	if p, err = h.historyOf(filePath); err != nil {
		return p, v, err
	}
	inSnapshot := func(v Version) bool { return v.Ino != 0 && v.ID() == id }
	if h.trashView == nil && p.current.Ino == 0 && !slices.ContainsFunc(p.snapshots, inSnapshot) {
		// The way may lead through removed directories.
		if p, err = h.loadTrash(ctx, filePath, math.MaxInt64); err != nil {
			return p, v, err
		}
	}

	if p.isFolder() {
		return p, v, p.requireFile()
	}

	for _, v := range slices.Concat(p.trashed, p.snapshots) {
		if (v.Type != meta.File && v.Type != meta.Symlink) || v.ID() != id {
			continue
		}
		readable, err := h.mayRead(ctx, p, v)
		if err == nil && !readable {
			err = deniedError(filePath)
		}
		return p, v, err
	}
	return p, v, fault.Advise(fault.New("versions", fault.NotExist, "%q has no version %q", filePath, id), advice)
}

// saveID identifies the last write to a file, also in the file's copies in snapshots and in the trash. It tells only
// which contents a snapshot has: one log entry may have several saves, and a snapshot sees the last of them.
type saveID struct {
	birthTime meta.Time
	began     meta.Time // two saves in one batch of the log have the same dataGen
	dataGen   uint64
	size      int64
}

func saveIDOf(v Version) saveID { return saveID{v.Btime, v.ContentsBegan(), v.DataGen, v.Size} }

// extentMapHash is the hash of a file's map. Clones have the same one until their blocks are rewritten.
type extentMapHash [sha256.Size]byte

func (h *FileHistory) hashExtentMap(v Version) (extentMapHash, error) {
	sum := sha256.New()
	fmt.Fprintln(sum, v.Size)
	var run extent.Extent // a later write in place splits the pieces that a snapshot shows, so they are joined
	endRun := func() { fmt.Fprintln(sum, run.Off, run.Span.Extent[:], run.Span.First, run.Span.Count, run.Tail) }

	for off := int64(0); ; {
		pieces, err := h.View.ExtentsFrom(v.Ino, off, pageSize)
		for _, e := range pieces {
			off = e.End()
			if e.Inline != "" {
				fmt.Fprintf(sum, "%q\n", e.Inline)
				continue
			}
			if off > v.Size && int64(e.Tail) == v.Size%blockstore.Size { // a clone states the end of the file again
				e.Tail = 0
			}
			if isContiguous(run, e) {
				run.Span.Count += e.Span.Count
				run.Tail = e.Tail
				continue
			}
			endRun()
			run = e
		}
		if err != nil || len(pieces) < pageSize {
			endRun()
			return extentMapHash(sum.Sum(nil)), err
		}
	}
}

// isContiguous reports whether b follows a, both in the file and in their extent.
func isContiguous(a, b extent.Extent) bool {
	return a.Tail == 0 && a.End() == b.Off &&
		a.Span.Extent == b.Span.Extent && a.Span.First+a.Span.Count == b.Span.First
}

// sameContents reports whether two inodes are known to have the same contents. It reads no bytes.
func (h *FileHistory) sameContents(a, b Version) (bool, error) {
	switch {
	case a.Type != b.Type || a.Size != b.Size:
		return false, nil
	case a.Type != meta.File:
		return a.Target == b.Target, nil
	case a.Ino == b.Ino, saveIDOf(a) == saveIDOf(b) && (a.Snapshot != nil || b.Snapshot != nil):
		return true, nil
	}
	first, err := h.hashExtentMap(a)
	if err != nil {
		return false, err
	}
	second, err := h.hashExtentMap(b)
	return first == second, err
}
