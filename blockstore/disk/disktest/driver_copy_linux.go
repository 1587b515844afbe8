package disktest

import (
	"errors"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// SurvivalOdds decides which unsynced sectors, sizes and names survive a power cut. With the zero value, none do.
type SurvivalOdds struct {
	Share float64    // the chance of each one
	Rand  *rand.Rand // not needed if Share is 0 or 1
}

func (o SurvivalOdds) survives() bool {
	return o.Share == 1 || (o.Share > 0 && o.Rand.Float64() < o.Share)
}

// prefix returns how many of n changes survive, if they reach the disk in their order.
func (o SurvivalOdds) prefix(n int) int {
	switch {
	case o.survives():
		return n
	case o.Share == 0:
		return 0
	}
	return o.Rand.IntN(n + 1)
}

// CopyCrashState replaces the directory to by the files that a power cut would leave at this moment.
func (d *Driver) CopyCrashState(to string, odds SurvivalOdds) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	c := crashCopier{files: d.files, odds: odds, undoneEntries: map[entryKey]*os.File{}}
	_, lost := d.splitNames(func(nameChange) bool { return odds.survives() })
	for _, e := range slices.Concat(lost...) {
		c.undoneEntries[e.entryKey] = e.old
	}

	for { // badger does not wait for mu, and may add or remove a table meanwhile
		before := sizesBelow(d.root)
		if err := errors.Join(os.RemoveAll(to), c.copy(d.root, to)); maps.Equal(before, sizesBelow(d.root)) {
			return err
		}
	}
}

func sizesBelow(dir string) map[string]int64 {
	sizes := map[string]int64{}
	_ = filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil {
			sizes[path] = info.Size()
		}
		return nil
	})
	return sizes
}

type crashCopier struct {
	files         map[inodeID]*dirtyFile
	odds          SurvivalOdds
	undoneEntries map[entryKey]*os.File
}

func (c crashCopier) copy(from, to string) error {
	in, err := os.Open(from)
	if errors.Is(err, fs.ErrNotExist) { // it bypasses the driver, and was removed since it was listed
		return nil
	} else if err != nil {
		return err
	}
	defer in.Close()

	info, err := in.Stat()
	if err != nil {
		return err
	}
	if info.IsDir() {
		return c.copyDir(in, to)
	}

	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE, info.Mode())
	if err != nil {
		return err
	}
	err = errors.Join(copyData(in, out), out.Truncate(info.Size()))
	if f := c.files[idOf(info, nil)]; f != nil && err == nil {
		err = f.undo(out, c.odds)
	}
	return errors.Join(err, out.Close())
}

func (c crashCopier) copyDir(dir *os.File, to string) error {
	names, err := dir.Readdirnames(0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // a removed directory cannot be listed
		return err
	}

	id := idOf(dir.Stat())
	sources := map[string]string{}
	for _, name := range names {
		sources[name] = filepath.Join(pathOf(dir), name)
	}
	for at, old := range c.undoneEntries {
		if at.dir == id && old == nil {
			delete(sources, at.name)
		} else if at.dir == id {
			sources[at.name] = pathOf(old)
		}
	}

	err = os.Mkdir(to, 0o700)
	for _, name := range slices.Sorted(maps.Keys(sources)) {
		err = errors.Join(err, c.copy(sources[name], filepath.Join(to, name)))
	}
	return err
}

// copyData copies a file without its holes, which are most of the files of a state and a log.
func copyData(in, out *os.File) (err error) {
	for start, end := int64(0), int64(0); err == nil; {
		if start, err = in.Seek(end, unix.SEEK_DATA); err == nil {
			end, err = in.Seek(start, unix.SEEK_HOLE)
		}
		if err == nil {
			_, err = io.Copy(io.NewOffsetWriter(out, start), io.NewSectionReader(in, start, end-start))
		}
	}
	if errors.Is(err, unix.ENXIO) { // which says that no data follows
		return nil
	}
	return err
}
