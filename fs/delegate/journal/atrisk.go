package journal

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"dfs/blockstore/disk"
)

// A file beside the records marks each inode whose bytes would end with the daemon. Unlike the marks of dropped bytes,
// these are for people, and outlast a restart of the machine. A mark holds the path of its inode, encrypted like a
// record, but a full disk or a power cut may leave it empty.

const atRiskPrefix = "at-risk."

func (j *Journal) atRiskPath(ino uint64) string {
	return filepath.Join(j.dir, atRiskPrefix+strconv.FormatUint(ino, 10))
}

// AtRisk returns the marked inodes, each with its path or "".
func (j *Journal) AtRisk() (map[uint64]string, error) {
	paths := map[uint64]string{}
	entries, err := os.ReadDir(j.dir)
	for _, e := range entries {
		number, isMark := strings.CutPrefix(e.Name(), atRiskPrefix)
		ino, err := strconv.ParseUint(number, 10, 64)
		if !isMark || err != nil {
			continue
		}

		text, _ := os.ReadFile(j.atRiskPath(ino))
		if j.opts.Cipher.Enabled() {
			text, _ = j.opts.Cipher.Open(nil, text, []byte(atRiskPrefix))
		}
		paths[ino] = strings.Trim(string(text), "\x00")
	}
	return paths, err
}

// SetAtRisk marks these inodes, and no others.
func (j *Journal) SetAtRisk(paths map[uint64]string) error {
	before, err := j.AtRisk()
	for ino := range before {
		if _, stays := paths[ino]; !stays {
			err = errors.Join(err, disk.Remove(j.atRiskPath(ino)))
		}
	}
	for ino, path := range paths {
		if old, marked := before[ino]; !marked || old != path {
			err = errors.Join(err, j.markAtRisk(ino, []byte(path)))
		}
	}
	return errors.Join(err, disk.Dir(j.dir).Sync())
}

func (j *Journal) markAtRisk(ino uint64, path []byte) error {
	if j.opts.Cipher.Enabled() {
		path = j.opts.Cipher.Seal(nil, path, []byte(atRiskPrefix))
	}
	f, err := disk.OpenFile(j.atRiskPath(ino), os.O_WRONLY|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}
	return errors.Join(f.WriteAll(0, path), f.Close())
}
