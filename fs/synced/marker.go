package synced

import (
	"fmt"
	"strconv"
)

// The marker is a file in the drive's folder that has the serial number of the base. It lies in a directory with its
// own .gitignore, so that git neither stages, stashes nor cleans it. Up to 0.10.0 it lay at the top of the folder.

const (
	gitIgnoreName = ".gitignore"
	gitIgnoreAll  = "*\n"
)

func (p *FolderPair) markerDir() string  { return p.ownPrefix() + ".marker" }
func (p *FolderPair) markerPath() string { return join(p.markerDir(), p.ownPrefix()) }

func (p *FolderPair) oldMarkerPath() string { return p.ownPrefix() }

// withMarker calls use with the path of the marker. The old path counts while the new one is missing, as after the
// restore of an older state.
func (r *syncRound) withMarker(use func(path string) error) error {
	if err := use(r.markerPath()); !isAbsent(err) {
		return err
	}
	return use(r.oldMarkerPath())
}

// statMarker is stat for the marker.
func (r *syncRound) statMarker() (info FileInfo, err error) {
	err = r.withMarker(func(path string) (err error) {
		info, err = r.trees[drive].Stat(path)
		return err
	})
	if err != nil {
		return FileInfo{}, onSide(drive, ignoreAbsent(err))
	}
	return info, nil
}

// readMarker returns 0 if the marker has no number.
func (r *syncRound) readMarker() (serial uint64, err error) {
	var head string
	err = r.withMarker(func(path string) (err error) {
		head, err = readHead(r.trees[drive], path, 20)
		return err
	})
	if isAbsent(err) {
		return 0, rootReplacedError(drive)
	}

	if n, parseErr := strconv.ParseUint(head, 10, 63); parseErr == nil {
		serial = n
	}
	return serial, err
}

// writeMarker overwrites the number in place. That is atomic on the drive, and leaves nothing in its trash.
func (r *syncRound) writeMarker(serial uint64) error {
	return onSide(drive, r.withMarker(func(path string) error {
		if err := r.trees[drive].WriteAt(path, fmt.Appendf(nil, "%020d\n", serial), 0); err != nil {
			return err
		}
		return syncPaths(r.trees[drive], path)
	}))
}

// ensureMarker creates a marker without a number, unless there is one.
func (r *syncRound) ensureMarker() error {
	if marker, err := r.statMarker(); err != nil || marker.Kind != Absent {
		return err
	}
	if err := r.makeMarkerDir(); err != nil {
		return onSide(drive, err)
	}
	if err := ensureExists(r.trees[drive], r.markerPath(), r.ownFileInfo()); err != nil {
		return onSide(drive, err)
	}
	return onSide(drive, syncPaths(r.trees[drive], r.markerDir()))
}

// moveOldMarker moves a marker from the top of the folder into its directory. The marker counts in either place, so
// the rename needs no sync, and a failure is left to the next round: a full drive must still get the removals.
func (r *syncRound) moveOldMarker() {
	if _, err := r.trees[drive].Stat(r.markerPath()); isAbsent(err) && r.makeMarkerDir() == nil {
		r.trees[drive].Rename(r.oldMarkerPath(), r.markerPath(), NoReplace)
	}
}

// makeMarkerDir creates the directory and its .gitignore, or completes them after an interruption.
func (r *syncRound) makeMarkerDir() error {
	t := r.trees[drive]
	if err := ensureExists(t, r.markerDir(), FileInfo{Kind: Dir, Perm: 0o755}); err != nil {
		return err
	}

	gitIgnore := join(r.markerDir(), gitIgnoreName)
	if err := ensureExists(t, gitIgnore, r.ownFileInfo()); err != nil {
		return err
	}
	if err := t.WriteAt(gitIgnore, []byte(gitIgnoreAll), 0); err != nil {
		return err
	}
	return syncPaths(t, gitIgnore)
}

// ownFileInfo describes a new file of the pair that everybody may read.
func (p *FolderPair) ownFileInfo() FileInfo {
	return FileInfo{Kind: File, Perm: 0o644, Mtime: p.opts.Now().UnixNano()}
}

// removeMarker removes the marker from both of its places, and its directory.
func (r *syncRound) removeMarker() error {
	t := r.trees[drive]
	for _, path := range []string{r.oldMarkerPath(), r.markerPath(), join(r.markerDir(), gitIgnoreName)} {
		if err := ignoreAbsent(t.Unlink(path)); err != nil {
			return err
		}
	}
	return ignoreAbsent(t.Rmdir(r.markerDir()))
}
