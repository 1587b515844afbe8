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

// mismatch notes a broken promise. The story goes on, so that one run shows all of them.
func (s *study) mismatch(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(s.mismatches, text) {
		s.Logf("MISMATCH: %s", text)
		s.mismatches = append(s.mismatches, text)
	}
}

// command is dfsctl, typed by a user on any machine.
func (s *study) command(uid uint32, request func(context.Context, *node.Node) error) error {
	return pick(s.dice, s.members...).Ctl(func(ctx context.Context, n *node.Node) error {
		return request(admin.WithCaller(ctx, admin.CallerCredentials{UID: uid, Groups: []uint32{uid, teamID}}), n)
	})
}

func unlessDenied(err error) error { return except(except(err, fault.NotExist), fault.Permission) }

func (s *study) readVersion(uid uint32, p *paper, id string) (data []byte, err error) {
	err = s.command(uid, func(ctx context.Context, n *node.Node) error {
		r, _, err := admin.OpenVersion(ctx, n, admin.VersionAsk{Path: admin.Path(p.path), ID: id, Within: "/"})
		if err == nil {
			data, err = io.ReadAll(r)
		}
		return err
	})
	return data, err
}

func (s *study) versions(uid uint32, p *paper) (shown []shownVersion) {
	var list admin.FileVersions
	s.Must(unlessDenied(s.command(uid, func(ctx context.Context, n *node.Node) (err error) {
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

// look returns a file as it is now. Its inode is zero if it is gone.
func (s *study) look(path string) (st meta.Inode, data []byte) {
	s.Must(except(pick(s.dice, s.members...).Use(func(m Mount) (err error) {
		if st, err = m.Stat(path); err == nil {
			data, err = m.ReadFile(path)
		}
		return err
	}), fs.ErrNotExist))
	return st, data
}

func (s *study) checkPapers() {
	for _, p := range s.papers {
		stranger := annID + bobID - p.owner
		all := s.checkVersions(p.owner, p)
		s.checkVersions(stranger, p)
		for _, v := range all {
			if p.mayShowBytes(stranger, v.data) {
				continue
			}
			if _, err := s.readVersion(stranger, p, v.ID); err == nil {
				s.mismatch("%s: user %d reads %s by its id", p.path, stranger, sketch(v.data))
			}
		}
		s.checkPresent(p)
	}
}

func (p *paper) mayShowBytes(uid uint32, data []byte) bool {
	return slices.ContainsFunc(p.with(data), func(d *draft) bool { return p.mayShow(uid, d) })
}

func (p *paper) has(data []byte) bool {
	return p.present() != nil && bytes.Equal(p.present().data, data)
}

func (s *study) checkPresent(p *paper) {
	st, data := s.look(p.path)
	if st.Ino == 0 && p.present() == nil {
		return
	}
	if st.Ino == 0 || !p.has(data) || st.UID != p.owner || st.Mode != p.present().mode {
		s.Failf("%s is inode %d of %d, mode %o, %s; want %v", p.path, st.Ino, st.UID, st.Mode, sketch(data),
			p.present())
	}
}

func (s *study) checkVersions(uid uint32, p *paper) []shownVersion {
	shown := s.versions(uid, p)
	with := func(data []byte) []shownVersion {
		return slices.DeleteFunc(slices.Clone(shown), func(v shownVersion) bool { return !bytes.Equal(v.data, data) })
	}

	for _, v := range shown {
		saves := slices.DeleteFunc(p.with(v.data), func(d *draft) bool { return d.restored })
		dates := func(d *draft) bool { return d.datedBy(v.Saved) }
		switch {
		case !p.mayShowBytes(uid, v.data):
			s.mismatch("%s: user %d must not get %s: %+v", p.path, uid, sketch(v.data), v.FileVersion)
		case len(with(v.data)) > len(saves):
			s.mismatch("%s: %s is listed too often: %+v", p.path, sketch(v.data), v.FileVersion)
		case !slices.ContainsFunc(p.with(v.data), dates):
			s.mismatch("%s: %s has a wrong date: %+v", p.path, sketch(v.data), v.FileVersion)
		}
	}

	for _, d := range p.drafts {
		if !p.mustShow(uid, d) || p.has(d.data) {
			continue
		}
		found := with(d.data)
		if len(found) == 0 {
			s.mismatch("%s: user %d misses %v", p.path, uid, d)
			continue
		}
		lasts := func(v shownVersion) bool { return !v.Expires.Before(d.promised) }
		if p.trashMustShow(uid, d) && !slices.ContainsFunc(found, lasts) {
			s.mismatch("%s: %v must stay until %v: %+v", p.path, d, d.promised, found[0].FileVersion)
		}
	}
	return shown
}

// restore runs the command, and enters the files that it names into the model. All others must be as before.
func (s *study) restore(uid uint32, ask admin.VersionAsk) (done admin.VersionsRestored) {
	ask.Within = "/"
	began := time.Now()
	err := s.command(uid, func(ctx context.Context, n *node.Node) (err error) {
		done, err = n.RestoreVersions(ctx, ask)
		return err
	})

	during := period{began, time.Now()}
	s.Logf("%s: user %d restores %q or %s: %d restored, %d unchanged, %d newer, skipped %v (%v)", ask.Path, uid, ask.ID,
		ask.At.UTC().Format("15:04:05.000"), done.Restored, done.Unchanged, done.Newer, done.Skips, err)
	s.Must(unlessDenied(err))

	for _, p := range s.papers {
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

func (s *study) noteRestored(uid uint32, p *paper, f admin.RestoredFile, during period) {
	st, data := s.look(p.path)
	s.Logf("%s: has %s again", p.path, sketch(data))
	if !p.mayShowBytes(uid, data) {
		s.mismatch("%s: user %d must not get that", p.path, uid)
	}

	stranger := annID + bobID - p.owner
	addsReader := p.allows(stranger, st.Mode) && !(p.allowsNow(stranger) && p.mayPublish(stranger, data))
	if addsReader || st.Mode&0o600 != 0o600 {
		s.mismatch("%s has the mode %o now", p.path, st.Mode)
	}
	s.checkReaders(p, p.path, data)

	old := p.present()
	if n := len(p.drafts); n > 1 && p.drafts[n-2].fate == swappedOut && f.Aside == "" {
		s.mismatch("%s: %v is no later save, and must stay beside it", p.path, old)
	}
	p.save(&draft{data: data, mode: st.Mode, saved: during, restored: true}, restoredOver)
	if f.Aside != "" {
		if _, aside := s.look(string(f.Aside)); !bytes.Equal(aside, old.data) {
			s.mismatch("%s has %s, want %v", f.Aside, sketch(aside), old)
		}
		old.promised = time.Time{}
		s.putAway(p, string(f.Aside))
	}
}

// putAway takes a file that a restore has set aside out of the paper's folder.
func (s *study) putAway(p *paper, file string) {
	to := "/aside"
	if p.shared {
		to = teamCopies + "/aside"
	}
	s.program(func(m Mount) error { return m.Rename(file, to, 0) })
}

// claimsSuccess reports whether a restore would end with exit code 0 if p were its only file.
func claimsSuccess(done admin.VersionsRestored, p *paper) bool {
	concernsPaper := func(f admin.SkippedFile) bool { return strings.HasPrefix(p.path+"/", string(f.Path)+"/") }
	return done.Path != "" && !slices.ContainsFunc(done.Skips, concernsPaper)
}

func (s *study) restoreByID() {
	p := pick(s.dice, s.papers...)
	shown := s.versions(p.owner, p)
	if len(shown) == 0 {
		return
	}

	v := pick(s.dice, shown...)
	ask := admin.VersionAsk{Path: admin.Path(p.path), ID: v.ID}
	if done := s.restore(annID+bobID-p.owner, ask); done.Restored > 0 && !done.Files[0].New {
		s.mismatch("%s: a user who may not write it has changed it", p.path)
	}

	s.restore(p.owner, ask)
	if !p.has(v.data) && (v.Expires.IsZero() || v.Expires.After(time.Now())) {
		s.mismatch("%s has %v, want %s", p.path, p.present(), sketch(v.data))
	}
}

func (s *study) someMoment() time.Time {
	return pick(s.dice, s.moments[max(0, len(s.moments)-pick(s.dice, 10, 1000)):]...)
}

func (s *study) restoreFile() {
	p := pick(s.dice, s.papers...)
	s.restoreAt(p.owner, p.path, s.someMoment(), p)
}

func (s *study) restoreFolder() {
	at := s.someMoment()
	s.restore(0, admin.VersionAsk{Path: "/study", At: at, DryRun: true})
	s.pause()
	before := s.moments[len(s.moments)-1]
	s.restoreAt(0, "/study", at, s.papers...)
	if s.dice.oneIn(2) {
		s.pause()
		s.restoreAt(0, "/study", before, s.papers...)
	}
}

func (s *study) restoreAt(uid uint32, path string, at time.Time, papers ...*paper) {
	before := map[*paper]*draft{}
	for _, p := range papers {
		before[p] = p.present()
	}

	done := s.restore(uid, admin.VersionAsk{Path: admin.Path(path), At: at})
	for _, p := range papers {
		exact, alike := p.at(at)
		changed := p.present() != before[p]
		fits := slices.ContainsFunc(alike, func(d *draft) bool { return p.has(d.data) })
		if d := p.lastSnapshotted(at); d != nil && !time.Now().Before(d.promised) && p.has(d.data) {
			fits = true // nothing may tell any more that it had ended
		}

		i := slices.IndexFunc(done.Skips, func(f admin.SkippedFile) bool { return string(f.Path) == p.path })
		named := i >= 0
		temporary := named && done.Directory && done.Skips[i].Cause == "temporary"
		switch {
		case temporary && exact != nil && exact.fate == unlinked: // by its own writer, so it must be asked for by name
			s.restoreAt(uid, p.path, at, p)
		case changed && (!fits || (exact != nil && exact == before[p])),
			exact != nil && p.trashMustShow(uid, exact) && !p.has(exact.data),
			exact != nil && exact.fate == swappedOut && p.snapshotShows(uid, exact) && !p.has(exact.data):
			s.mismatch("%s has %v, but had %v at that time", p.path, p.present(), exact)
		case done.Directory && p.present() != nil && p.born.Before(at) && !fits && !named:
			s.mismatch("%s had %v at that time, and is skipped in silence", p.path, exact)
		case claimsSuccess(done, p) && exact != nil && !p.has(exact.data):
			s.mismatch("%s has %v with exit code 0, but had %v at that time", p.path, p.present(), exact)
		case claimsSuccess(done, p) && exact == nil && changed:
			s.mismatch("%s has %v with exit code 0, but did not exist at that time", p.path, p.present())
		}
	}
}

// restoreInUse tries to restore a paper that is open for writing, and one with a further name.
func (s *study) restoreInUse() {
	p := s.existing()
	shown := slices.DeleteFunc(s.versions(p.owner, p), func(v shownVersion) bool { return p.has(v.data) })
	if len(shown) == 0 {
		return
	}

	skips := func(why string) {
		if done := s.restore(p.owner, admin.VersionAsk{Path: admin.Path(p.path), ID: shown[0].ID}); done.Restored > 0 {
			s.mismatch("%s is restored although it is %s", p.path, why)
		}
	}

	s.program(func(m Mount) error {
		return m.Edit(p.path, func(File) error {
			skips("open")
			return nil
		})
	})
	s.whileLinked(p, func() { skips("linked") })
}
