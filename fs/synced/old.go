package synced

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"path"
	"regexp"
	"time"
)

// A displaced local file is kept as old/DAY/DIRECTORY/NONCE-STAMP-INODE-TAG.NAME. The stamp reveals that it was
// touched, the tag of its hash whether its bytes have changed, and the inode whether it is still the same file. The
// names of dfs 0.5.0 have only the stamp.

const oldVersionRetention = 7 * 24 * time.Hour

var oldName = regexp.MustCompile(`(?s)^[0-9a-f]{8}-([0-9a-f]{8})(?:-([0-9a-f]{1,16})-([0-9a-f]{12}))?\.(.+)$`)

func stampOf(i FileInfo) string {
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE(fmt.Append(nil, i.Size, i.Mtime)))
}

func (r *syncRound) keepOldVersion(temp *tempFile, original, tag string) error {
	dir := path.Join(oldDir, r.today(), path.Dir(original))
	if err := r.makeOldDir(dir); err != nil {
		return err
	}
	prefix := fmt.Sprintf("%s/%08x-%s-%x-%s.", dir, r.tempNameCounter.Add(1), stampOf(temp.lastKnownInfo),
		temp.lastKnownInfo.Ino, tag)
	r.oldVersionBytes.Add(temp.lastKnownInfo.Size)
	return r.trees[local].Rename(temp.path, appendShortened(prefix, path.Base(original)), NoReplace)
}

func (r *syncRound) makeOldDir(dir string) error {
	err := ensureExists(r.trees[local], dir, FileInfo{Kind: Dir, Perm: 0o700})
	if !isAbsent(err) || dir == oldDir {
		return err
	}
	return cmp.Or(r.makeOldDir(path.Dir(dir)), ensureExists(r.trees[local], dir, FileInfo{Kind: Dir, Perm: 0o700}))
}

// oldVersion is a file in oldDir.
type oldVersion struct {
	file, original, day string
	stamp, ino, tag     string // from its name
	info                FileInfo
}

// oldVersionSweep is one look at all old versions.
type oldVersionSweep struct {
	*syncRound
	OldVersionsReport
	keptVersions []oldVersion // the unchanged ones that have not expired
}

// sweepOldVersions deletes the old versions that have expired or exceed the bound, and rescues late writes.
func (r *syncRound) sweepOldVersions() {
	s := oldVersionSweep{syncRound: r}
	r.oldVersionBytes.Store(0)
	days, err := r.trees[local].List(oldDir)
	for _, name := range sortedKeys(days) {
		if day, parseErr := time.Parse(time.DateOnly, name); parseErr == nil {
			err = cmp.Or(err, s.sweepDir(name, ".", r.opts.Now().Sub(day.AddDate(0, 0, 1)) >= oldVersionRetention))
		}
	}
	if err = ignoreAbsent(cmp.Or(err, s.trimToLimit())); err != nil {
		r.stuckPaths[oldDir] = onSide(local, err)
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.report.Old = s.OldVersionsReport
}

// sweepDir sweeps a day's versions of originalDir.
func (s *oldVersionSweep) sweepDir(day, originalDir string, expired bool) error {
	t := s.trees[local]
	dir := path.Join(oldDir, day, originalDir)
	entries, err := t.List(dir)
	for _, name := range sortedKeys(entries) {
		switch info, m := entries[name], oldName.FindStringSubmatch(name); {
		case info.Kind == Dir:
			err = cmp.Or(err, s.sweepDir(day, join(originalDir, name), expired))
		case name == trimmedName && expired:
			err = cmp.Or(err, t.Unlink(join(dir, name)))
		case name == trimmedName:
			s.TrimmedOn = day
		case m != nil && info.hasBytes():
			v := oldVersion{join(dir, name), join(originalDir, m[4]), day, m[1], m[2], m[3], info}
			err = cmp.Or(err, s.sweepFile(v, expired))
		}
	}

	if expired {
		if left, _ := t.List(dir); len(left) == 0 {
			t.Rmdir(dir) // or else the next sweep does
		}
	}
	return err
}

func (s *oldVersionSweep) sweepFile(v oldVersion, expired bool) (err error) {
	// A touch changes the stamp too, so the hash decides whether the bytes have changed.
	changed := stampOf(v.info) != v.stamp
	if changed && v.tag != "" {
		hash, err := s.hashFile(local, v.file, v.original)
		if err != nil {
			return err
		}
		changed = hash.tag() != v.tag
	}

	switch {
	case changed && v.info.Kind == File && v.ino == fmt.Sprintf("%x", v.info.Ino):
		err = s.rescueAsConflictCopy(v)
	case changed: // a program such as sed has replaced it, so it is no late write
		if len(s.Changed) < listedMax {
			s.Changed = append(s.Changed, v.file)
		}
	case expired:
		_, err = s.drop(v)
	default:
		s.keptVersions = append(s.keptVersions, v)
		s.oldVersionBytes.Add(v.info.Size)
	}
	return err
}

// drop deletes a version, unless it is open or has just changed.
func (s *oldVersionSweep) drop(v oldVersion) (deleted bool, err error) {
	t := s.trees[local]
	if v.info.Kind == File {
		err = t.Writers([]string{v.file})[0]
	}
	if err == nil {
		err = s.expectUnchanged(local, v.file, v.info)
	}
	if err == nil {
		err = t.Unlink(v.file)
	}
	if errors.Is(err, ErrWriter) || isRace(err) {
		return false, nil
	}
	return err == nil, err
}

// rescueAsConflictCopy makes a version a conflict copy. That is private, because the directories that guarded it may be
// gone.
func (s *oldVersionSweep) rescueAsConflictCopy(v oldVersion) error {
	if err := s.trees[local].SetAttrs(v.file, v.info.Perm&0o700, v.info.Mtime); err != nil {
		return err
	}
	err := s.makeConflictCopy(local, v.file, v.original)
	if isAbsent(err) {
		err = s.makeConflictCopy(local, v.file, path.Base(v.original))
	}
	return err
}
