package locking

import (
	"maps"
	"slices"

	"dfs/fs/meta"
	"dfs/net/procstat"
)

// A program may lock one file to protect others. So the files that are locked or open for writing form groups, whose
// locks are reclaimed or lost together. Two files are in one group if they share a directory, or if a holder of a lock
// and its descendants use both. Groups with a common file are one.

// fileUse is one reason why a file is in a reclaimAttempt: an owner of locks, or a handle that can write.
type fileUse struct {
	ino        meta.Ino
	dirs       []meta.Ino // the directories in which the file was locked
	threads    []uint32   // the threads that have opened, locked or written it
	holdsLocks bool
	// usersGone says that the use has no process any more, as opposed to a hidden one. Its handles have ended, or it
	// has no lock and its processes have ended.
	usersGone bool
}

// groupMember is a file, a directory or a process. Directories and processes only connect files.
type groupMember struct {
	ino     meta.Ino
	process uint32
}

// disjointSets is a union-find structure. It maps each member to another of its set, except for the set's
// representative.
type disjointSets map[groupMember]groupMember

// find returns the representative of m's set.
func (s disjointSets) find(m groupMember) groupMember {
	next, found := s[m]
	if !found {
		return m
	}
	s[m] = s.find(next)
	return s[m]
}

// join merges the sets of a and b.
func (s disjointSets) join(a, b groupMember) {
	if a, b := s.find(a), s.find(b); a != b {
		s[a] = b
	}
}

// groupFiles divides the files of an attempt into groups that have locks. The result unprotected has the remaining
// files, which no lock can protect. If the mount cannot tell who uses a file, or where it is, all files are one group.
func (m *Manager) groupFiles(attempt *reclaimAttempt) (groups [][]meta.FileLocks, unprotected []meta.FileLocks) {
	uses := m.listFileUses(attempt)
	sets := disjointSets{}
	if !sets.joinByProcess(uses) || !m.joinByDirectory(sets, uses) {
		return [][]meta.FileLocks{attempt.Files}, nil
	}

	filesBySet := map[groupMember][]meta.FileLocks{}
	locked := map[groupMember]bool{}
	for _, u := range uses {
		if u.holdsLocks {
			locked[sets.find(groupMember{ino: u.ino})] = true
		}
	}

	for _, file := range attempt.Files {
		if set := sets.find(groupMember{ino: file.Ino}); locked[set] {
			filesBySet[set] = append(filesBySet[set], file)
		} else {
			unprotected = append(unprotected, file)
		}
	}
	return slices.Collect(maps.Values(filesBySet)), unprotected
}

// listFileUses returns a fileUse for each writing handle and each owner of locks in an attempt.
func (m *Manager) listFileUses(attempt *reclaimAttempt) (uses []fileUse) {
	for id, h := range attempt.writers {
		_, err := m.mount.OpenFile(id)
		opener := h.Opener
		writer := h.writerPID.Load()
		exited := opener != 0 && procstat.HasEnded(opener) && (writer == 0 || procstat.HasEnded(writer))
		uses = append(uses, fileUse{
			ino:       h.Ino,
			threads:   []uint32{opener, writer},
			usersGone: err != nil || exited,
		})
	}

	for _, owner := range attempt.owners {
		use := fileUse{
			ino:        owner.ino,
			threads:    slices.Clone(owner.lockerPIDs),
			holdsLocks: true,
			usersGone:  true,
		}
		for _, id := range owner.handles {
			if h, err := m.mount.OpenFile(id); err == nil {
				candidate := m.fences.candidateOf(id)
				use.dirs = append(use.dirs, candidate.lockedDir)
				use.threads = append(use.threads, h.Opener, candidate.openerPID)
				use.usersGone = false
			}
		}
		uses = append(uses, use)
	}
	return uses
}

// joinByProcess joins each file with the holders of locks among its users and their ancestors. It returns false if
// all users of an open file may be hidden.
func (s disjointSets) joinByProcess(uses []fileUse) bool {
	lineages := map[uint32][]uint32{}
	holders := map[uint32]bool{}
	for _, u := range uses {
		visible := false
		for _, thread := range u.threads {
			if lineages[thread] == nil {
				lineages[thread] = procstat.Lineage(thread)
			}
			if line := lineages[thread]; len(line) > 0 {
				visible = true
				holders[line[0]] = holders[line[0]] || u.holdsLocks
			}
		}
		if !visible && !u.usersGone {
			return false
		}
	}

	for _, u := range uses {
		for _, thread := range u.threads {
			for _, process := range lineages[thread] {
				if holders[process] {
					s.join(groupMember{ino: u.ino}, groupMember{process: process})
				}
			}
		}
	}
	return true
}

// joinByDirectory joins each file with its directories. It returns false if it cannot read them.
func (m *Manager) joinByDirectory(sets disjointSets, uses []fileUse) bool {
	for _, u := range uses {
		dirs, err := m.dirsOf(u.ino)
		if err != nil {
			return false
		}
		for _, dir := range append(dirs, u.dirs...) {
			if dir != 0 {
				sets.join(groupMember{ino: u.ino}, groupMember{ino: dir})
			}
		}
	}

	for _, database := range m.mappedDatabases() { // others may have moved some of its files
		for _, ino := range database[1:] {
			sets.join(groupMember{ino: ino}, groupMember{ino: database[0]})
		}
	}
	return true
}
