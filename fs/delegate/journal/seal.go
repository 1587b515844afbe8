package journal

import (
	"errors"
	"io/fs"
	"os"
	"slices"

	"dfs/blockstore/disk"
)

// Seal makes the records valid after any boot, including those of earlier sessions. The journal stays in use: from now
// on Append syncs each record, so that no revocation can be lost.
func (j *Journal) Seal() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.seal()
}

// seal keeps an error for good, because a second sync may succeed without the bytes. The caller holds mu.
func (j *Journal) seal() error {
	if !j.sealed {
		j.sealed, j.sealErr = true, sealFiles(j.dir, j.replayPaths())
	}
	return j.sealErr
}

// Sealed reports whether all records that were appended survive a restart of the machine.
func (j *Journal) Sealed() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.sealed && j.sealErr == nil && !j.disabled
}

// replayPaths returns the files that a replay would use, oldest first. The caller holds mu.
func (j *Journal) replayPaths() []string {
	paths := slices.Clone(j.validPaths)
	for _, f := range j.files {
		paths = append(paths, f.path)
	}
	return paths
}

// syncIfSealed syncs a file or a directory of a sealed journal. The caller holds mu.
func (j *Journal) syncIfSealed(f interface{ Sync() error }) error {
	if !j.sealed {
		return nil
	}
	return f.Sync()
}

// Sync writes the records to the disk, and does not seal them. After a power cut they can be rescued, not replayed.
func (j *Journal) Sync() error {
	j.mu.Lock()
	paths := j.replayPaths()
	j.mu.Unlock()

	errs := []error{disk.Dir(j.dir).Sync()}
	for _, path := range paths {
		if f, err := disk.OpenFile(path, os.O_RDWR); err == nil {
			errs = append(errs, f.Sync(), f.Close())
		} else if !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
