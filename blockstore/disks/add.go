package disks

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"dfs/blockstore/disk"
	"dfs/blockstore/segment"
	"dfs/net/clock"
	"dfs/net/fault"
)

const opAdd = "disk"

// checkCandidate returns the identity of the store in a directory that is to become a disk, or zero if it has none. It
// refuses a directory that cannot be a disk of the peer whose first store has ownIdentity.
func (opts *Options) checkCandidate(
	path string, ownIdentity segment.StoreIdentity,
) (id segment.StoreIdentity, err error) {
	if !filepath.IsAbs(path) || !utf8.ValidString(path) || strings.ContainsFunc(path, unicode.IsControl) {
		return id, fault.New(opAdd, fault.Invalid, "%q: the path must be absolute, and printable UTF-8", path)
	}
	if err := opts.Allow(path); err != nil {
		return id, err
	}

	switch info, err := os.Stat(path); {
	case errors.Is(err, fs.ErrNotExist):
		return id, fault.Advise(fault.New(opAdd, fault.NotExist, "there is no directory %s", path),
			"mount the disk, and create the directory on it")
	case err != nil:
		return id, unusableError(path, err)
	case !info.IsDir():
		return id, fault.Advise(fault.New(opAdd, fault.Invalid, "%s is not a directory", path),
			"mount the disk, and name a directory on it")
	}

	if err := opts.checkNotNested(path); err != nil {
		return id, err
	}

	id, err = readIdentity(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return segment.StoreIdentity{}, nil
	case errors.Is(err, fault.Conflict):
		if used, uerr := segment.HasSegments(filepath.Join(path, Folder)); uerr == nil && !used {
			return segment.StoreIdentity{}, nil // its creation was interrupted
		}
		return id, unusableError(path, err)
	case err != nil:
		return id, unusableError(path, err)
	case id.Owner != ownIdentity.Owner || id.Cluster != ownIdentity.Cluster:
		err = fault.New(opAdd, fault.Conflict, "%s has the data of another peer (%.7s)", path, id.Owner)
		memberDataDir := ""
		if id.Cluster == ownIdentity.Cluster {
			memberDataDir = opts.Data
		}
		return id, fault.Advise(err, "choose another directory; if that peer is lost, get its files: %s",
			SalvageAdvice([]string{path}, memberDataDir, "~/saved"))
	case id.Store == ownIdentity.Store:
		return id, copyError(path, opts.Data)
	}
	return id, nil
}

// SalvageAdvice returns the commands that copy files from the disks of a lost peer. member is the data directory of
// another peer of that cluster, or "" if none is known.
func SalvageAdvice(disks []string, member, to string) string {
	salvage := "dfsd salvage " + strings.Join(disks, " ")
	if member == "" {
		return fmt.Sprintf("%s DATA --to %s, where DATA is the data directory of any stopped member of that drive, "+
			"or for a single peer the saved copy of its identity/", salvage, to)
	}
	return fmt.Sprintf("dfsd stop --data %s; %s %[1]s --to %[3]s; then start the peer again", member, salvage, to)
}

// checkNotNested refuses a directory in a folder that a peer may delete or put aside as a whole.
func (opts *Options) checkNotNested(path string) error {
	dir, err := filepath.EvalSymlinks(path)
	if err != nil {
		return unusableError(path, err)
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		switch parent := filepath.Dir(dir); filepath.Base(dir) {
		case Folder:
			if IDAt(parent) != "" {
				return fault.Advise(fault.New(opAdd, fault.Invalid, "%s is a part of the disk %s", path, parent),
					"name %s instead", parent)
			}
		case "blocks", "checkpoint", "disks", "log", "state":
			a, aerr := os.Stat(parent)
			if b, berr := os.Stat(opts.Data); aerr == nil && berr == nil && os.SameFile(a, b) {
				return fault.Advise(fault.New(opAdd, fault.Invalid, "%s is a part of the data directory", path),
					"choose a directory outside it")
			}
		}
	}
	return nil
}

func unusableError(path string, err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return fault.Advise(fault.New(opAdd, fault.Permission, "the peer may not use %s", path),
			"give that directory to the user who runs dfsd")
	}
	return fault.Advise(fault.New(opAdd, fault.Refused, "%s cannot be used: %s", path, rootCauseText(err)),
		"check the disk, and that it is mounted for writing")
}

func copyError(path, original string) error {
	return fault.Advise(fault.New(opAdd, fault.Conflict, "%s is a copy of the disk %s, which is in use", path,
		original),
		"to use it as a new disk: rm -r %s", filepath.Join(path, Folder))
}

// checkOwnFileSystem refuses a disk on the file system of one of the others, because it is probably not mounted. A
// limit that fits shows that the user means it.
func (opts *Options) checkOwnFileSystem(spec DiskSpec, otherPaths []string) error {
	fileSystem := disk.FileSystemOf(spec.Path)
	i := slices.IndexFunc(otherPaths, func(p string) bool { return disk.FileSystemOf(p) == fileSystem })
	if i < 0 {
		return nil
	}
	if free, err := opts.Free(spec.Path); spec.Limit > 0 && (err != nil || spec.Limit <= free) {
		return nil
	}
	return fault.Advise(fault.New(opAdd, fault.Refused, "%s is on the same file system as %s, so it adds no space",
		spec.Path, otherPaths[i]),
		"mount the disk there; to use that directory anyway, give a size that is free: %s:SIZE",
		spec.Path)
}

// Check returns an error if Apply would refuse a new disk. It changes nothing, and needs no peer in opts.Data.
func Check(opts Options, settings []DiskSpec) error {
	opts = opts.withDefaults()
	list, err := readList(opts.Data)
	if err != nil {
		return err
	}

	settings = slices.DeleteFunc(slices.Clone(settings), func(setting DiskSpec) bool {
		return slices.Contains(list.Given, setting) ||
			slices.ContainsFunc(list.Disks, func(e extraDiskRecord) bool { return e.Path == setting.Path })
	})
	if len(settings) == 0 {
		return nil
	}

	// A new peer owns nothing.
	ownIdentity, _ := segment.ReadIdentity(disk.ReadOnlyDir(filepath.Join(opts.Data, "blocks")))
	otherPaths := []string{opts.Data}
	for _, e := range list.Disks {
		if IDAt(e.Path) == e.Store.String() {
			otherPaths = append(otherPaths, e.Path)
		}
	}

	for _, setting := range settings {
		id, err := opts.checkCandidate(setting.Path, ownIdentity)
		if err == nil && id == (segment.StoreIdentity{}) {
			err = opts.checkOwnFileSystem(setting, otherPaths)
		}
		if err != nil {
			return err
		}
		otherPaths = append(otherPaths, setting.Path)
	}
	return nil
}

// Apply adds the disks of a start's settings. It skips a setting that the last start had too, so that a flag in a
// script does not undo what Add and Remove have done since. No disk is removed because its setting is gone.
func (s *Store) Apply(settings []DiskSpec) error {
	s.listMu.Lock()
	defer s.listMu.Unlock()
	var applied []DiskSpec
	var errs []error

	for _, setting := range settings {
		var err error
		switch m, appliedBefore := s.memberAt(setting.Path), slices.Contains(s.lastSettings, setting); {
		case appliedBefore && m == nil:
			s.log.Warn("a disk in the settings was removed or moved, and is ignored; dfsctl disk add uses it again",
				"dir", setting.Path)
		case appliedBefore:
		case m != nil && m != s.first: // it may be away
			err = s.updateEntry(m, func(e *extraDiskRecord) { e.Limit = setting.Limit })
		default:
			err = s.add(setting)
		}
		errs = append(errs, err)
		if err == nil {
			applied = append(applied, setting)
		}
	}

	if !slices.Equal(applied, s.lastSettings) {
		s.lastSettings = applied
		errs = append(errs, s.saveList(nil))
	}
	return errors.Join(errs...)
}

// memberAt returns the disk with a path, or nil.
func (s *Store) memberAt(path string) *memberDisk {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.members {
		if m.Path == path {
			return m
		}
	}
	return nil
}

// Add makes a directory a disk. If it has a disk of this peer, Add sets its limit and its path, ends its removal, and
// tries it again if it has failed. It returns the ID of the disk.
func (s *Store) Add(setting DiskSpec) (string, error) {
	s.listMu.Lock()
	defer s.listMu.Unlock()
	if err := s.add(setting); err != nil {
		return "", err
	}
	return IDAt(setting.Path), nil
}

func (s *Store) add(spec DiskSpec) error {
	if s.memberAt(spec.Path) == s.first {
		return fault.Advise(fault.New(opAdd, fault.Invalid, "%s is the data directory, which stores data already",
			spec.Path), "its size is set with dfsd config set capacity SIZE")
	}

	id, err := s.opts.checkCandidate(spec.Path, s.Identity())
	if err != nil {
		return err
	}

	members := s.allMembers()
	if i := slices.IndexFunc(members, func(m *memberDisk) bool { return m.id == id.Store }); i >= 0 {
		return s.readdDisk(members[i], spec)
	}
	if s.memberAt(spec.Path) != nil {
		return fault.Advise(fault.New(opAdd, fault.Conflict, "%s does not have the data of the disk that was there",
			spec.Path), "mount that disk; if it is gone for good: dfsctl disk remove %s, then add the new one",
			spec.Path)
	}
	if len(members) > disksMax {
		return fault.New(opAdd, fault.Refused, "a peer can have %d additional disks", disksMax)
	}

	create := id == segment.StoreIdentity{}
	if create {
		var others []string
		for _, info := range s.Disks() {
			if info.State == OK || info.State == Removing {
				others = append(others, info.Path)
			}
		}
		if err := s.opts.checkOwnFileSystem(spec, others); err != nil {
			return err
		}
		rand.Read(id.Store[:])
	}

	return s.addNewDisk(s.newMember(extraDiskRecord{Store: id.Store, DiskSpec: spec}), create)
}

// addNewDisk opens a disk that is not in the list, and enters it. It gets data only once the list is saved.
func (s *Store) addNewDisk(m *memberDisk, create bool) error {
	d, err := s.openAt(m, m.DiskSpec, create)
	if err != nil {
		// The error of the opening matters more than that of the cleanup.
		_ = disk.RemoveAll(s.stateDir(m.id)) // it has only an index
		return unusableError(m.Path, err)
	}

	s.detectChange(d, true)
	if s.opts.BeforeAdd != nil {
		err = s.opts.BeforeAdd()
	}
	if err == nil {
		err = s.saveList(func(entries []extraDiskRecord) []extraDiskRecord {
			return append(entries, m.extraDiskRecord)
		})
	}
	if err != nil {
		return errors.Join(err, d.Store.Close())
	}

	path := m.Path
	s.mu.Lock()
	m.openDisk = d
	m.state = OK
	m.rebuild = nil
	s.members = append(s.members, m)
	s.publishLayoutLocked()
	if !create {
		m.missedDeletes.needsCatchUp.Store(true) // other disks may have got its extents meanwhile
		clock.Wake(s.wakeMover)
		s.opts.OnChange(s.lossCount.Load())
	}
	s.mu.Unlock()

	clock.Wake(s.wakeRun)
	s.log.Info("a disk was added", "dir", path)
	s.opts.Tell("disk "+path+" was added", path)
	return nil
}

// readdDisk is add for a directory that has the store of m.
func (s *Store) readdDisk(m *memberDisk, spec DiskSpec) error {
	s.mu.Lock()
	d := m.openDisk
	usable := m.state == OK
	path := m.Path
	if spec.Limit == 0 && (!usable || m.Removal != nil) { // the user wants the disk back, not another size
		spec.Limit = m.Limit
	}
	s.mu.Unlock()

	if usable && d != nil {
		if info, err := os.Stat(filepath.Join(spec.Path, Folder, stampFile)); err != nil ||
			!os.SameFile(info, d.stampFile) {
			return copyError(spec.Path, path)
		}
		spec.Path = path // the other one is a link or a bind mount
	}

	s.mu.Lock()
	s.setPathLocked(m, spec.Path)
	m.reopenRequested = !usable
	s.mu.Unlock()
	if err := s.updateEntry(m, func(e *extraDiskRecord) {
		e.Limit = spec.Limit
		e.Removal = nil
	}); err != nil {
		return err
	}

	s.pollDisk(m)
	s.mu.Lock()
	defer s.mu.Unlock()
	if m.state != OK {
		return unusableError(spec.Path, errors.New(m.problem))
	}
	m.problem = ""
	return nil
}
