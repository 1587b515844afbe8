package versions

import (
	"cmp"
	"context"
	"math"
	"path"
	"slices"
	"strings"
	"time"

	"dfs/fs/history/trash"
	"dfs/fs/meta"
)

const (
	listedChangesMax = 10                         // the newest ones, which a list shows one by one
	changePause      = meta.Time(2 * time.Second) // ends a ChangeBurst
)

// RestoreSources says from where a path can be restored.
type RestoreSources struct {
	Present meta.Inode
	Changes []ChangeBurst // below a present directory, the newest first

	// The last inodes at the path. Each may be absent.
	InTrash, InSnapshot Version
	Move                *MovedError // of the later one, if the path is missing
	PathThen            string      // of InSnapshot, if that is a directory
	RemovalBegan        meta.Time   // of InTrash, likewise
	Journal             bool        // InTrash may be a database that was removed with its journal
}

// ChangeBurst is a series of saves, or of removals.
type ChangeBurst struct {
	Began   meta.Time
	Removal bool
	Count   int
	Example string // its last path
	Joined  int    // the number of further, earlier changes for which it stands

	By     []meta.Remover // up to removersMax different ones
	ByMore bool           // there are others, or some that the user may not see

	endedAt meta.Time
}

const removersMax = 3

func (b *ChangeBurst) addRemover(r *meta.Remover) {
	switch {
	case r != nil && slices.Contains(b.By, *r):
	case r == nil || len(b.By) == removersMax:
		b.ByMore = true
	default:
		b.By = append(b.By, *r)
	}
}

// Sources looks for a path in the tree, the trash and the snapshots. Errors: fault.Permission.
func (h *FileHistory) Sources(ctx context.Context, at string) (s RestoreSources, _ error) {
	h.ctx = ctx
	p, err := h.historyOf(at)
	if err == nil && p.current.Ino == 0 {
		p, err = h.loadTrash(ctx, at, math.MinInt64)
	}
	if err != nil {
		return s, err
	}

	s.Present = p.current.Inode
	s.InSnapshot = p.newestInSnapshot()
	if v := s.InSnapshot; v.Type == meta.Dir {
		below, found, err := h.View.PathIn(v.Snapshot.Snapshot, meta.LiveIno(v.Ino))
		if err != nil {
			return s, err
		}
		s.PathThen = at
		if found {
			s.PathThen = path.Join(v.Snapshot.Top, below)
		}
	}

	for _, v := range p.trashed {
		if v.Entry.Path == at {
			s.InTrash = v
		}
	}
	if s.InTrash.Type == meta.Dir {
		s.RemovalBegan, err = h.trashView.RemovalBegan(ctx, *s.InTrash.Entry)
		if err != nil {
			return s, err
		}
	}

	journals, err := h.journalsRemovedWith(ctx, s.InTrash)
	if err != nil {
		return s, err
	}
	s.Journal = len(journals) > 0

	if p.current.Type == meta.Dir {
		s.Changes, err = h.changesBelow(ctx, at)
	} else if p.current.Ino == 0 {
		s.Move, err = h.moveFrom(ctx, at, s.Last())
	}
	return s, err
}

// Last returns the version that had the path last.
func (s RestoreSources) Last() Version {
	if s.InTrash.Ino == 0 || s.InSnapshot.Ino == 0 {
		return cmp.Or(s.InTrash, s.InSnapshot)
	}
	if meta.LiveIno(s.InSnapshot.Ino) != s.InTrash.Ino && s.InSnapshot.lastSeen() > s.InTrash.lastSeen() {
		return s.InSnapshot
	}
	return s.InTrash
}

func (p pathHistory) newestInSnapshot() (none Version) {
	for _, v := range slices.Backward(p.snapshots) {
		if v.Ino != 0 {
			return v
		}
	}
	return none
}

// moveFrom returns where the file or directory of the last version of a missing path has gone, or nil.
func (h *FileHistory) moveFrom(ctx context.Context, at string, last Version) (_ *MovedError, err error) {
	var n meta.Inode
	switch {
	case last.Entry != nil:
		n, err = h.trashView.FileOf(ctx, *last.Entry)
		if n.Nlink > 0 && !n.WasMoved() { // that is a further hard link
			return nil, err
		}
	case last.Type == meta.Dir || last.Nlink == 1:
		n, err = h.liveInode(last)
	}
	if err != nil || n.IsOrphan() {
		return nil, err
	}
	m, err := h.locateMoved(ctx, n)
	if m.To == at || (m.Removed && m.To == "") {
		return nil, err
	}
	return m, err
}

// changesBelow returns the changes that the trash shows below a directory, the newest first. Older ones are joined.
func (h *FileHistory) changesBelow(ctx context.Context, dir string) ([]ChangeBurst, error) {
	if err := h.openTrash(ctx); err != nil {
		return nil, err
	}

	var series []ChangeBurst
	lastIndexByKind := map[bool]int{} // the index of the last removal, and of the last save
	err := h.trashView.Each(ctx, dir, func(entry trash.PathEntry) error {
		if entry.Origin.Temporary() || trash.IsInternalName(entry.Name) || entry.InMarkerDir() {
			return nil
		}
		if entry.SavedAs != "" {
			file, err := h.View.Stat(entry.Ino)
			if err != nil {
				return err
			}
			entry.Time = replacedAt(entry, file.Aside)
		}
		began := h.changeBegan(entry)
		removal := !entry.Origin.Replaced()
		i, known := lastIndexByKind[removal]
		if !known || began-series[i].endedAt > changePause {
			i = len(series)
			lastIndexByKind[removal] = i
			series = append(series, ChangeBurst{Began: began, Removal: removal})
		}

		c := &series[i]
		c.Began = min(c.Began, began)
		c.endedAt = entry.Time
		c.Example = entry.Path
		c.Count++

		by, err := h.trashView.RemoverOf(ctx, entry)
		c.addRemover(by)
		return err
	})
	if err != nil {
		return nil, err
	}

	slices.Reverse(series)
	if len(series) <= listedChangesMax {
		return series, nil
	}
	older := series[listedChangesMax:]
	runs := slices.Concat(joinRuns(older, false), joinRuns(older, true))
	slices.SortStableFunc(runs, func(a, b ChangeBurst) int { return cmp.Compare(b.Began, a.Began) })
	return slices.Concat(series[:listedChangesMax], runs), nil
}

// joinRuns shortens the saves or the removals in a list that has the newest first. No fixed pause tells where a run
// began, because a job may overwrite a file every few seconds or once an hour. So a row begins after each pause that is
// over twice as long as all later ones. A year has at most 25 such rows.
func joinRuns(changes []ChangeBurst, removal bool) (runs []ChangeBurst) {
	var longestPause meta.Time
	for _, c := range changes {
		if c.Removal != removal {
			continue
		}
		if len(runs) == 0 {
			runs = append(runs, c)
			continue
		}

		run := &runs[len(runs)-1]
		pause := run.Began - c.endedAt
		if pause > 2*longestPause {
			runs = append(runs, c)
		} else {
			run.Began = min(run.Began, c.Began)
			run.Count += c.Count
			run.Joined++
			run.ByMore = run.ByMore || c.ByMore
			for _, r := range c.By {
				run.addRemover(&r)
			}
		}
		longestPause = max(longestPause, pause)
	}
	return runs
}

// changeBegan returns the time of an entry, or the birth of the file that a save has written in order to replace it.
func (h *FileHistory) changeBegan(entry trash.PathEntry) meta.Time {
	if entry.Origin.Kind != meta.Superseded || entry.Successor == 0 {
		return entry.Time
	}
	old, oldErr := h.View.Stat(entry.Ino)
	next, nextErr := h.View.Stat(entry.Successor) // it may have left the trash
	oneSave := entry.Time-next.Btime <= changePause || strings.HasSuffix(entry.LastName(), trash.BackupSuffix)
	if oldErr != nil || nextErr != nil || !oneSave || next.Btime <= (Version{Inode: old}).lastWritten() {
		return entry.Time
	}
	return min(entry.Time, next.Btime)
}
