package driveadmin

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"

	"dfs/cluster/admin"
	"dfs/fs/meta"
)

const shortenedNamedMax = 100 // files in a status

// shortenedStatus returns the files that have lost their ends. It is zero while the state cannot be read.
func (r *ClusterStatusReporter) shortenedStatus(ctx context.Context) admin.Shortened {
	v := r.Store.FullView(0)
	defer v.Close()
	files, _ := r.Upkeep.CutFiles(v)
	return describeShortened(v, actorOf(ctx, r.Snapshotter.IDs, r.Roster.Role()), files)
}

// describeShortened counts all files. To ordinary users it names only their own, where they can reach them.
func describeShortened(v *meta.StateView, user requestingUser, files []meta.Inode) (s admin.Shortened) {
	s.Count = len(files)
	if s.Count > 0 {
		s.Files = []admin.Path{}
	}
	for _, n := range files {
		if len(s.Files) == shortenedNamedMax || (user.UID != 0 && user.UID != n.UID) {
			continue
		}
		if filePath := pathOrNumber(v, n.Ino); user.maySeeFileName(v, n, filePath) {
			s.Files = append(s.Files, admin.Path(filePath))
		}
	}
	return s
}

func pathOrNumber(v *meta.StateView, ino meta.Ino) string {
	filePath, _ := v.Path(ino)
	return cmp.Or(filePath, fmt.Sprintf("/(inode %d)", ino))
}

// AcceptShortened implements admin.ShortenedHandler.
func (r *ClusterStatusReporter) AcceptShortened(
	ctx context.Context, top string, confirmed bool,
) (doc admin.Shortened, err error) {
	const op = "repair accept"

	var inos []meta.Ino
	var seenIndex uint64
	doc.Files = []admin.Path{}
	_, err = r.Snapshotter.withCatalog(ctx, op, requestingUser{}, func(c *snapshotCatalog) error {
		topInode, err := resolvePath(c.view, top, func(meta.Inode) bool { return true })
		files, listErr := r.Upkeep.CutFiles(c.view)
		for _, n := range files {
			filePath := pathOrNumber(c.view, n.Ino)
			if _, below := relativePath(path.Clean(top), filePath); below || n.Ino == topInode.Ino {
				inos = append(inos, n.Ino)
				doc.Files = append(doc.Files, admin.Path(filePath))
			}
		}
		doc.Count = len(inos)
		seenIndex = c.view.Index()
		return cmp.Or(err, listErr)
	})

	for part := range slices.Chunk(inos, meta.ReportMax) {
		if err == nil && confirmed {
			_, err = r.Store.Apply(ctx, meta.RecordLostFileTails{Inos: part, Accept: seenIndex})
		}
	}
	return doc, err
}
