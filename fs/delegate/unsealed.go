package delegate

import (
	"cmp"
	"maps"
	"slices"

	"dfs/fs/delegate/journal"
	"dfs/fs/meta"
	"dfs/fs/writeback"
	"dfs/net/fault"
)

// UnsealedFile has the changes of one file that are in an unsealed journal of another boot, and perhaps
// nowhere else.
type UnsealedFile struct {
	Key     int // the same each time that the journal is read
	Ino     meta.Ino
	Label   meta.LastKnownFileAttrs
	Changes []writeback.JournaledChange // in order
}

// UnsentFilesIn returns the changes in left that are not known to be committed or revoked.
func (m *Manager) UnsentFilesIn(leftover journal.Leftover, files FileReplayer) ([]UnsealedFile, error) {
	r, index := m.metadata.Newest()
	v := meta.NewView(r, index)
	defer v.Close()
	if index == 0 {
		return nil, fault.New("rescue", fault.Busy, "there is no state")
	}

	logged, upto, err := newIsLoggedFunc(r, leftover.Session)
	if err != nil || upto == 0 { // 0: the session has ended cleanly, or its rescue is complete
		return nil, err
	}

	unsentFiles := append(uncommittedFiles(leftover, logged), unfinishedCopies(leftover)...)
	lastKnown := map[meta.Ino]meta.LastKnownFileAttrs{}
	for _, s := range unsentFiles {
		if st, err := v.Stat(s.Ino); err == nil {
			file := m.placeholderLastKnown(s.Ino)
			file.UID = st.UID
			file.GID = st.GID
			file.Size = st.Size
			if names, _, _ := v.Names(s.Ino); len(names) > 0 {
				file.Name = names[0].Name
			}
			lastKnown[s.Ino] = file
		}
	}

	inState := maps.Clone(lastKnown)
	m.replayLastKnown(lastKnown, leftover, files, logged)
	for i, s := range unsentFiles {
		unsentFiles[i].Label = cmp.Or(s.Label, lastKnown[s.Ino])
		if st, err := v.Stat(s.Ino); err == nil && st.Nlink > 0 { // its removal is lost, or it has a further name
			unsentFiles[i].Label = cmp.Or(unsentFiles[i].Label, inState[s.Ino])
		}
	}
	// This mount removed them.
	return slices.DeleteFunc(unsentFiles, func(s UnsealedFile) bool { return s.Label.Name == "" }), nil
}

// uncommittedFiles collects the changes of each file. A record is revoked as soon as its commit is queued. So a commit
// that is not logged keeps the record, whose bytes its peers may have lost.
func uncommittedFiles(
	leftover journal.Leftover, logged func(op uint64) bool,
) (unsentFiles []UnsealedFile) {
	type file struct {
		UnsealedFile
		liveRecord []writeback.JournaledChange // the record that is not revoked, if any
		number     uint64
	}

	files := map[meta.Ino]*file{}
	for at, rec := range leftover.Records {
		fileOf := func(ino meta.Ino) *file {
			if files[ino] == nil {
				files[ino] = &file{UnsealedFile: UnsealedFile{Key: at, Ino: ino}}
			}
			return files[ino]
		}

		switch ino, number, _ := writeback.ReadNumbers(rec.Body); rec.Kind {
		case writeback.KindChanges:
			f := fileOf(ino)
			f.liveRecord = []writeback.JournaledChange{{Record: rec.Body}}
			f.number = number
		case writeback.KindRevoke:
			if f := fileOf(ino); f.number <= number {
				f.liveRecord = nil
			}
		case KindOp:
			n, op := readCompletedOp(rec, logged)
			switch o := op.(type) {
			case meta.Commit:
				if f := fileOf(o.Ino); !logged(n) {
					f.Changes = append(append(f.Changes, f.liveRecord...), writeback.JournaledChange{Op: o})
					f.liveRecord = nil
				} else if o.Record == f.number && !o.Partial {
					f.liveRecord = nil
				}
			case meta.SetAttr:
				if f := fileOf(o.Ino); o.Mask&meta.SetSize != 0 && len(f.Changes) > 0 {
					f.Changes = append(f.Changes, writeback.JournaledChange{Op: o})
				}
			}
		}
	}

	for _, ino := range slices.Sorted(maps.Keys(files)) {
		f := files[ino]
		f.Changes = append(f.Changes, f.liveRecord...)
		if len(f.Changes) > 0 {
			unsentFiles = append(unsentFiles, f.UnsealedFile)
		}
	}
	return unsentFiles
}

// unfinishedCopies returns the conflict copies that were not finished.
func unfinishedCopies(leftover journal.Leftover) (unsentFiles []UnsealedFile) {
	for i, rec := range pendingCopyRecords(leftover) {
		s := UnsealedFile{Key: len(leftover.Records) + i}
		if rec.Kind == kindOutdated {
			body := readOutdated(rec).Body
			s.Ino, _, _ = writeback.ReadNumbers(body)
			s.Changes = []writeback.JournaledChange{{Record: body}}
		} else if lastKnown, commits, err := decodeRefusedCommits(rec); err == nil {
			s.Ino = commits[0].Ino
			s.Label = lastKnown
			for _, c := range commits {
				s.Changes = append(s.Changes, writeback.JournaledChange{Op: c})
			}
		}
		unsentFiles = append(unsentFiles, s)
	}
	return unsentFiles
}
