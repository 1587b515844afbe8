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

func (m lateMount) queueCommits(t *testing.T) {
	canceledCtx, cancel := context.WithCancel(t.Context())
	cancel()
	m.manualFS.FlushAll(canceledCtx) // does not wait for the log
}

// Editors move a finished file into place with a rename. git and mail servers use a link and an unlink.
func TestMovedFileSurvivesConflictAtSourceOrTarget(t *testing.T) {
	lateText := strings.Repeat("late", 4000)
	for _, move := range []string{"rename", "link"} {
		for _, action := range []string{"take new/f", "take tmp/f", "remove new", "remove tmp"} {
			for _, unsent := range []string{"bytes", "commit", "move"} {
				if unsent == "move" && strings.Contains(action, "tmp") {
					continue // the other mount would see the file
				}
				forEachLateMount(t, fmt.Sprint(move, ", ", action, ", ", unsent), func(t *testing.T, mount lateMount) {
					must(t, mount.Mkdir("tmp"))
					must(t, mount.Mkdir("new"))
					if unsent == "move" {
						writeFile(t, mount, "tmp/f", lateText)
						mount.manualFS.FlushAll(t.Context())
					}
					must(t, mount.manager.WaitLogged(t.Context()))

					mount.log.freeze()
					if unsent != "move" {
						writeFile(t, mount, "tmp/f", lateText)
					}
					if unsent == "commit" {
						mount.queueCommits(t)
					}

					if move == "rename" {
						must(t, mount.Rename("tmp/f", "new/f"))
					} else {
						must(t, mount.Link("tmp/f", "new/f"))
						must(t, mount.Remove("tmp/f"))
					}

					other := mount.deliverLate(t, func(other fstest.Tree, _ meta.Store) {
						if verb, name, _ := strings.Cut(action, " "); verb == "take" {
							writeFile(t, other, name, "newer")
						} else {
							must(t, other.Rmdir(name))
						}
					})
					if !hasText(t, other.(subtree).Tree, "", lateText) {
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
		forEachLateMount(t, fmt.Sprint("applied ", applied), func(t *testing.T, mount lateMount) {
			lateText := strings.Repeat("late", 4000)
			mount.log.freeze()
			writeFile(t, mount, "f", lateText)
			mount.queueCommits(t)

			mount.log.failCommit = func(first meta.Commit) error {
				if !applied {
					return fault.NoSpace
				}
				mount.log.beforeOp = func(op meta.Op) {
					if c, ok := op.(meta.Commit); ok && c.Ino == first.Ino {
						t.Error("the same extents are committed twice")
					}
				}
				_, err := mount.log.Local.Apply(t.Context(), first)
				return cmp.Or[error](err, &meta.UnknownOutcome{Err: fault.CutOff})
			}

			other := mount.deliverLate(t, func(other fstest.Tree, _ meta.Store) { writeFile(t, other, "f", "newer") })
			if !hasText(t, other.(subtree).Tree, "", lateText) {
				t.Error("the late bytes have no name")
			}
		})
	}
}
