package salvage

import (
	"path"
	"slices"
	"strings"

	"dfs/fs/meta"
)

// snapshotsNamed is the number of snapshots that a report names.
const snapshotsNamed = 3

func pathOf(s meta.Snapshot) string { return path.Join("/", s.Path, meta.SnapshotsName, s.Name) }

// startOf returns the inode from which a path is followed, and the rest of the path. A snapshot is found by the path
// that its directory had, because the directory may be gone.
func (d *driveView) startOf(where string) (meta.Ino, string) {
	all, _ := d.view.Snapshots() // if they are lost, the live tree may still have the path
	far, _ := d.view.FarStates()
	for _, s := range far.List {
		all = append(all, published(s))
	}
	for _, s := range slices.Backward(all) {
		if rest, in := strings.CutPrefix(path.Join("/", where)+"/", pathOf(s)+"/"); in {
			return s.Root(), rest
		}
	}
	return meta.Root, where
}

// noteSnapshots tells of the snapshots, because a salvage of the live drive leaves them out.
func (r *salvageRun) noteSnapshots(d *driveView) {
	all, _ := d.view.Snapshots()
	var paths []string
	for _, s := range slices.Backward(all[max(0, len(all)-snapshotsNamed):]) {
		paths = append(paths, printable(pathOf(s)))
	}
	if len(all) > 0 {
		r.report.note("snapshots are not copied; --only copies one of the %d. The newest: %s", len(all),
			strings.Join(paths, ", "))
	}
}

// published returns a far state with the name that a recovery would give it.
func published(s meta.FarState) meta.Snapshot {
	s.Name = s.PublicName()
	return s.Snapshot
}

// offerFarStates tells of the earlier states that have reached far peers, and that have the wanted directory.
func (r *salvageRun) offerFarStates(d *driveView) {
	far, _ := d.view.FarStates()
	for _, s := range slices.Backward(far.List) {
		at := path.Join(pathOf(published(s)), r.o.Only)
		if _, err := d.directory(at); err == nil && len(s.Reached()) > 0 {
			r.report.FarStates = append(r.report.FarStates, FarState{Time: s.Taken(), Path: printable(at)})
		}
	}
}
