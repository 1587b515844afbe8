//go:build linux

package home

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// listedVersion is a version with its bytes.
type listedVersion struct {
	admin.FileVersion
	data []byte
}

// reportMismatch notes a broken promise. The scenario goes on, so that one run shows all of them.
func (u *undoFixture) reportMismatch(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(u.mismatches, text) {
		u.Logf("MISMATCH: %s", text)
		u.mismatches = append(u.mismatches, text)
	}
}

// runCommand is dfsctl, typed by a user on any machine.
func (u *undoFixture) runCommand(uid uint32, request func(context.Context, *node.Node) error) error {
	return pick(u.rng, u.members...).Ctl(func(ctx context.Context, n *node.Node) error {
		return request(admin.WithCaller(ctx, admin.CallerCredentials{UID: uid, Groups: []uint32{uid, teamID}}), n)
	})
}

func ignoreDenied(err error) error {
	return ignoreErr(ignoreErr(err, fault.NotExist), fault.Permission)
}

func (u *undoFixture) readVersion(uid uint32, f *trackedFile, id string) (data []byte, err error) {
	err = u.runCommand(uid, func(ctx context.Context, n *node.Node) error {
		r, _, err := admin.OpenVersion(ctx, n, admin.VersionAsk{Path: admin.Path(f.path), ID: id, Within: "/"})
		if err == nil {
			data, err = io.ReadAll(r)
		}
		return err
	})
	return data, err
}

func (u *undoFixture) listVersions(uid uint32, f *trackedFile) (listed []listedVersion) {
	var list admin.FileVersions
	u.Must(ignoreDenied(u.runCommand(uid, func(ctx context.Context, n *node.Node) (err error) {
		list, err = n.Versions(ctx, admin.VersionAsk{Path: admin.Path(f.path), Within: "/"})
		return err
	})))

	for _, v := range list.Versions {
		data, err := u.readVersion(uid, f, v.ID)
		if errors.Is(err, fault.NotExist) && !v.Expires.IsZero() && v.Expires.Before(time.Now()) {
			continue
		}
		u.Must(err)
		listed = append(listed, listedVersion{v, data})
	}
	return listed
}

// statAndRead returns a file as it is now. Its inode is zero if it is gone.
func (u *undoFixture) statAndRead(path string) (st meta.Inode, data []byte) {
	u.Must(ignoreErr(pick(u.rng, u.members...).Use(func(m Mount) (err error) {
		if st, err = m.Stat(path); err == nil {
			data, err = m.ReadFile(path)
		}
		return err
	}), fs.ErrNotExist))
	return st, data
}

func (u *undoFixture) checkTrackedFiles() {
	for _, f := range u.trackedFiles {
		otherUser := annID + bobID - f.owner
		ownersVersions := u.checkVersions(f.owner, f)
		u.checkVersions(otherUser, f)
		for _, v := range ownersVersions {
			if f.mayShowBytes(otherUser, v.data) {
				continue
			}
			if _, err := u.readVersion(otherUser, f, v.ID); err == nil {
				u.reportMismatch("%s: user %d reads %s by its id", f.path, otherUser, describeBytes(v.data))
			}
		}
		u.checkCurrentContent(f)
	}
}

func (f *trackedFile) mayShowBytes(uid uint32, data []byte) bool {
	return slices.ContainsFunc(f.draftsWith(data), func(d *contentDraft) bool { return f.mayShow(uid, d) })
}

func (f *trackedFile) hasContent(data []byte) bool {
	return f.currentDraft() != nil && bytes.Equal(f.currentDraft().data, data)
}

func (u *undoFixture) checkCurrentContent(f *trackedFile) {
	st, data := u.statAndRead(f.path)
	if st.Ino == 0 && f.currentDraft() == nil {
		return
	}
	if st.Ino == 0 || !f.hasContent(data) || st.UID != f.owner || st.Mode != f.currentDraft().mode {
		u.Failf("%s is inode %d of %d, mode %o, %s; want %v", f.path, st.Ino, st.UID, st.Mode, describeBytes(data),
			f.currentDraft())
	}
}

func (u *undoFixture) checkVersions(uid uint32, f *trackedFile) []listedVersion {
	listed := u.listVersions(uid, f)
	versionsWith := func(data []byte) []listedVersion {
		return slices.DeleteFunc(slices.Clone(listed), func(v listedVersion) bool { return !bytes.Equal(v.data, data) })
	}

	for _, v := range listed {
		saves := slices.DeleteFunc(f.draftsWith(v.data), func(d *contentDraft) bool { return d.restored })
		matchesDate := func(d *contentDraft) bool { return d.datedBy(v.Saved) }
		switch {
		case !f.mayShowBytes(uid, v.data):
			u.reportMismatch("%s: user %d must not get %s: %+v", f.path, uid, describeBytes(v.data), v.FileVersion)
		case len(versionsWith(v.data)) > len(saves):
			u.reportMismatch("%s: %s is listed too often: %+v", f.path, describeBytes(v.data), v.FileVersion)
		case !slices.ContainsFunc(f.draftsWith(v.data), matchesDate):
			u.reportMismatch("%s: %s has a wrong date: %+v", f.path, describeBytes(v.data), v.FileVersion)
		}
	}

	for _, d := range f.drafts {
		if !f.mustShow(uid, d) || f.hasContent(d.data) {
			continue
		}
		found := versionsWith(d.data)
		if len(found) == 0 {
			u.reportMismatch("%s: user %d misses %v", f.path, uid, d)
			continue
		}
		lastsLongEnough := func(v listedVersion) bool { return !v.Expires.Before(d.keptUntil) }
		if f.trashMustShow(uid, d) && !slices.ContainsFunc(found, lastsLongEnough) {
			u.reportMismatch("%s: %v must stay until %v: %+v", f.path, d, d.keptUntil, found[0].FileVersion)
		}
	}
	return listed
}

// restore runs the command, and enters the files that it names into the model. All others must be as before.
func (u *undoFixture) restore(uid uint32, request admin.VersionAsk) (result admin.VersionsRestored) {
	request.Within = "/"
	start := time.Now()
	err := u.runCommand(uid, func(ctx context.Context, n *node.Node) (err error) {
		result, err = n.RestoreVersions(ctx, request)
		return err
	})

	during := timeSpan{start, time.Now()}
	u.Logf("%s: user %d restores %q or %s: %d restored, %d unchanged, %d newer, skipped %v (%v)",
		request.Path, uid, request.ID,
		request.At.UTC().Format("15:04:05.000"), result.Restored, result.Unchanged, result.Newer, result.Skips, err)
	u.Must(ignoreDenied(err))

	for _, file := range u.trackedFiles {
		for _, f := range result.Files {
			if string(f.Path) == file.path && !request.DryRun {
				u.noteRestored(uid, file, f, during)
			}
			if string(f.Path) == file.backupPath() && !request.DryRun {
				u.noteRestoredBackup(file, f, during)
			}
		}
		u.checkCurrentContent(file)
	}
	return result
}

func (u *undoFixture) noteRestored(uid uint32, file *trackedFile, f admin.RestoredFile, during timeSpan) {
	st, data := u.statAndRead(file.path)
	u.Logf("%s: has %s again", file.path, describeBytes(data))
	if !file.mayShowBytes(uid, data) {
		u.reportMismatch("%s: user %d must not get that", file.path, uid)
	}

	otherUser := annID + bobID - file.owner
	addsReader := file.allows(otherUser, st.Mode) && !(file.allowsNow(otherUser) && file.mayPublish(otherUser, data))
	if addsReader || st.Mode&0o600 != 0o600 {
		u.reportMismatch("%s has the mode %o now", file.path, st.Mode)
	}
	u.checkReaders(file, file.path, data)

	old := file.currentDraft()
	if n := len(file.drafts); n > 1 && file.drafts[n-2].endKind == swappedOut && f.Aside == "" {
		u.reportMismatch("%s: %v is no later save, and must stay beside it", file.path, old)
	}
	file.save(&contentDraft{data: data, mode: st.Mode, saved: during, restored: true}, restoredOver)
	if f.Aside != "" {
		if _, aside := u.statAndRead(string(f.Aside)); !bytes.Equal(aside, old.data) {
			u.reportMismatch("%s has %s, want %v", f.Aside, describeBytes(aside), old)
		}
		old.keptUntil = time.Time{}
		u.moveOutOfFolder(file, string(f.Aside))
	}
}

// moveOutOfFolder takes a file that a restore has set aside out of the file's folder. It gets a name of its
// own, because a file that replaced it there would be its successor, and could close it in snapshots.
func (u *undoFixture) moveOutOfFolder(f *trackedFile, file string) {
	to := "/aside"
	if f.shared {
		to = teamCopies + "/aside"
	}
	u.runProgram(func(m Mount) error { return m.Rename(file, u.newName(to), 0) })
}

// claimsSuccess reports whether a restore would end with exit code 0 if this were its only file.
func claimsSuccess(result admin.VersionsRestored, file *trackedFile) bool {
	concernsFile := func(f admin.SkippedFile) bool { return file.liesAt(f.Path) }
	return result.Path != "" && !slices.ContainsFunc(result.Skips, concernsFile)
}

// liesAt reports whether the file has this path, or lies below it.
func (f *trackedFile) liesAt(p admin.Path) bool { return strings.HasPrefix(f.path+"/", string(p)+"/") }

func (u *undoFixture) restoreByID() {
	f := pick(u.rng, u.trackedFiles...)
	listed := u.listVersions(f.owner, f)
	if len(listed) == 0 {
		return
	}

	v := pick(u.rng, listed...)
	request := admin.VersionAsk{Path: admin.Path(f.path), ID: v.ID}
	if result := u.restore(annID+bobID-f.owner, request); result.Restored > 0 && !result.Files[0].New {
		u.reportMismatch("%s: a user who may not write it has changed it", f.path)
	}

	u.restore(f.owner, request)
	if !f.hasContent(v.data) && (v.Expires.IsZero() || v.Expires.After(time.Now())) {
		u.reportMismatch("%s has %v, want %s", f.path, f.currentDraft(), describeBytes(v.data))
	}
}

func (u *undoFixture) randomMoment() time.Time {
	return pick(u.rng, u.moments[max(0, len(u.moments)-pick(u.rng, 10, 1000)):]...)
}

func (u *undoFixture) restoreFile() {
	f := pick(u.rng, u.trackedFiles...)
	u.restoreAt(f.owner, f.path, u.randomMoment(), f)
}

func (u *undoFixture) restoreFolder() {
	at := u.randomMoment()
	u.restore(0, admin.VersionAsk{Path: "/study", At: at, DryRun: true})
	u.pause()
	before := u.moments[len(u.moments)-1]
	u.restoreAt(0, "/study", at, u.trackedFiles...)
	if u.rng.oneIn(2) {
		u.pause()
		u.restoreAt(0, "/study", before, u.trackedFiles...)
	}
}

func (u *undoFixture) restoreAt(uid uint32, path string, at time.Time, files ...*trackedFile) {
	before := map[*trackedFile]*contentDraft{}
	for _, file := range files {
		before[file] = file.currentDraft()
	}

	result := u.restore(uid, admin.VersionAsk{Path: admin.Path(path), At: at})
	for _, file := range files {
		exact, equivalent := file.draftAt(at)
		changed := file.currentDraft() != before[file]
		acceptable := slices.ContainsFunc(equivalent, func(d *contentDraft) bool { return file.hasContent(d.data) })
		if d := file.lastSnapshotted(at); d != nil && !time.Now().Before(d.keptUntil) && file.hasContent(d.data) {
			acceptable = true // nothing may tell any more that it had ended
		}

		i := slices.IndexFunc(result.Skips, func(f admin.SkippedFile) bool { return string(f.Path) == file.path })
		skipped := i >= 0
		temporary := skipped && result.Directory && result.Skips[i].Cause == "temporary"

		switch {
		// by its own writer, so it must be asked for by name
		case temporary && exact != nil && exact.endKind == unlinked:
			u.restoreAt(uid, file.path, at, file)
		case changed && (!acceptable || (exact != nil && exact == before[file])),
			exact != nil && file.trashMustShow(uid, exact) && !file.hasContent(exact.data),
			exact != nil && exact.endKind == swappedOut && file.snapshotShows(uid, exact) &&
				!file.hasContent(exact.data):
			u.reportMismatch("%s has %v, but had %v at that time", file.path, file.currentDraft(), exact)
		case result.Directory && file.currentDraft() != nil && file.pathCreated.Before(at) && !acceptable && !skipped:
			u.reportMismatch("%s had %v at that time, and is skipped in silence", file.path, exact)
		case claimsSuccess(result, file) && exact != nil && !file.hasContent(exact.data):
			u.reportMismatch("%s has %v with exit code 0, but had %v at that time",
				file.path, file.currentDraft(), exact)
		case claimsSuccess(result, file) && exact == nil && changed:
			u.reportMismatch("%s has %v with exit code 0, but did not exist at that time",
				file.path, file.currentDraft())
		}
	}
}

// restoreInUse tries to restore a file that is open for writing, and one with a further name.
func (u *undoFixture) restoreInUse() {
	f := u.pickExistingFile()
	listed := slices.DeleteFunc(u.listVersions(f.owner, f), func(v listedVersion) bool { return f.hasContent(v.data) })
	if len(listed) == 0 {
		return
	}

	expectSkipped := func(state string) {
		if result := u.restore(f.owner,
			admin.VersionAsk{Path: admin.Path(f.path), ID: listed[0].ID}); result.Restored > 0 {
			u.reportMismatch("%s is restored although it is %s", f.path, state)
		}
	}

	u.runProgram(func(m Mount) error {
		return m.Edit(f.path, func(File) error {
			expectSkipped("open")
			return nil
		})
	})
	u.whileLinked(f, func() { expectSkipped("linked") })
}
