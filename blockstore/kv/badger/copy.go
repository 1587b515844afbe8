package badger

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"dfs/blockstore/disk"
	"dfs/net/fault"
)

// Copy copies the stopped store in from into the new directory to, where it can be opened. Badger cannot open a
// database without writing to it, and Copy only reads from. Pages that the disk cannot read become zeros, which Open
// then finds. closed says that the store was closed cleanly. The error is fault.NotExist if from has no store.
func Copy(from, to string) (closed bool, err error) {
	const op = "kv copy"
	entries, err := disk.ReadOnlyDir(from).Entries()
	newest := 0
	name := ""
	for _, e := range entries {
		if n, err := strconv.Atoi(e.Name()); err == nil && e.IsDir() && n > newest {
			newest = n
			name = e.Name()
		}
	}

	if errors.Is(err, os.ErrNotExist) || (err == nil && name == "") {
		return false, fault.New(op, fault.NotExist, "%s", from)
	}
	if err != nil {
		return false, fault.Wrap(op, err)
	}

	source := disk.ReadOnlyDir(filepath.Join(from, name))
	target := filepath.Join(to, name)
	files, err := source.Names()
	if err == nil {
		err = os.MkdirAll(target, 0o700)
	}
	if err != nil {
		return false, disk.WrapError(op, err)
	}

	// The copy has no BOOT, so Open keeps the logs of memtables. After a crash of the machine a log may have lost its
	// end unnoticed. The oldest log is then still right as far as it goes, but later ones are not.
	mountID, err := disk.ReadOnlyDir(from).ReadFile("BOOT", 1<<10)
	closed = errors.Is(err, os.ErrNotExist)
	allLogs := closed || disk.MountIDOf(from).SameAs(disk.MountID(mountID))

	hasLog := false
	slices.Sort(files)
	for _, file := range files {
		if filepath.Ext(file) == ".mem" {
			if hasLog && !allLogs {
				continue
			}
			hasLog = true
		}
		if err := copySparse(source, file, target); err != nil {
			return false, disk.WrapError(op, err)
		}
	}

	if err := copySparse(disk.ReadOnlyDir(from), "KEY", to); err != nil && !errors.Is(err, os.ErrNotExist) {
		return false, disk.WrapError(op, err)
	}
	return closed, nil
}

// copySparse copies a file into the directory to, with holes for its zeros.
func copySparse(from disk.Disk, name, to string) error {
	in, err := from.Open(name, false)
	if err != nil {
		return err
	}
	defer in.Close()
	size, err := in.Size()
	if err != nil {
		return err
	}

	out, err := os.OpenFile(filepath.Join(to, name), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}

	chunk := make([]byte, 256<<10)
	zeros := make([]byte, 256<<10)
	for at := int64(0); at < size && err == nil; at += int64(len(chunk)) {
		b := chunk[:min(int64(len(chunk)), size-at)]
		if err = disk.ReadSkippingBadPages(in, b, at); err == nil && !bytes.Equal(b, zeros[:len(b)]) {
			_, err = out.WriteAt(b, at)
		}
	}
	return errors.Join(err, out.Truncate(size), out.Close())
}
