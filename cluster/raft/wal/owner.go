package wal

import (
	"errors"
	"os"

	"dfs/blockstore/disk"
	"dfs/net/fault"
)

const ownerFile = "id"

// ownerFiles are the files that name the owner of the log. If one is damaged, it is restored from the other.
var ownerFiles = []string{ownerFile, ownerFile + ".copy"}

// Owner returns the owner of the log in d, or "" if no intact file names one. It changes nothing.
func Owner(d disk.Disk) (owner string, err error) {
	owner, _, err = readOwner(d)
	return owner, err
}

// readOwner returns the owner that the files name, or "" if there is none. It also returns the files that are missing
// or damaged. It returns fault.Conflict if the files disagree.
func readOwner(d disk.Disk) (owner string, missingFiles []string, err error) {
	for _, name := range ownerFiles {
		stored, err := readOwnerFile(d, name)
		switch {
		case err != nil:
			return "", nil, disk.WrapError("log id", err)
		case stored == "":
			missingFiles = append(missingFiles, name)
		case owner == "":
			owner = stored
		case owner != stored:
			return "", nil, fault.New("log id", fault.Conflict, "the log names two owners: %s and %s", owner, stored)
		}
	}
	return owner, missingFiles, nil
}

// readOwnerFile returns the owner that one file names, or "" if the file is missing or damaged.
func readOwnerFile(d disk.Disk, name string) (owner string, err error) {
	f, err := d.Open(name, false)
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	defer f.Close()
	if err := f.Refresh(); err != nil { // the file may exist without ever having been synced
		return "", err
	}
	b, err := readUpTo(f, 1<<10)
	if rec, ok := parseRecord(b, recordPosition{}); err == nil && ok {
		owner = string(rec.payload)
	}
	return owner, err
}

// checkOwner returns fault.Conflict if the log belongs to another owner, or has segments and names none. Otherwise it
// writes the owner's files that are missing or damaged.
func (l *Log) checkOwner(owner string, hasSegments bool) error {
	stored, missingFiles, err := readOwner(l.disk)
	switch {
	case err != nil:
		return err
	case stored != "" && stored != owner:
		return fault.New("log id", fault.Conflict, "the log belongs to %s, not to %s", stored, owner)
	case stored == "" && hasSegments:
		return fault.New("log id", fault.Conflict, "the log does not name its owner")
	}
	out := appendRecord(nil, recordPosition{}, 0, kindHead, func(b []byte) []byte { return append(b, owner...) })
	for _, name := range missingFiles { // one after the other, so that one is intact at any moment
		f, err := l.disk.Open(name, true)
		if err != nil {
			return disk.WrapError("log id", err)
		}
		if err = f.Truncate(0); err == nil {
			err = f.WriteAll(0, out)
		}
		if err == nil {
			err = f.Sync()
		}
		f.Close()
		if err == nil {
			err = l.disk.Sync()
		}
		if err != nil {
			return disk.WrapError("log id", err)
		}
	}
	return nil
}
