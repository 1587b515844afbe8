package driveadmin

import (
	"cmp"
	"context"
	"path"
	"slices"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/fs/meta"
	"dfs/net/fault"
	"dfs/net/fspath"
)

const shortenedNamedMax = 100 // files in a status

// shortenedStatus returns the files that have lost their ends. It is zero while the state cannot be read.
func (r *ClusterStatusReporter) shortenedStatus(ctx context.Context) admin.Shortened {
	v := r.Store.FullView(0)
	defer v.Close()
	files, _ := r.Upkeep.FilesWithLostTail(v)
	return describeShortened(v, access.Actor(ctx, r.Snapshotter.IDs, r.Roster.Role()), files)
}

// describeShortened counts all files. To ordinary users it names only their own, where they can reach them.
func describeShortened(v *meta.StateView, user access.User, files []meta.Inode) (s admin.Shortened) {
	s.Count = len(files)
	if s.Count > 0 {
		s.Files = []admin.Path{}
	}
	for _, n := range files {
		if len(s.Files) == shortenedNamedMax || (user.UID != 0 && user.UID != n.UID) {
			continue
		}
		if filePath := access.PathOrNumber(v, n.Ino); user.MaySeeFileName(v, n, filePath) {
			s.Files = append(s.Files, admin.Path(filePath))
		}
	}
	return s
}

// AcceptShortened implements admin.ShortenedHandler.
func (r *ClusterStatusReporter) AcceptShortened(
	ctx context.Context, top string, confirmed bool,
) (doc admin.Shortened, err error) {
	const op = "repair accept"

	doc.Files = []admin.Path{}
	if _, err := r.Snapshotter.Flushes.FlushAll(ctx); err != nil {
		return doc, fault.Wrap(op, err)
	}
	v, err := r.Store.NewestFullView()
	if err != nil {
		return doc, err
	}

	topInode, err := access.ResolvePath(v, top, func(meta.Inode) bool { return true })
	files, listErr := r.Upkeep.FilesWithLostTail(v)
	err = cmp.Or(err, listErr)
	var inos []meta.Ino
	for _, n := range files {
		filePath := access.PathOrNumber(v, n.Ino)
		if fspath.IsWithin(filePath, path.Clean(top)) || n.Ino == topInode.Ino {
			inos = append(inos, n.Ino)
			doc.Files = append(doc.Files, admin.Path(filePath))
		}
	}
	doc.Count = len(inos)
	seenIndex := v.Index()
	v.Close()

	for part := range slices.Chunk(inos, meta.ReportMax) {
		if err == nil && confirmed {
			_, err = r.Store.Apply(ctx, meta.RecordLostFileTails{Inos: part, Accept: seenIndex})
		}
	}
	return doc, err
}
