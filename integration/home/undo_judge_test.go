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

// shownVersion is a version with its bytes.
type shownVersion struct {
	admin.FileVersion
	data []byte
}

// reportMismatch notes a broken promise. The scenario goes on, so that one run shows all of them.
func (s *undoFixture) reportMismatch(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(s.mismatches, text) {
		s.Logf("MISMATCH: %s", text)
		s.mismatches = append(s.mismatches, text)
	}
}

// runCommand is dfsctl, typed by a user on any machine.
func (s *undoFixture) runCommand(uid uint32, request func(context.Context, *node.Node) error) error {
	return pick(s.rng, s.members...).Ctl(func(ctx context.Context, n *node.Node) error {
		return request(admin.WithCaller(ctx, admin.CallerCredentials{UID: uid, Groups: []uint32{uid, teamID}}), n)
	})
}

func ignoreDenied(err error) error {
	return ignoreErr(ignoreErr(err, fault.NotExist), fault.Permission)
}

func (s *undoFixture) readVersion(uid uint32, p *trackedFile, id string) (data []byte, err error) {
	err = s.runCommand(uid, func(ctx context.Context, n *node.Node) error {
		r, _, err := admin.OpenVersion(ctx, n, admin.VersionAsk{Path: admin.Path(p.path), ID: id, Within: "/"})
		if err == nil {
			data, err = io.ReadAll(r)
		}
		return err
	})
	return data, err
}

func (s *undoFixture) versions(uid uint32, p *trackedFile) (shown []shownVersion) {
	var list admin.FileVersions
	s.Must(ignoreDenied(s.runCommand(uid, func(ctx context.Context, n *node.Node) (err error) {
		list, err = n.Versions(ctx, admin.VersionAsk{Path: admin.Path(p.path), Within: "/"})
		return err
	})))

	for _, v := range list.Versions {
		data, err := s.readVersion(uid, p, v.ID)
		if errors.Is(err, fault.NotExist) && !v.Expires.IsZero() && v.Expires.Before(time.Now()) {
			continue
		}
		s.Must(err)
		shown = append(shown, shownVersion{v, data})
	}
	return shown
}

// statAndRead returns a file as it is now. Its inode is zero if it is gone.
func (s *undoFixture) statAndRead(path string) (st meta.Inode, data []byte) {
	s.Must(ignoreErr(pick(s.rng, s.members...).Use(func(m Mount) (err error) {
		if st, err = m.Stat(path); err == nil {
			data, err = m.ReadFile(path)
		}
		return err
	}), fs.ErrNotExist))
	return st, data
}

func (s *undoFixture) checkTrackedFiles() {
	for _, p := range s.trackedFiles {
		stranger := annID + bobID - p.owner
		all := s.checkVersions(p.owner, p)
		s.checkVersions(stranger, p)
		for _, v := range all {
			if p.mayShowBytes(stranger, v.data) {
				continue
			}
			if _, err := s.readVersion(stranger, p, v.ID); err == nil {
				s.reportMismatch("%s: user %d reads %s by its id", p.path, stranger, describeBytes(v.data))
			}
		}
		s.checkPresent(p)
	}
}

func (p *trackedFile) mayShowBytes(uid uint32, data []byte) bool {
	return slices.ContainsFunc(p.draftsWith(data), func(d *contentDraft) bool { return p.mayShow(uid, d) })
}

func (p *trackedFile) hasContent(data []byte) bool {
	return p.currentDraft() != nil && bytes.Equal(p.currentDraft().data, data)
}

func (s *undoFixture) checkPresent(p *trackedFile) {
	st, data := s.statAndRead(p.path)
	if st.Ino == 0 && p.currentDraft() == nil {
		return
	}
	if st.Ino == 0 || !p.hasContent(data) || st.UID != p.owner || st.Mode != p.currentDraft().mode {
		s.Failf("%s is inode %d of %d, mode %o, %s; want %v", p.path, st.Ino, st.UID, st.Mode, describeBytes(data),
			p.currentDraft())
	}
}

func (s *undoFixture) checkVersions(uid uint32, p *trackedFile) []shownVersion {
	shown := s.versions(uid, p)
	with := func(data []byte) []shownVersion {
		return slices.DeleteFunc(slices.Clone(shown), func(v shownVersion) bool { return !bytes.Equal(v.data, data) })
	}

	for _, v := range shown {
		saves := slices.DeleteFunc(p.draftsWith(v.data), func(d *contentDraft) bool { return d.restored })
		dates := func(d *contentDraft) bool { return d.datedBy(v.Saved) }
		switch {
		case !p.mayShowBytes(uid, v.data):
			s.reportMismatch("%s: user %d must not get %s: %+v", p.path, uid, describeBytes(v.data), v.FileVersion)
		case len(with(v.data)) > len(saves):
			s.reportMismatch("%s: %s is listed too often: %+v", p.path, describeBytes(v.data), v.FileVersion)
		case !slices.ContainsFunc(p.draftsWith(v.data), dates):
			s.reportMismatch("%s: %s has a wrong date: %+v", p.path, describeBytes(v.data), v.FileVersion)
		}
	}

	for _, d := range p.drafts {
		if !p.mustShow(uid, d) || p.hasContent(d.data) {
			continue
		}
		found := with(d.data)
		if len(found) == 0 {
			s.reportMismatch("%s: user %d misses %v", p.path, uid, d)
			continue
		}
		lasts := func(v shownVersion) bool { return !v.Expires.Before(d.promised) }
		if p.trashMustShow(uid, d) && !slices.ContainsFunc(found, lasts) {
			s.reportMismatch("%s: %v must stay until %v: %+v", p.path, d, d.promised, found[0].FileVersion)
		}
	}
	return shown
}

// restore runs the command, and enters the files that it names into the model. All others must be as before.
func (s *undoFixture) restore(uid uint32, ask admin.VersionAsk) (done admin.VersionsRestored) {
	ask.Within = "/"
	began := time.Now()
	err := s.runCommand(uid, func(ctx context.Context, n *node.Node) (err error) {
		done, err = n.RestoreVersions(ctx, ask)
		return err
	})

	during := timeSpan{began, time.Now()}
	s.Logf("%s: user %d restores %q or %s: %d restored, %d unchanged, %d newer, skipped %v (%v)", ask.Path, uid, ask.ID,
		ask.At.UTC().Format("15:04:05.000"), done.Restored, done.Unchanged, done.Newer, done.Skips, err)
	s.Must(ignoreDenied(err))

	for _, p := range s.trackedFiles {
		for _, f := range done.Files {
			if string(f.Path) == p.path && !ask.DryRun {
				s.noteRestored(uid, p, f, during)
			}
			if string(f.Path) == p.backupPath() && !ask.DryRun {
				s.noteRestoredBackup(p, f, during)
			}
		}
		s.checkPresent(p)
	}
	return done
}

func (s *undoFixture) noteRestored(uid uint32, p *trackedFile, f admin.RestoredFile, during timeSpan) {
	st, data := s.statAndRead(p.path)
	s.Logf("%s: has %s again", p.path, describeBytes(data))
	if !p.mayShowBytes(uid, data) {
		s.reportMismatch("%s: user %d must not get that", p.path, uid)
	}

	stranger := annID + bobID - p.owner
	addsReader := p.allows(stranger, st.Mode) && !(p.allowsNow(stranger) && p.mayPublish(stranger, data))
	if addsReader || st.Mode&0o600 != 0o600 {
		s.reportMismatch("%s has the mode %o now", p.path, st.Mode)
	}
	s.checkReaders(p, p.path, data)

	old := p.currentDraft()
	if n := len(p.drafts); n > 1 && p.drafts[n-2].fate == swappedOut && f.Aside == "" {
		s.reportMismatch("%s: %v is no later save, and must stay beside it", p.path, old)
	}
	p.save(&contentDraft{data: data, mode: st.Mode, saved: during, restored: true}, restoredOver)
	if f.Aside != "" {
		if _, aside := s.statAndRead(string(f.Aside)); !bytes.Equal(aside, old.data) {
			s.reportMismatch("%s has %s, want %v", f.Aside, describeBytes(aside), old)
		}
		old.promised = time.Time{}
		s.moveOutOfFolder(p, string(f.Aside))
	}
}

// moveOutOfFolder takes a file that a restore has set aside out of the file's folder.
func (s *undoFixture) moveOutOfFolder(p *trackedFile, file string) {
	to := "/aside"
	if p.shared {
		to = teamCopies + "/aside"
	}
	s.runProgram(func(m Mount) error { return m.Rename(file, to, 0) })
}

// claimsSuccess reports whether a restore would end with exit code 0 if p were its only file.
func claimsSuccess(done admin.VersionsRestored, p *trackedFile) bool {
	concernsPaper := func(f admin.SkippedFile) bool { return strings.HasPrefix(p.path+"/", string(f.Path)+"/") }
	return done.Path != "" && !slices.ContainsFunc(done.Skips, concernsPaper)
}

func (s *undoFixture) restoreByID() {
	p := pick(s.rng, s.trackedFiles...)
	shown := s.versions(p.owner, p)
	if len(shown) == 0 {
		return
	}

	v := pick(s.rng, shown...)
	ask := admin.VersionAsk{Path: admin.Path(p.path), ID: v.ID}
	if done := s.restore(annID+bobID-p.owner, ask); done.Restored > 0 && !done.Files[0].New {
		s.reportMismatch("%s: a user who may not write it has changed it", p.path)
	}

	s.restore(p.owner, ask)
	if !p.hasContent(v.data) && (v.Expires.IsZero() || v.Expires.After(time.Now())) {
		s.reportMismatch("%s has %v, want %s", p.path, p.currentDraft(), describeBytes(v.data))
	}
}

func (s *undoFixture) randomMoment() time.Time {
	return pick(s.rng, s.moments[max(0, len(s.moments)-pick(s.rng, 10, 1000)):]...)
}

func (s *undoFixture) restoreFile() {
	p := pick(s.rng, s.trackedFiles...)
	s.restoreAt(p.owner, p.path, s.randomMoment(), p)
}

func (s *undoFixture) restoreFolder() {
	at := s.randomMoment()
	s.restore(0, admin.VersionAsk{Path: "/study", At: at, DryRun: true})
	s.pause()
	before := s.moments[len(s.moments)-1]
	s.restoreAt(0, "/study", at, s.trackedFiles...)
	if s.rng.oneIn(2) {
		s.pause()
		s.restoreAt(0, "/study", before, s.trackedFiles...)
	}
}

func (s *undoFixture) restoreAt(uid uint32, path string, at time.Time, papers ...*trackedFile) {
	before := map[*trackedFile]*contentDraft{}
	for _, p := range papers {
		before[p] = p.currentDraft()
	}

	done := s.restore(uid, admin.VersionAsk{Path: admin.Path(path), At: at})
	for _, p := range papers {
		exact, alike := p.draftAt(at)
		changed := p.currentDraft() != before[p]
		fits := slices.ContainsFunc(alike, func(d *contentDraft) bool { return p.hasContent(d.data) })
		if d := p.lastSnapshotted(at); d != nil && !time.Now().Before(d.promised) && p.hasContent(d.data) {
			fits = true // nothing may tell any more that it had ended
		}

		i := slices.IndexFunc(done.Skips, func(f admin.SkippedFile) bool { return string(f.Path) == p.path })
		named := i >= 0
		temporary := named && done.Directory && done.Skips[i].Cause == "temporary"

		switch {
		case temporary && exact != nil && exact.fate == unlinked: // by its own writer, so it must be asked for by name
			s.restoreAt(uid, p.path, at, p)
		case changed && (!fits || (exact != nil && exact == before[p])),
			exact != nil && p.trashMustShow(uid, exact) && !p.hasContent(exact.data),
			exact != nil && exact.fate == swappedOut && p.snapshotShows(uid, exact) && !p.hasContent(exact.data):
			s.reportMismatch("%s has %v, but had %v at that time", p.path, p.currentDraft(), exact)
		case done.Directory && p.currentDraft() != nil && p.born.Before(at) && !fits && !named:
			s.reportMismatch("%s had %v at that time, and is skipped in silence", p.path, exact)
		case claimsSuccess(done, p) && exact != nil && !p.hasContent(exact.data):
			s.reportMismatch("%s has %v with exit code 0, but had %v at that time", p.path, p.currentDraft(), exact)
		case claimsSuccess(done, p) && exact == nil && changed:
			s.reportMismatch("%s has %v with exit code 0, but did not exist at that time", p.path, p.currentDraft())
		}
	}
}

// restoreInUse tries to restore a file that is open for writing, and one with a further name.
func (s *undoFixture) restoreInUse() {
	p := s.pickExistingFile()
	shown := slices.DeleteFunc(s.versions(p.owner, p), func(v shownVersion) bool { return p.hasContent(v.data) })
	if len(shown) == 0 {
		return
	}

	skips := func(why string) {
		if done := s.restore(p.owner, admin.VersionAsk{Path: admin.Path(p.path), ID: shown[0].ID}); done.Restored > 0 {
			s.reportMismatch("%s is restored although it is %s", p.path, why)
		}
	}

	s.runProgram(func(m Mount) error {
		return m.Edit(p.path, func(File) error {
			skips("open")
			return nil
		})
	})
	s.whileLinked(p, func() { skips("linked") })
}
