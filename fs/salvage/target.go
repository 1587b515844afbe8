package salvage

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"syscall"

	"dfs/blockstore/kv/badger"
	"dfs/fs/meta"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

const (
	// scratchName is the scratch directory. If a run fails after its first file, the empty directory stays as a mark.
	scratchName = "dfs-salvage.unfinished"
	listName    = "dfs-salvage-missing.txt"
	lostFound   = "lost+found" // a new file system has it

	// scratchReserveBytes is the room that a database in the scratch directory must find. It writes into mapped files,
	// and on a full disk that kills the process.
	scratchReserveBytes = 8 << 20
)

// targetDir is the directory that gets the files. Paths in it are resolved by an os.Root, so they have no limit of
// length, and no symbolic link leads out of it.
type targetDir struct {
	path         string
	root         *os.Root
	wasCreated   bool
	copyStarted  bool // it may have files of the drive
	scratchCount int  // of names in the scratch directory
	attrFailures map[string]int

	syncEach bool // syncAll does not reach it, so each file and directory is synced
}

// newTargetDir opens or creates the target. It must be empty, and outside of the sources.
func newTargetDir(path string, sources []string) (*targetDir, error) {
	for _, dir := range sources {
		if info, err := os.Stat(dir); err == nil && isInside(path, info) {
			return nil, fault.Advise(fault.New(op, fault.Invalid, "%s is inside the data directory %s, which must "+
				"not change", path, dir), "choose another --to, best on another disk")
		}
	}

	path, err := filepath.Abs(path) // as in isInside
	if err != nil {
		return nil, unusableTargetError(err)
	}

	t := &targetDir{path: path, attrFailures: map[string]int{}}
	entries, err := os.ReadDir(path)
	t.wasCreated = errors.Is(err, fs.ErrNotExist)
	if t.wasCreated {
		err = os.MkdirAll(path, 0o700)
	}
	if err != nil {
		return nil, unusableTargetError(err)
	}
	if i := slices.IndexFunc(entries, func(e fs.DirEntry) bool { return e.Name() != lostFound }); i >= 0 {
		return nil, fault.Advise(fault.New(op, fault.NotEmpty, "%s has %q in it", path, entries[i].Name()),
			"give --to a new or empty directory")
	}

	t.root, err = os.OpenRoot(path)
	if err != nil {
		return nil, unusableTargetError(err)
	}
	if err := t.root.Mkdir(scratchName, 0o700); err != nil {
		return nil, unusableTargetError(errors.Join(err, t.root.Close()))
	}
	t.syncEach = !reachedBySyncAll(path)
	return t, nil
}

func unusableTargetError(err error) error {
	kind := fault.Invalid
	if errors.Is(err, fs.ErrPermission) || oserr.Is(err, syscall.EROFS) {
		kind = fault.Permission
	}
	return fault.Advise(fault.WrapKind(op+": --to", kind, err),
		"give --to a new or empty directory that you may write to")
}

// scratchPath returns an unused path in the scratch directory.
func (t *targetDir) scratchPath() string {
	t.scratchCount++
	return t.lastScratchPath()
}

func (t *targetDir) lastScratchPath() string {
	return filepath.Join(t.path, scratchName, strconv.Itoa(t.scratchCount))
}

// checkSpace returns fault.NoSpace if the target is known to lack room for the given bytes.
func (t *targetDir) checkSpace(bytes int64, what string) error {
	if left, err := freeBytes(t.path); err == nil && left < bytes {
		return fault.New(t.path, fault.NoSpace, "%d MB are free, and %s need at least %d MB", left/1e6, what,
			(bytes+1e6-1)/1e6)
	}
	return nil
}

func (t *targetDir) storeOptions() badger.Options {
	return badger.Options{Spare: scratchReserveBytes / 2, Free: func() (int64, error) {
		if left, err := freeBytes(t.path); err == nil {
			return left, nil
		}
		return math.MaxInt64, nil
	}}
}

func (t *targetDir) openStore(dir string, opts badger.Options) (*badger.Store, error) {
	if err := t.checkSpace(scratchReserveBytes, "the scratch data"); err != nil {
		return nil, err
	}
	return badger.Open(dir, opts)
}

// targetEntry is the place of a name in the target.
type targetEntry struct {
	dir         string
	name        string
	ino         meta.Ino
	partial     bool                   // the file is not whole, so it must not get the name itself
	isNameTaken func(name string) bool // reports whether the drive has a name in this directory; may be nil
}

// candidateNames returns the names to try, the best first. The last one is possible on any file system.
func (e targetEntry) candidateNames() []string {
	const partial, plainMax = ".partial", 200
	var plain []byte
	for _, c := range []byte(e.name) {
		if c != '.' && c != '-' && (c < '0' || c > '9') && (c|0x20 < 'a' || c|0x20 > 'z') {
			c = '_'
		}
		plain = append(plain, c)
	}

	fallbackName := fmt.Sprintf("%d_%.*s", e.ino, plainMax, plain)
	names := []string{fallbackName, fallbackName + "_2", fallbackName + "_3"}
	if e.isNameTaken == nil {
		e.isNameTaken = func(string) bool { return false }
	}
	if !e.partial {
		return append([]string{e.name}, slices.DeleteFunc(names, e.isNameTaken)...)
	}

	names = append([]string{e.name}, names...)
	for i := range names {
		names[i] += partial
	}
	return slices.DeleteFunc(names, e.isNameTaken)
}

// createEntry calls create with the first possible path for entry, and returns that path. It replaces nothing, not even
// on a file system that ignores case.
func (t *targetDir) createEntry(entry targetEntry, create func(to string) error) (to string, err error) {
	try := func(name string) error {
		to = filepath.Join(entry.dir, name)
		if !filepath.IsLocal(name) || filepath.Base(name) != name { // only on Windows
			return fs.ErrInvalid
		}
		if _, err := t.root.Lstat(to); err == nil && !(to == lostFound && t.root.Remove(to) == nil) {
			return fs.ErrExist
		}
		return create(to)
	}

	if !entry.partial && try(entry.name) == nil { // the usual case needs no look-ups
		return to, nil
	}
	err = fs.ErrExist
	for _, name := range entry.candidateNames() {
		if err = try(name); err == nil || isFatal(err) {
			break
		}
	}
	return to, err
}

func (t *targetDir) mkdir(to string) error { return t.root.Mkdir(to, 0o700) }

func (t *targetDir) move(staged, to string) error {
	return t.root.Rename(filepath.Join(scratchName, filepath.Base(staged)), to)
}

func (t *targetDir) link(staged, to string) error {
	return t.root.Link(filepath.Join(scratchName, filepath.Base(staged)), to)
}

// attrTarget is something that gets attributes: an open directory, or else a path in the scratch directory.
type attrTarget struct {
	dir  *os.File
	path string
}

func (t *targetDir) setDirectory(to string, a fileAttributes) error {
	dir, err := t.root.Open(to)
	if err != nil {
		return err
	}
	defer dir.Close()
	return errors.Join(t.setAttributes(attrTarget{dir: dir, path: filepath.Join(t.path, to)}, a), t.syncDir(dir))
}

// sync syncs a file, unless finish will do that, or the file system cannot.
func (t *targetDir) sync(f *os.File) error {
	if !t.syncEach {
		return nil
	}
	if err := f.Sync(); !errors.Is(err, errors.ErrUnsupported) && !oserr.Is(err, syscall.EINVAL) {
		return err
	}
	return nil
}

func (t *targetDir) syncDir(dir *os.File) error {
	if runtime.GOOS == "windows" { // it syncs only files that are open for writing
		return nil
	}
	return t.sync(dir)
}

// setAttributes gives target the attributes as far as this user and the file system allow, and counts the failures.
func (t *targetDir) setAttributes(target attrTarget, attrs fileAttributes) (fatal error) {
	try := func(what string, err error) bool {
		if isFatal(err) && !isFull(err) { // a file system is "full" for an attribute that exceeds its limit
			fatal = err
		} else if err != nil {
			t.attrFailures[fmt.Sprintf("%s (%v)", what, err)]++
		}
		return err == nil
	}

	const setIDs = 0o6000
	if !try("owners", target.chown(attrs.UID, attrs.GID)) && attrs.Type != meta.Dir {
		attrs.Mode &^= setIDs // the program would run with the rights of this user
	}
	try("times", target.setTimes(attrs))
	for _, x := range attrs.xattrs {
		try("extended attributes", target.setXattr(x))
	}
	if attrs.Type != meta.Symlink {
		try("modes", target.chmod(attrs.Mode))
	}
	return fatal
}

func (t *targetDir) attrFailureNotes() (notes []string) {
	for _, what := range slices.Sorted(maps.Keys(t.attrFailures)) {
		notes = append(notes, fmt.Sprintf("%d %s could not be set", t.attrFailures[what], what))
	}
	return notes
}

// removeScratch empties the scratch directory.
func (t *targetDir) removeScratch() error {
	dir := filepath.Join(t.path, scratchName)
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
	}
	return err
}

// writeList saves the losses beside the files, and returns the path of that list.
func (t *targetDir) writeList(r Report) (string, error) {
	to, err := t.createEntry(targetEntry{dir: ".", name: listName}, func(to string) error {
		f, err := t.root.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
		if err != nil {
			return err
		}
		w := bufio.NewWriter(f)
		r.WriteList(w, math.MaxInt)
		return errors.Join(w.Flush(), t.sync(f), f.Close())
	})
	return filepath.Join(t.path, to), err
}

// finish syncs the files, removes the mark of an unfinished run, and gives the target its attributes.
func (t *targetDir) finish(root fileAttributes) error {
	dir, err := t.root.Open(".")
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := errors.Join(t.syncDir(dir), syncAll(dir)); err != nil {
		return err
	}
	if err := t.root.Remove(scratchName); err != nil {
		return err
	}
	if t.wasCreated { // an existing directory keeps its owner and mode, which may protect the files
		err = t.setAttributes(attrTarget{dir: dir, path: t.path}, root)
	}
	return errors.Join(err, t.syncDir(dir), syncAll(dir))
}

// close removes a target that has got no files, as far as this run has made it.
func (t *targetDir) close() error {
	if t.copyStarted {
		return t.root.Close()
	}
	err := errors.Join(t.root.Remove(scratchName), t.root.Close())
	if err == nil && t.wasCreated {
		err = os.Remove(t.path)
	}
	return err
}

func isFull(err error) bool {
	return errors.Is(err, fault.NoSpace) || oserr.Is(err, syscall.ENOSPC, syscall.EDQUOT)
}

// isFatal reports whether an error of the target concerns all further files too.
func isFatal(err error) bool {
	return isFull(err) || oserr.Is(err, syscall.EIO, syscall.EROFS) || errors.Is(err, fs.ErrNotExist)
}
