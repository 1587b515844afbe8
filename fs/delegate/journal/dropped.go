package journal

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"dfs/blockstore/disk"
)

// If written bytes are dropped, the next fsync of their file must fail, also after a restart of the peer. So an empty
// file beside the records names the inode. It needs no block of a full disk. It also needs no sync, because it concerns
// only programs that are still running.

const droppedPrefix = "dropped."

// MarkDropped sets or removes the mark of an inode.
func (j *Journal) MarkDropped(ino uint64, on bool) error {
	path := filepath.Join(j.dir, droppedPrefix+strconv.FormatUint(ino, 10))
	if !on {
		return disk.RemoveAll(path)
	}

	f, err := disk.OpenFile(path, os.O_WRONLY|os.O_CREATE)
	if err != nil {
		return err
	}
	return f.Close()
}

// Dropped returns the marked inodes. It removes the marks from before the start of the machine.
func (j *Journal) Dropped(booted time.Time) (inos []uint64, err error) {
	entries, err := os.ReadDir(j.dir)
	for _, e := range entries {
		number, isMark := strings.CutPrefix(e.Name(), droppedPrefix)
		ino, err := strconv.ParseUint(number, 10, 64)
		if !isMark || err != nil {
			continue
		}

		// A mark whose age is unknown, or that cannot be removed, still counts.
		if info, err := e.Info(); err != nil || !info.ModTime().Before(booted) || j.MarkDropped(ino, false) != nil {
			inos = append(inos, ino)
		}
	}
	return inos, err
}
