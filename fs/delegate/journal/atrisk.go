package journal

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"dfs/blockstore/disk"
)

// An empty file beside the records names each inode whose bytes would end with the daemon. Unlike the marks of dropped
// bytes, these are for people, and outlast a restart of the machine.

const atRiskPrefix = "at-risk."

// AtRisk returns the marked inodes.
func (j *Journal) AtRisk() (inos []uint64, err error) {
	entries, err := os.ReadDir(j.dir)
	for _, e := range entries {
		number, is := strings.CutPrefix(e.Name(), atRiskPrefix)
		if ino, err := strconv.ParseUint(number, 10, 64); is && err == nil {
			inos = append(inos, ino)
		}
	}
	return inos, err
}

// SetAtRisk marks these inodes, and no others.
func (j *Journal) SetAtRisk(inos []uint64) error {
	path := func(ino uint64) string { return filepath.Join(j.dir, atRiskPrefix+strconv.FormatUint(ino, 10)) }
	before, err := j.AtRisk()
	for _, ino := range before {
		if !slices.Contains(inos, ino) {
			err = errors.Join(err, setMark(path(ino), false))
		}
	}
	for _, ino := range inos {
		err = errors.Join(err, setMark(path(ino), true))
	}
	return errors.Join(err, disk.Dir(j.dir).Sync())
}
