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

// A displaced local file is kept as old/DAY/DIRECTORY/NONCE-STAMP.NAME. The stamp reveals a later write.

const keepOldFor = 7 * 24 * time.Hour

var oldName = regexp.MustCompile(`(?s)^[0-9a-f]{8}-([0-9a-f]{8})\.(.+)$`)

func stampOf(i Info) string {
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE(fmt.Append(nil, i.Size, i.Mtime)))
}

func (r *round) keepOld(l *leftover, of string) error {
	dir := path.Join(oldDir, r.o.Now().UTC().Format(time.DateOnly), path.Dir(of))
	if err := r.makeOldDir(dir); err != nil {
		return err
	}
	name := shortened(fmt.Sprintf("%s/%08x-%s.", dir, r.nonce.Add(1), stampOf(l.known)), path.Base(of))
	return r.trees[local].Rename(l.path, name, NoReplace)
}

func (r *round) makeOldDir(dir string) error {
	err := ensure(r.trees[local], dir, Info{Kind: Dir, Perm: 0o700})
	if !absent(err) || dir == oldDir {
		return err
	}
	return cmp.Or(r.makeOldDir(path.Dir(dir)), ensure(r.trees[local], dir, Info{Kind: Dir, Perm: 0o700}))
}

// sweepOld deletes the old versions that have expired, and makes those that were written to conflict copies.
func (r *round) sweepOld() error {
	days, err := r.trees[local].List(oldDir)
	for _, name := range sortedKeys(days) {
		if day, bad := time.Parse(time.DateOnly, name); bad == nil {
			expired := r.o.Now().Sub(day.AddDate(0, 0, 1)) >= keepOldFor
			err = cmp.Or(err, r.sweepOldDir(join(oldDir, name), ".", expired))
		}
	}
	return unlessAbsent(err)
}

// sweepOldDir sweeps the old versions of the directory "of".
func (r *round) sweepOldDir(dir, of string, expired bool) error {
	entries, err := r.trees[local].List(dir)
	for _, name := range sortedKeys(entries) {
		info := entries[name]
		if m := oldName.FindStringSubmatch(name); info.Kind == Dir {
			err = cmp.Or(err, r.sweepOldDir(join(dir, name), join(of, name), expired))
		} else if m != nil && info.hasBytes() && (expired || stampOf(info) != m[1]) {
			err = cmp.Or(err, r.endOld(join(dir, name), join(of, m[2]), m[1], info))
		}
	}
	if expired {
		r.trees[local].Rmdir(dir) // it stays if it has files of the user
	}
	return err
}

func (r *round) endOld(file, of, stamp string, info Info) (err error) {
	t := r.trees[local]
	if info.Kind == File {
		err = t.Writers([]string{file})[0]
	}
	if err == nil {
		info, err = t.Stat(file)
	}
	if err == nil && stampOf(info) == stamp {
		return t.Unlink(file)
	}
	if err != nil && !errors.Is(err, ErrWriter) {
		return err
	}
	if err = r.makeConflictCopy(local, file, of); absent(err) { // its directory is gone
		err = r.makeConflictCopy(local, file, path.Base(of))
	}
	return err
}
