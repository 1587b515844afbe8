package delegate_test

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// hasText reports whether the file at name, or any below it, has the given text.
func hasText(t *testing.T, tree fstest.Tree, name, want string) bool {
	names, err := tree.List(name)
	if err != nil {
		return readText(t, tree, name) == want
	}
	return slices.ContainsFunc(names, func(n string) bool { return hasText(t, tree, path.Join(name, n), want) })
}

func (s lateMount) queueCommits(t *testing.T) {
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	s.files.FlushAll(ended) // does not wait for the log
}

// Editors move a finished file into place with a rename. git and mail servers use a link and an unlink.
func TestMovedFileSurvivesConflictAtSourceOrTarget(t *testing.T) {
	late := strings.Repeat("late", 4000)
	for _, move := range []string{"rename", "link"} {
		for _, action := range []string{"take new/f", "take tmp/f", "remove new", "remove tmp"} {
			for _, unsent := range []string{"bytes", "commit", "move"} {
				if unsent == "move" && strings.Contains(action, "tmp") {
					continue // the other mount would see the file
				}
				forEachLateMount(t, fmt.Sprint(move, ", ", action, ", ", unsent), func(t *testing.T, s lateMount) {
					must(t, s.Mkdir("tmp"))
					must(t, s.Mkdir("new"))
					if unsent == "move" {
						writeFile(t, s, "tmp/f", late)
						s.files.FlushAll(t.Context())
					}
					must(t, s.manager.WaitLogged(t.Context()))

					s.log.freeze()
					if unsent != "move" {
						writeFile(t, s, "tmp/f", late)
					}
					if unsent == "commit" {
						s.queueCommits(t)
					}

					if move == "rename" {
						must(t, s.Rename("tmp/f", "new/f"))
					} else {
						must(t, s.Link("tmp/f", "new/f"))
						must(t, s.Remove("tmp/f"))
					}

					other := s.deliverLate(t, func(other fstest.Tree, _ meta.Store) {
						if verb, name, _ := strings.Cut(action, " "); verb == "take" {
							writeFile(t, other, name, "newer")
						} else {
							must(t, other.Rmdir(name))
						}
					})
					if !hasText(t, other.(subtree).Tree, "", late) {
						t.Error("the late bytes have no name")
					}
				})
			}
		}
	}
}

// The log takes the creation of a conflict copy. Then it has no room for the commit, or its answer is lost.
func TestRescueOutlastsAFailedCommit(t *testing.T) {
	for _, applied := range []bool{false, true} {
		forEachLateMount(t, fmt.Sprint("applied ", applied), func(t *testing.T, s lateMount) {
			late := strings.Repeat("late", 4000)
			s.log.freeze()
			writeFile(t, s, "f", late)
			s.queueCommits(t)

			s.log.failCommit = func(first meta.Commit) error {
				if !applied {
					return fault.NoSpace
				}
				s.log.beforeOp = func(op meta.Op) {
					if c, is := op.(meta.Commit); is && c.Ino == first.Ino {
						t.Error("the same extents are committed twice")
					}
				}
				_, err := s.log.Local.Apply(t.Context(), first)
				return cmp.Or[error](err, &meta.UnknownOutcome{Err: fault.CutOff})
			}

			other := s.deliverLate(t, func(other fstest.Tree, _ meta.Store) { writeFile(t, other, "f", "newer") })
			if !hasText(t, other.(subtree).Tree, "", late) {
				t.Error("the late bytes have no name")
			}
		})
	}
}
