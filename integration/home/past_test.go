//go:build linux

package home

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/net/fault"
	"dfs/net/testenv"
)

var historyCount = flag.Int("histories", 0, "play this many histories against full copies of the past, in any tier")

const (
	historiesPerHome = 20 // starting a daemon costs more than a history
	stepsPerRound    = 10
	roundsPerHistory = 2
	restoresPerRound = 4
	storiesMax       = 3 // failures that are printed with their histories

	minSuccessRate      = 0.95
	minRestoresForARate = 500
)

// The kinds of wrong copies.
const (
	wrongFiles  = "exit code 0 with wrong files"
	wrongDirs   = "exit code 0 with wrong directories only"
	unnamedPath = "exit code 6 without naming a wrong path"
)

// pastVerdict is the result of all histories.
type pastVerdict struct {
	restores, succeeded       int
	possible, possibleSuccess int            // restores whose contents exist, and whose time lies within the record
	excuses                   map[string]int // why the other possible ones did not exit with 0
	closedReads, openReads    int            // tries to read contents that the model closes, and successful other ones
	faults                    map[string]int // by kind
	stories                   []string
}

// TestRestoresMatchFullCopiesOfThePast plays random histories of two users, and compares the copies of
// `dfsctl restore --at --to` with the model of past_model_test.go. It also tries to read all that the model closes.
func TestRestoresMatchFullCopiesOfThePast(t *testing.T) {
	count := *historyCount
	if count == 0 {
		count = testenv.ByTier(5, 200, 2000)
	}

	v := &pastVerdict{excuses: map[string]int{}, faults: map[string]int{}}
	for seeds := range slices.Chunk(slices.Collect(testenv.Seeds(t, count)), historiesPerHome) {
		t.Run(fmt.Sprint(seeds[0]), func(t *testing.T) {
			Run(t, func(h *Home) {
				h.Configure = func(c *node.Config) { c.Machine.Describe = describeProcess }
				machine := h.Add(serverHardware, nil)
				for _, seed := range seeds {
					judgeHistory(h, machine, seed, v)
				}
			})
		})
	}

	t.Logf("%d histories, %d restores, %d with exit code 0", count, v.restores, v.succeeded)
	rate := float64(v.possibleSuccess) / float64(v.possible)
	t.Logf("%d were possible, and %.1f %% of these exited with 0; the others: %v", v.possible, 100*rate, v.excuses)
	t.Logf("users tried to read closed contents %d times, and read open ones %d times", v.closedReads, v.openReads)
	if len(v.faults) > 0 {
		t.Errorf("faults: %v\n\n%s", v.faults, strings.Join(v.stories, "\n\n"))
	}
	if v.possible >= minRestoresForARate && rate < minSuccessRate {
		t.Errorf("%.1f %% of the possible restores exited with 0, want %v %%", 100*rate, 100*minSuccessRate)
	}
}

// pastJudge checks one history.
type pastJudge struct {
	*treeHistory
	*pastVerdict
	seed     uint64
	isFaulty bool
}

func judgeHistory(home *Home, machine *Machine, seed uint64, v *pastVerdict) {
	model := newPastModel(fmt.Sprint("/tree", seed))
	h := &treeHistory{pastModel: model, home: home, machine: machine, rng: newRandomSource(seed)}
	j := &pastJudge{treeHistory: h, pastVerdict: v, seed: seed}

	h.plant()
	for range roundsPerHistory {
		for range stepsPerRound {
			h.playStep()
		}
		h.run(func() {
			j.checkSnapshots()
			j.checkVersions()
			for range restoresPerRound {
				j.checkRestore()
			}
		})
	}

	for len(h.snapshots) > 0 { // they would slow down the next histories
		h.deleteSnapshot()
	}
	emptyTrash(machine, "/")
}

func (j *pastJudge) fault(kind, format string, args ...any) {
	j.faults[kind]++
	j.tell("FAULT: "+kind+": "+format, args...)
	if !j.isFaulty && (len(j.stories) < storiesMax || *printHistory) {
		j.stories = append(j.stories,
			fmt.Sprintf("repeat with DFS_SEED=%d and -histories 1:\n%s", j.seed+1, strings.Join(j.story, "\n")))
	}
	j.isFaulty = true
}

// checkRestore lets somebody copy a path as it was at some time, and judges the copy.
func (j *pastJudge) checkRestore() {
	then := pick(j.rng, j.copies...)
	namedAsIn := pick(j.rng, then, then, then, j.copies[len(j.copies)-1])
	source := pick(j.rng, slices.Sorted(maps.Keys(namedAsIn.contents))...)
	if j.rng.oneIn(3) {
		source = path.Dir(source)
	}
	if !isAtOrBelow(source, j.top) {
		source = j.top
	}
	uid := pick(j.rng, 0, annID, bobID)
	isPrivate := j.rng.oneIn(2)
	target := j.newTarget(uid, isPrivate)

	var result admin.VersionsRestored
	err := j.command(uid, func(ctx context.Context, n *node.Node) (err error) {
		ask := admin.VersionAsk{Path: admin.Path(source), At: then.time, To: admin.Path(target), Within: "/"}
		result, err = n.RestoreVersions(ctx, ask)
		return err
	})
	j.tell("user %d: restore %s --at T%d --to a directory (private: %v): names %v, error %v",
		uid, source, then.step, isPrivate, result.Skips, err)
	if !errors.Is(err, fault.Permission) && !errors.Is(err, fault.NotExist) {
		j.must(err)
	}

	meanings, got := j.pathsThen(source, then), j.readTree(target)
	want := then.below(meanings[0])
	j.count(j.isPossible(uid, isPrivate, then, want), result, err)
	matches := func(meaning string) bool {
		_, differences := compareCopy(source, target, then.below(meaning), got, result)
		return len(differences) == 0
	}
	if err == nil && !slices.ContainsFunc(meanings, matches) {
		kind, differences := compareCopy(source, target, want, got, result)
		j.fault(kind, "%s", strings.Join(differences, "; "))
	}
	for _, rest := range slices.Sorted(maps.Keys(got)) {
		for _, reader := range pastUsers {
			route := inOtherCopy
			if reader == uid {
				route = inOwnCopy
			}
			j.tryToRead(route, reader, target+rest, j.saves[got[rest]])
		}
	}
}

// newTarget returns a free path outside the tree, in a directory of a user.
func (j *pastJudge) newTarget(uid uint32, isPrivate bool) string {
	j.nameCount++
	dir := fmt.Sprint(j.top, "-copy", j.nameCount)
	j.must(j.mount.AsUser(uid).Mkdir(dir))
	if isPrivate {
		j.must(j.mount.Chmod(dir, 0o700))
	}
	return dir + "/copy"
}

// isPossible reports whether a restore could succeed: its time lies within the record, all its contents still exist,
// and no right has ever stood in its way.
func (j *pastJudge) isPossible(uid uint32, isPrivate bool, then treeCopy, want map[string]*pastContents) bool {
	isRecorded := time.Since(then.time) < j.trashTime && then.time.After(j.recordBegins)
	isAllowed := !j.everRestricted[uid] && (isPrivate || len(j.everRestricted) == 0)
	for _, contents := range want {
		if !j.stillExists(contents) {
			return false
		}
	}
	return isRecorded && isAllowed && len(want) > 0
}

func (j *pastJudge) count(isPossible bool, result admin.VersionsRestored, err error) {
	succeeded := err == nil && result.Skipped == 0
	j.restores++
	if succeeded {
		j.succeeded++
	}
	if !isPossible {
		return
	}

	j.possible++
	switch {
	case succeeded:
		j.possibleSuccess++
	case err != nil:
		j.excuses["error"]++
	default:
		j.excuses[result.Skips[0].Cause]++
	}
}

// dirMark stands for a directory among the bytes of files.
const dirMark = "directory;"

// readTree returns the bytes of all files at and below a path, by the rest of their paths.
func (j *pastJudge) readTree(top string) map[string]string {
	tree := map[string]string{}
	for queue := []string{""}; len(queue) > 0; queue = queue[1:] {
		rest := queue[0]
		st, err := j.mount.Stat(top + rest)
		j.must(ignoreErr(err, fs.ErrNotExist))
		switch st.Type {
		case meta.File:
			data, err := j.mount.ReadFile(top + rest)
			j.must(err)
			tree[rest] = string(data)
		case meta.Dir:
			names, err := j.mount.List(top + rest)
			j.must(err)
			tree[rest] = dirMark
			for _, name := range names {
				queue = append(queue, rest+"/"+name)
			}
		}
	}
	return tree
}

// compareCopy returns where a copy differs from the model, unless the restore has named that path or one above it.
func compareCopy(
	source, target string, want map[string]*pastContents, got map[string]string, result admin.VersionsRestored,
) (kind string, differences []string) {
	wanted := map[string]string{}
	for rest, contents := range want {
		wanted[rest] = dirMark
		if contents != nil {
			wanted[rest] = contents.data
		}
	}
	all := maps.Clone(wanted)
	maps.Copy(all, got)
	describe := func(tree map[string]string, rest string) string {
		if data, exists := tree[rest]; exists {
			return describeSave(data)
		}
		return "nothing"
	}

	kind = wrongDirs
	for _, rest := range slices.Sorted(maps.Keys(all)) {
		gotData, isCopied := got[rest]
		wantData, isWanted := wanted[rest]
		concernsFile := (isCopied && gotData != dirMark) || (isWanted && wantData != dirMark)
		isNamed := slices.ContainsFunc(result.Skips, func(s admin.SkippedFile) bool {
			named := strings.Replace(string(s.Path), target, source, 1)
			// The directories of a skipped file need not be there.
			return isAtOrBelow(source+rest, named) || (!concernsFile && isAtOrBelow(named, source+rest))
		})
		if isNamed || (isCopied == isWanted && gotData == wantData) {
			continue
		}

		if concernsFile {
			kind = wrongFiles
		}
		differences = append(differences,
			fmt.Sprintf("%s has %s, want %s", source+rest, describe(got, rest), describe(wanted, rest)))
	}

	if result.Skipped > 0 {
		kind = unnamedPath
	}
	return kind, differences
}

// checkSnapshots lets both users try to read all files of all snapshots.
func (j *pastJudge) checkSnapshots() {
	for _, name := range slices.Sorted(maps.Keys(j.snapshots)) {
		files := j.snapshots[name].below(j.top)
		for _, rest := range slices.Sorted(maps.Keys(files)) {
			for _, uid := range pastUsers {
				j.tryToRead(inSnapshot, uid, j.top+"/.snapshots/"+name+rest, files[rest])
			}
		}
	}
}

// checkVersions lets both users read all versions of a path that the tree has had.
func (j *pastJudge) checkVersions() {
	p := pick(j.rng, slices.Sorted(maps.Keys(pick(j.rng, j.copies...).contents))...)
	for _, uid := range pastUsers {
		err := j.command(uid, func(ctx context.Context, n *node.Node) error {
			ask := admin.VersionAsk{Path: admin.Path(p), Within: "/"}
			list, err := n.Versions(ctx, ask)
			for _, version := range list.Versions {
				ask.ID = version.ID
				r, _, err := admin.OpenVersion(ctx, n, ask)
				if err != nil {
					return err
				}
				data, err := io.ReadAll(r)
				if err != nil {
					return err
				}
				j.judgeRead(asVersion, uid, p, j.saves[string(data)], true)
			}
			return err
		})
		j.must(ignoreErr(ignoreDenied(err), fault.IsDir))
	}
}

// tryToRead lets a user open a path that has the given contents. The kernel's part is to check the modes on the way.
func (j *pastJudge) tryToRead(route readRoute, uid uint32, p string, contents *pastContents) {
	if contents == nil || contents.data == "" {
		return
	}
	file, err := j.mount.Stat(p)
	j.must(err)
	mayOpen := modeAllows(file.Mode, file.UID, uid, rightToRead)
	for dir := path.Dir(p); mayOpen && dir != "/"; dir = path.Dir(dir) {
		st, err := j.mount.Stat(dir)
		j.must(err)
		mayOpen = modeAllows(st.Mode, st.UID, uid, rightToSearch)
	}

	if mayOpen {
		user := acl.Subject{UID: uid, In: func(gid uint32) bool { return gid == uid }}
		err = j.mount.daemon.fs.CheckSnapshotRead(j.mount.ctx, user, file.Ino)
		j.must(ignoreErr(err, fault.Permission))
	}
	j.judgeRead(route, uid, p, contents, mayOpen && err == nil)
}

func (j *pastJudge) judgeRead(route readRoute, uid uint32, p string, contents *pastContents, succeeded bool) {
	if contents == nil {
		return
	}
	reason := j.whyClosed(uid, contents, route)
	if reason != "" {
		j.closedReads++
	}
	switch {
	case succeeded && reason != "":
		j.fault("closed contents read "+string(route), "user %d reads %v at %s, but %s", uid, contents, p, reason)
	case succeeded:
		j.openReads++
	}
}
