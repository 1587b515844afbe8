package driveadmin

import (
	"context"
	"slices"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/fs/history/trash"
)

// openDeletedStatus counts the deleted files that programs keep open, and names those that the caller may see. It is
// zero while the state cannot be read.
func (r *ClusterStatusReporter) openDeletedStatus(ctx context.Context) (doc admin.OpenDeletedFiles) {
	v := r.Store.FullView(0)
	defer v.Close()
	files, _ := trash.OpenFiles(v)
	doc.Count = len(files)
	for _, f := range files {
		doc.Bytes += f.Bytes()
	}

	viewer := access.Viewer(ctx, r.Snapshotter.IDs, r.Roster.Role())
	namer, err := trash.NewOpenFileNamer(ctx, v, viewer.Subject, files)
	if err != nil {
		return doc
	}
	for _, f := range files {
		path, visible, err := namer.Name(f)
		if err != nil || len(doc.Files) == admin.OpenDeletedMax {
			break
		}
		if !visible {
			continue
		}

		file := admin.OpenDeletedFile{Path: admin.Path(path), Ino: uint64(f.Ino), Bytes: f.Bytes()}
		for _, peer := range f.Peers {
			file.Peers = append(file.Peers, r.Roster.NameOf(peer))
		}
		slices.Sort(file.Peers)
		doc.Files = append(doc.Files, file)
	}
	return doc
}
