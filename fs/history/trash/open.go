package trash

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// markDelay is how long a deleted file must stay open to be marked. So most temporary files cost no op.
const markDelay = time.Second

// OpenFileReports has the deleted files that each peer with a session keeps open. A peer maps to nil if it has not
// reported to this leader.
type OpenFileReports map[cluster.PeerID]map[meta.Ino]bool

// OpenFileMarker copies the mounts' reports of deleted files that are still open into the state
// (meta.MarkOpenDeleted). It runs on the leader. All exported fields are required.
type OpenFileMarker struct {
	View    func() (*meta.StateView, error)
	Propose ProposeFunc
	Reports func() (OpenFileReports, error)
	Running func() time.Duration // a clock that cannot be set

	firstSeen map[meta.Ino]time.Duration // of the files that are open
}

// Step brings the marks up to date.
func (m *OpenFileMarker) Step(ctx context.Context) error {
	changes, err := m.findChanges(ctx)
	if err != nil {
		return err
	}
	for batch := range slices.Chunk(changes, meta.OpenMarksMax) {
		if _, err := m.Propose(ctx, meta.MarkOpenDeleted{Files: batch}); err != nil {
			return err
		}
	}
	return nil
}

// findChanges returns the marks that differ from the stored ones.
func (m *OpenFileMarker) findChanges(ctx context.Context) (changes []meta.OpenMark, err error) {
	reports, err := m.Reports()
	if err != nil {
		return nil, err
	}
	v, err := m.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	stored, err := v.OpenDeletedFiles()
	if err != nil {
		return nil, err
	}

	marks := map[meta.Ino]meta.OpenDeletedFile{}
	for _, mark := range stored {
		marks[mark.Ino] = mark
	}
	holders := reports.holders(stored)
	m.noteFirstSeen(holders)

	unnamed := map[meta.Ino]meta.TrashKey{}
	for _, ino := range slices.Sorted(maps.Keys(holders)) {
		mark, isMarked := marks[ino]
		if !isMarked && m.Running()-m.firstSeen[ino] < markDelay {
			continue
		}
		st, deleted, err := statDeleted(v, ino)
		if err != nil {
			return nil, err
		}

		peers := holders[ino]
		if !deleted {
			peers = nil
		}
		lacksName := len(peers) > 0 && st.InTrash() && mark.Entry.Ino == 0
		if lacksName {
			unnamed[ino] = meta.TrashKey{}
		}
		if lacksName || !slices.Equal(peers, mark.Peers) {
			changes = append(changes, meta.OpenMark{Ino: ino, Peers: peers})
		}
	}

	err = findNewestEntries(ctx, v, unnamed)
	for i := range changes {
		changes[i].Entry = unnamed[changes[i].Ino]
	}
	return changes, err
}

// holders returns the sorted peers of each file that is open or marked. A peer without a report keeps its marks.
func (r OpenFileReports) holders(marks []meta.OpenDeletedFile) map[meta.Ino][]cluster.PeerID {
	holders := map[meta.Ino][]cluster.PeerID{}
	for _, mark := range marks {
		holders[mark.Ino] = slices.DeleteFunc(slices.Clone(mark.Peers), func(p cluster.PeerID) bool {
			files, hasSession := r[p]
			return !hasSession || files != nil
		})
	}
	for peer, files := range r {
		for ino := range files {
			holders[ino] = append(holders[ino], peer)
		}
	}

	for ino, peers := range holders {
		slices.SortFunc(peers, cluster.PeerID.Compare)
		holders[ino] = peers[:min(len(peers), meta.OpenPeersMax)]
	}
	return holders
}

func (m *OpenFileMarker) noteFirstSeen(holders map[meta.Ino][]cluster.PeerID) {
	firstSeen := map[meta.Ino]time.Duration{}
	for ino := range holders {
		at, known := m.firstSeen[ino]
		if !known {
			at = m.Running()
		}
		firstSeen[ino] = at
	}
	m.firstSeen = firstSeen
}

// statDeleted returns an inode, and whether it is a regular file that has lost its last name.
func statDeleted(v *meta.StateView, ino meta.Ino) (st meta.Inode, deleted bool, err error) {
	st, err = v.Stat(ino)
	if errors.Is(err, fault.NotExist) {
		return st, false, nil
	}
	neverNamed := st.Parent != 0
	return st, err == nil && st.Type == meta.File && st.Nlink == 0 && !neverNamed, err
}

// findNewestEntries sets each value of keys to the newest entry of its file. The trash has no index by inode, so it
// reads ever longer stretches from the end of the log.
func findNewestEntries(ctx context.Context, v *meta.StateView, keys map[meta.Ino]meta.TrashKey) error {
	missing := len(keys)
	for span, from := uint64(64), v.Index(); missing > 0 && from > 0; span *= 8 {
		from -= min(span, from)
		err := forEachOldestFirst(ctx, v, from, func(e meta.TrashEntry) (bool, error) {
			if key, wanted := keys[e.Ino]; wanted {
				if key == (meta.TrashKey{}) {
					missing--
				}
				keys[e.Ino] = e.Key
			}
			return true, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// OpenFile is a deleted file with blocks that a program still has open.
type OpenFile struct {
	meta.OpenDeletedFile
	Inode meta.Inode
}

// Bytes returns the space that f takes, without copies.
func (f OpenFile) Bytes() int64 { return bytesOf(f.Inode) }

// OpenFiles returns the marked files, both inside and outside the trash, the largest first.
func OpenFiles(v *meta.StateView) (files []OpenFile, err error) {
	marks, err := v.OpenDeletedFiles()
	if err != nil {
		return nil, err
	}
	for _, mark := range marks {
		st, deleted, err := statDeleted(v, mark.Ino)
		if err != nil {
			return nil, err
		}
		if deleted && st.Blocks > 0 {
			files = append(files, OpenFile{mark, st})
		}
	}
	slices.SortStableFunc(files, func(a, b OpenFile) int { return cmp.Compare(b.Bytes(), a.Bytes()) })
	return files, nil
}

// OpenFileNamer finds the former paths of open files for one user. It is not safe for concurrent use.
type OpenFileNamer struct{ trash *UserView }

// NewOpenFileNamer returns a namer for the given files. It reads the whole trash only if one of their directories is in
// it.
func NewOpenFileNamer(
	ctx context.Context, v *meta.StateView, who acl.Subject, files []OpenFile,
) (*OpenFileNamer, error) {
	namer := &OpenFileNamer{newUserView(v, who)}
	for _, f := range files {
		if dir, err := v.Stat(f.Entry.Dir); err == nil && dir.InTrash() {
			return namer, namer.trash.load(ctx)
		}
	}
	return namer, nil
}

// Name returns the former path of f, and whether the user may know of the file: as its owner, or by the right to see
// its entry. The path is "" if it is unknown, or hidden from the owner.
func (n *OpenFileNamer) Name(f OpenFile) (path string, visible bool, err error) {
	uid := n.trash.user.UID
	isOwner := uid == 0 || uid == f.Inode.UID
	if f.Entry.Ino == 0 {
		return "", isOwner, nil
	}

	entry, err := n.trash.newEntry(f.Entry)
	if err != nil {
		return "", false, err
	}
	visible, err = n.trash.maySee(entry)
	switch {
	case err != nil:
		return "", false, err
	case visible:
		return entry.Path, true, nil
	case isOwner && uid == entry.DirUID && entry.Path == lostDirPath(entry.Dir)+"/"+entry.Name:
		return entry.Path, true, nil // the user's own directory was removed with the file
	}
	return "", isOwner, nil
}
