package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"dfs/blockstore/disk"
)

// The unsealed files of another boot wait for the rescue of their bytes as unsealed.SESSION.journal.N, where no version
// replays them. An empty file unsealed.SESSION.rescued.KEY marks a finished part of that rescue.

const unsealedPrefix = "unsealed.%d."

func (j *Journal) unsealedPath(session uint64, suffix string) string {
	return filepath.Join(j.dir, fmt.Sprintf(unsealedPrefix, session)+suffix)
}

// KeepForRescue makes Forget keep the files that are being replayed, as if they were unsealed.
func (j *Journal) KeepForRescue() {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, path := range j.validPaths {
		if session, old := j.sessionByPath[path]; old {
			j.unsealedByPath[path] = session
		}
	}
}

// moveUnsealed gives the files these names. The caller holds mu.
func (j *Journal) moveUnsealed() error {
	for path, session := range j.unsealedByPath {
		if err := disk.Rename(path, j.unsealedPath(session, filepath.Base(path))); err != nil {
			return err
		}
		delete(j.unsealedByPath, path)
	}
	return nil
}

// Unsealed returns the sessions whose records wait for a rescue.
func (j *Journal) Unsealed() (sessions []uint64, err error) {
	j.mu.Lock()
	sessions = slices.Compact(slices.Sorted(maps.Values(j.unsealedByPath)))
	j.mu.Unlock()

	entries, err := os.ReadDir(j.dir)
	for _, e := range entries {
		var s uint64
		if _, err := fmt.Sscanf(e.Name(), unsealedPrefix, &s); err == nil && !slices.Contains(sessions, s) {
			sessions = append(sessions, s)
		}
	}
	return sessions, err
}

// unsealedFiles returns the sorted paths of a session whose names go on with kind.
func (j *Journal) unsealedFiles(session uint64, kind string) (paths []string, err error) {
	entries, err := os.ReadDir(j.dir)
	for _, e := range entries {
		if path := filepath.Join(j.dir, e.Name()); strings.HasPrefix(path, j.unsealedPath(session, kind)) {
			paths = append(paths, path)
		}
	}
	return paths, err
}

// ReadUnsealed returns the intact records of such a session.
func (j *Journal) ReadUnsealed(session uint64) (Leftover, error) {
	left := Leftover{Session: session, Gaps: true}
	j.mu.Lock()
	moveErr := j.moveUnsealed() // Forget may have failed, and a part must not pass for the whole
	j.mu.Unlock()
	paths, err := j.unsealedFiles(session, "journal.")
	if err = errors.Join(moveErr, err); err != nil {
		return left, err
	}

	for _, path := range paths {
		b, err := os.ReadFile(path)
		if err != nil {
			return left, err
		}
		_, _, rs, _ := parseFile(b)
		left.Records = append(left.Records, rs...)
	}
	return left, j.decrypt(session, left.Records)
}

// RescueOnce calls rescue, unless it has succeeded for this key before, also under an earlier daemon.
func (j *Journal) RescueOnce(session uint64, key int, rescue func() error) error {
	mark := j.unsealedPath(session, fmt.Sprint("rescued.", key))
	if _, err := os.Stat(mark); !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	if err := rescue(); err != nil {
		return err
	}

	f, err := disk.OpenFile(mark, os.O_WRONLY|os.O_CREATE)
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), disk.Dir(j.dir).Sync())
}

// ForgetUnsealed deletes the records and marks of a session.
func (j *Journal) ForgetUnsealed(session uint64) error {
	paths, err := j.unsealedFiles(session, "")
	for _, path := range paths {
		err = errors.Join(err, disk.Remove(path))
	}
	return err
}
