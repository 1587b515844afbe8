package salvage

import (
	"path"
	"slices"
	"strings"

	"dfs/fs/meta"
)

// namedSnapshotsMax is the number of snapshots that a report names.
const namedSnapshotsMax = 3

func snapshotPath(s meta.Snapshot) string { return path.Join("/", s.Path, meta.SnapshotsName, s.Name) }

// resolvePathStart returns the inode from which a path is followed, and the rest of the path. A snapshot is found by
// the path that its directory had, because the directory may be gone.
func (m *recoveredMetadata) resolvePathStart(drivePath string) (meta.Ino, string) {
	all, _ := m.view.Snapshots() // if they are lost, the live tree may still have the path
	far, _ := m.view.FarStates()
	for _, s := range far.List {
		all = append(all, asSnapshot(s))
	}
	for _, s := range slices.Backward(all) {
		if rest, in := strings.CutPrefix(path.Join("/", drivePath)+"/", snapshotPath(s)+"/"); in {
			return s.Root(), rest
		}
	}
	return meta.Root, drivePath
}

// noteSnapshots tells of the snapshots, because a salvage of the live drive leaves them out.
func (r *salvageRun) noteSnapshots(d *recoveredMetadata) {
	all, _ := d.view.Snapshots()
	var paths []string
	for _, s := range slices.Backward(all[max(0, len(all)-namedSnapshotsMax):]) {
		paths = append(paths, printable(snapshotPath(s)))
	}
	if len(all) > 0 {
		r.report.addNote("snapshots are not copied; --only copies one of the %d. The newest: %s", len(all),
			strings.Join(paths, ", "))
	}
}

// asSnapshot returns a far state with the name that a recovery would give it.
func asSnapshot(s meta.FarState) meta.Snapshot {
	s.Name = s.PublicName()
	return s.Snapshot
}

// reportFarStates tells of the earlier states that have reached far peers, and that have the wanted directory.
func (r *salvageRun) reportFarStates(d *recoveredMetadata) {
	far, _ := d.view.FarStates()
	for _, s := range slices.Backward(far.List) {
		at := path.Join(snapshotPath(asSnapshot(s)), r.opts.Only)
		if _, err := d.findDirectory(at); err == nil && len(s.OfferingPeers()) > 0 {
			r.report.FarStates = append(r.report.FarStates,
				FarPeerRecoveryPoint{Time: s.TakenAt(), Path: printable(at)})
		}
	}
}
