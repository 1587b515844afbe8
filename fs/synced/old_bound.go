package synced

import (
	"cmp"
	"path"
	"slices"
	"time"
)

const (
	oldVersionsDivisor = 10 // the old versions may take a tenth of the space that would be free without them

	// trimmedName is an empty file in the directory of a day on which versions were dropped early.
	trimmedName = StateDir + "-trimmed"
)

// oldVersionsLimit returns the bytes that the old versions may take, and whether they take more.
func (r *syncRound) oldVersionsLimit() (limit int64, exceeded bool) {
	used := r.oldVersionBytes.Load()
	if used == 0 {
		return 0, false
	}
	free, err := r.trees[local].Free()
	limit = (free + used) / oldVersionsDivisor
	return limit, err == nil && used > limit
}

// enforceOldVersionsLimit lists the old versions only if they have outgrown their bound.
func (r *syncRound) enforceOldVersionsLimit() {
	if _, exceeded := r.oldVersionsLimit(); exceeded {
		r.sweepOldVersions()
	}
}

// trimToLimit drops versions if they exceed their bound. It frees a quarter more, so that not each save causes a sweep.
func (s *oldVersionSweep) trimToLimit() (err error) {
	limit, exceeded := s.oldVersionsLimit()
	if !exceeded {
		return nil
	}

	dropped := false
	for _, v := range byExpendability(s.keptVersions) {
		if s.oldVersionBytes.Load() <= limit/4*3 {
			break
		}
		deleted, dropErr := s.drop(v)
		dropped = dropped || deleted
		err = cmp.Or(err, dropErr)
		s.oldVersionBytes.Add(-v.info.Size) // one that must stay costs no other version its place
	}
	if !dropped {
		return err
	}

	s.TrimmedOn = s.today()
	dir := path.Join(oldDir, s.TrimmedOn)
	mark := FileInfo{Kind: File, Perm: 0o600, Mtime: s.opts.Now().UnixNano()}
	return cmp.Or(err, s.makeOldDir(dir), ensureExists(s.trees[local], join(dir, trimmedName), mark))
}

func (r *syncRound) today() string { return r.opts.Now().UTC().Format(time.DateOnly) }

// byExpendability puts the versions between a file's first and last one first, by age. The others follow by size, so
// that one video does not push out all documents.
func byExpendability(versions []oldVersion) []oldVersion {
	slices.SortStableFunc(versions, func(a, b oldVersion) int {
		return cmp.Or(cmp.Compare(a.day, b.day), cmp.Compare(a.info.Ctime, b.info.Ctime))
	})

	lastIndex := map[string]int{}
	seen := map[string]bool{}
	for i, v := range versions {
		lastIndex[v.original] = i
	}

	var middleVersions, firstAndLast []oldVersion
	for i, v := range versions {
		if seen[v.original] && i < lastIndex[v.original] {
			middleVersions = append(middleVersions, v)
		} else {
			firstAndLast = append(firstAndLast, v)
		}
		seen[v.original] = true
	}
	slices.SortStableFunc(firstAndLast, func(a, b oldVersion) int { return cmp.Compare(b.info.Size, a.info.Size) })
	return append(middleVersions, firstAndLast...)
}
