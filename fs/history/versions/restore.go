package versions

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	restoreBatchSize = 32   // files that are restored together, after one question about their writers
	reviewBatchSize  = 4096 // files in one question of Review
	asideSuffix      = ".before-restore"

	namingTimeout = time.Minute // for the ops that must follow each other even if the user has left
)

// Restorer carries out plans. It checks no rights.
type Restorer struct {
	FS    *vfs.FS
	View  func() (*meta.StateView, error) // the newest state
	Apply func(context.Context, meta.Op) (meta.Result, error)
	Now   func() meta.Time
	Space func(placement.Layout) placement.DriveSpace // with the trash as free
	By    meta.Actor                                  // for the trash

	// Undelegate returns when none of the inodes is delegated.
	Undelegate func(context.Context, ...meta.Ino) error
	// Writers returns the files that are open for writing, and for each file that may be, the name of a peer that does
	// not answer. Afterwards the state has all writes to the other files, except those of absent peers.
	Writers func(context.Context, []meta.Ino) (open map[meta.Ino]bool, unsure map[meta.Ino]string, err error)
}

// Review skips the files that are being written, and sets those aside that must not go to the trash.
func (r *Restorer) Review(ctx context.Context, p *RestorePlan) error {
	err := p.forEachBatch(reviewBatchSize, func(steps []*RestoreStep, failures []error) error {
		return r.findWriters(ctx, steps, failures)
	})
	if err != nil {
		return err
	}

	v, err := r.View()
	if err != nil {
		return err
	}
	defer v.Close()

	var replacedBytes int64
	for _, s := range p.Steps {
		replacedBytes += int64(s.Over.Blocks) * blockstore.Size
	}
	trashByDir := map[*targetDir]trashAvailability{}
	for _, s := range p.Steps {
		if s.Over.Ino == 0 {
			continue
		}
		if _, known := trashByDir[s.dir]; !known {
			trashByDir[s.dir], err = r.trashStateOf(v, s.dir.existing, replacedBytes)
			if err != nil {
				return err
			}
		}
		if !trashByDir[s.dir].canKeep(s.Over) || s.movedHere {
			s.Aside = backupName(v, s)
		}
	}
	return nil
}

// trashAvailability describes the trash of a directory.
type trashAvailability struct {
	enabled bool
	hasRoom bool // the next writes will leave it the files that the plan replaces
}

// canKeep reports whether a replaced file may go to the trash. A refused save leaves an empty one, which needs no room.
func (t trashAvailability) canKeep(file meta.Inode) bool {
	return t.enabled && (t.hasRoom || file.Size == 0)
}

func (r *Restorer) trashStateOf(v *meta.StateView, dir meta.Inode, bytes int64) (trashAvailability, error) {
	retention, _, err := v.TrashRule(dir)
	space := r.Space(dir.Layout)
	return trashAvailability{enabled: retention > 0, hasRoom: space.Writable >= bytes+space.Total/50}, err
}

// backupName returns the first free name like "letter.before-restore-2".
func backupName(v *meta.StateView, s *RestoreStep) string {
	for n, suffix := 2, asideSuffix; ; n++ {
		name := path.Base(s.Path)
		if room := meta.NameMax - len(suffix); len(name) > room {
			name = strings.ToValidUTF8(name[:room], "")
		}
		if _, err := v.Lookup(s.dir.ino, name+suffix); err != nil {
			return name + suffix
		}
		suffix = fmt.Sprint(asideSuffix, "-", n)
	}
}

// forEachBatch calls fn for groups of steps, and turns the failed steps into skips. After an error, the plan has only
// the steps that have succeeded.
func (p *RestorePlan) forEachBatch(size int, fn func(steps []*RestoreStep, failures []error) error) error {
	all := p.Steps
	p.Steps = nil
	for steps := range slices.Chunk(all, size) {
		failures := make([]error, len(steps))
		if err := fn(steps, failures); err != nil {
			return err
		}
		for i, s := range steps {
			if failures[i] == nil {
				p.Steps = append(p.Steps, s)
			} else {
				p.Skips = append(p.Skips, skipFor(s.Path, failures[i]))
			}
		}
		if i := slices.IndexFunc(failures, endsRestore); i >= 0 {
			return failures[i]
		}
	}
	return nil
}

func (r *Restorer) findWriters(ctx context.Context, steps []*RestoreStep, failures []error) error {
	var files []meta.Ino
	for _, s := range steps {
		if s.Over.Ino != 0 {
			files = append(files, s.Over.Ino)
		}
	}
	openFiles, silentPeerByFile, err := r.Writers(ctx, files)
	for i, s := range steps {
		switch {
		case openFiles[s.Over.Ino]:
			failures[i] = Open
		case silentPeerByFile[s.Over.Ino] != "":
			failures[i] = fmt.Errorf("%w: %s", MaybeOpen, silentPeerByFile[s.Over.Ino])
		}
	}
	return err
}

// Run carries out a reviewed plan. Each file and each unit is restored wholly or not at all. Afterwards the plan has
// only the steps that are done, also after an error.
func (r *Restorer) Run(ctx context.Context, p *RestorePlan) error {
	p.hideUnits()
	defer r.finishUnits(ctx, p)
	restoredByIno := map[meta.Ino]*RestoreStep{}
	return p.forEachBatch(restoreBatchSize, func(steps []*RestoreStep, failures []error) error {
		if err := r.findWriters(ctx, steps, failures); err != nil {
			return err
		}

		var wg sync.WaitGroup
		for i, s := range steps {
			if failures[i] == nil {
				failures[i] = r.ensureDir(ctx, s.dir)
			}
			switch {
			case failures[i] != nil:
			case s.Over.Ino == 0 && s.From.hasOtherNames():
				failures[i] = r.restoreLinked(ctx, s, restoredByIno)
			default:
				wg.Go(func() { failures[i] = r.restore(ctx, s) })
			}
		}

		wg.Wait()
		r.retrySingly(ctx, steps, failures)
		return nil
	})
}

// retrySingly repeats the steps that a quota has refused, because the others may have made room since.
func (r *Restorer) retrySingly(ctx context.Context, steps []*RestoreStep, failures []error) {
	for i, s := range steps {
		if errors.Is(failures[i], fault.Quota) && s.dir.ino != 0 && len(steps) > 1 {
			failures[i] = r.restore(ctx, s)
		}
	}
}

// apply proposes an op about some inodes. A mount changes its delegated inodes without asking the log.
func (r *Restorer) apply(ctx context.Context, op meta.Op, inos ...meta.Ino) (meta.Result, error) {
	for tries := 3; ; tries-- {
		if err := r.Undelegate(ctx, inos...); err != nil {
			return meta.Result{}, err
		}
		res, err := r.Apply(ctx, op)
		if !errors.Is(err, fault.Delegated) || tries == 0 {
			return res, err
		}
	}
}

// ensureDir makes a directory if it is missing.
func (r *Restorer) ensureDir(ctx context.Context, d *targetDir) error {
	if d.ino != 0 {
		return nil
	}
	if err := r.ensureDir(ctx, d.parent); err != nil {
		return err
	}
	created, err := r.apply(ctx, meta.Create{
		Dir:  d.parent.ino,
		Name: d.name,
		Type: meta.Dir,
		Mode: 0o700,
		UID:  d.attributes.UID,
		GID:  d.attributes.GID,
		Time: r.Now(),
	}, d.parent.ino)
	if err != nil {
		return err
	}
	if err := r.setAttributes(ctx, created.Inode, d.attributes); err != nil {
		return err
	}
	d.ino = created.Inode.Ino
	return nil
}

// setAttributes replaces the attributes that a new inode has inherited.
func (r *Restorer) setAttributes(ctx context.Context, inode meta.Inode, attrs inodeAttributes) error {
	var ops []meta.Op
	if inode.Special&meta.HasAccessACL != 0 {
		ops = append(ops, meta.RemoveXattr{Ino: inode.Ino, Name: meta.AccessACL, Time: r.Now()})
	}

	set := meta.SetAttr{
		Ino:   inode.Ino,
		Mask:  meta.SetMode | meta.SetGID | meta.SetFlags,
		Mode:  attrs.Mode,
		GID:   attrs.GID,
		Flags: attrs.flags,
		Time:  r.Now(),
	}
	if inode.Layout != attrs.layout {
		set.Mask = set.Mask | meta.SetLayout
		set.Layout = attrs.layout
	}
	if inode.Mode != attrs.Mode || inode.GID != attrs.GID || inode.Flags != attrs.flags ||
		inode.Layout != attrs.layout {
		ops = append(ops, set)
	}

	if attrs.List != nil {
		list := attrs.List.Chmod(attrs.Mode)
		ops = append(ops, meta.SetXattr{Ino: inode.Ino, Name: meta.AccessACL, Value: list.Append(nil), Time: r.Now()})
	}
	for _, x := range attrs.xattrs {
		x.Ino = inode.Ino
		x.Time = r.Now()
		ops = append(ops, x)
	}

	for _, op := range ops {
		if _, err := r.Apply(ctx, op); err != nil {
			return err
		}
	}
	return nil
}

// restoreLinked gives a further name to a file that an earlier step has restored with the same rights. Otherwise it
// makes a copy. done has those steps by their versions.
func (r *Restorer) restoreLinked(ctx context.Context, s *RestoreStep, done map[meta.Ino]*RestoreStep) error {
	first := done[s.From.Ino]
	if first != nil && first.dir.existing.Ino == s.dir.existing.Ino && first.attributes.Mode == s.attributes.Mode {
		return r.linkDraft(ctx, s, first.createdIno)
	}
	err := r.restore(ctx, s)
	if err == nil {
		done[s.From.Ino] = s
	}
	return err
}

// restore carries out a step whose directory exists.
func (r *Restorer) restore(ctx context.Context, s *RestoreStep) error {
	switch s.From.Type {
	case meta.Dir:
		s.createdIno = s.dir.ino
		return nil
	case meta.Symlink:
		e := s.entry()
		a := s.attributes
		link, err := r.apply(ctx, meta.Create{
			Dir:    e.Dir,
			Name:   e.Name,
			Type:   meta.Symlink,
			Target: s.From.Target,
			Mode:   s.From.Mode,
			UID:    a.UID,
			GID:    a.GID,
			Time:   r.Now(),
		}, e.Dir)
		if err == nil {
			s.createdIno = link.Inode.Ino
		}
		return err
	}
	return r.restoreFile(ctx, s)
}

// restoreFile fills a file without a name, and then puts it in place.
func (r *Restorer) restoreFile(ctx context.Context, s *RestoreStep) error {
	if err := r.Undelegate(ctx, s.dir.ino, meta.LiveIno(s.From.Ino)); err != nil {
		return err
	}

	a := s.attributes
	file := meta.Create{Dir: s.dir.ino, Mode: a.Mode, UID: a.UID, GID: a.GID, Time: r.Now()}
	prepare := func(draft meta.Inode) error { return r.setAttributes(ctx, draft, a) }
	return r.FS.CreateDraft(ctx, s.From.Inode, file, prepare, func(draft meta.Inode) error {
		_, err := r.Apply(ctx, meta.SetAttr{Ino: draft.Ino, Mask: meta.SetMtime, Mtime: s.From.Mtime, Time: r.Now()})
		if err != nil {
			return err
		}

		// Once the draft is whole, the ops that name it must finish even if the user has left.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), namingTimeout)
		defer cancel()
		return r.linkDraft(ctx, s, draft.Ino)
	})
}

// linkDraft gives the draft its path. The path always has one of the two files.
func (r *Restorer) linkDraft(ctx context.Context, s *RestoreStep, draft meta.Ino) (err error) {
	if s.Over.Ino == 0 {
		e := s.entry()
		_, err = r.apply(ctx, meta.Link{Ino: draft, Dir: e.Dir, Name: e.Name, Time: r.Now()}, e.Dir)
	} else {
		err = r.replace(ctx, s, draft)
	}
	if err == nil {
		s.createdIno = draft
	}
	return err
}

// replace puts the draft in the place of the present file, unless that has changed since the plan.
func (r *Restorer) replace(ctx context.Context, s *RestoreStep, draft meta.Ino) error {
	dir := s.dir.ino
	name := path.Base(s.Path)
	if s.Aside == "" {
		tempName := cluster.RestorePrefix + rand.Text()
		return r.displace(ctx, s, func(now meta.Time) meta.Op {
			return meta.LinkAndReplace{
				Ino:  draft,
				Dir:  dir,
				Name: name,
				Via:  tempName,
				Over: s.Over.Ino,
				Time: now,
				By:   r.By,
			}
		})
	}

	// The draft first gets the other name, so that one rename can exchange the two files.
	if _, err := r.apply(ctx, meta.Link{Ino: draft, Dir: dir, Name: s.Aside, Time: r.Now()}, dir); err != nil {
		return err
	}

	err := r.displace(ctx, s, func(now meta.Time) meta.Op {
		op := meta.Rename{OldDir: dir, OldName: s.Aside, NewDir: dir, NewName: name, Ino: draft, Over: s.Over.Ino}
		op.Time = now
		op.By = r.By
		op.Flags = meta.RenameExchange
		return op
	})
	if err != nil { // if this fails too, only a copy is left
		_, _ = r.apply(ctx, meta.Unlink{Dir: dir, Name: s.Aside, Ino: draft, Time: r.Now(), By: r.By}, dir)
	}
	return err
}

// displace proposes the op that takes the path from the present file, so that this file is kept for the full time.
func (r *Restorer) displace(ctx context.Context, s *RestoreStep, opAt func(meta.Time) meta.Op) error {
	if err := r.Undelegate(ctx, s.dir.ino, s.Over.Ino); err != nil {
		return err
	}
	if err := r.checkUnchanged(s); err != nil {
		return err
	}

	backdatedBirth := r.Now() - meta.Time(2*time.Minute)
	if s.Aside == "" && s.Over.Btime > backdatedBirth { // the trash keeps young files briefly
		if err := r.setBirth(ctx, s, backdatedBirth); err != nil {
			return err
		}
		defer r.setBirth(ctx, s, s.Over.Btime)
	}
	_, err := r.apply(ctx, opAt(r.Now()), s.dir.ino, s.Over.Ino)
	return err
}

// setBirth sets the birth of the present file. It notes the new ctime, so that a retry finds the file unchanged.
func (r *Restorer) setBirth(ctx context.Context, s *RestoreStep, at meta.Time) error {
	op := meta.SetAttr{Ino: s.Over.Ino, Mask: meta.SetBtime, Btime: at, Time: r.Now()}
	if _, err := r.apply(ctx, op, op.Ino); err != nil {
		return err
	}
	s.Over.Ctime = op.Time
	return nil
}

func (r *Restorer) checkUnchanged(s *RestoreStep) error {
	v, err := r.View()
	if err != nil {
		return err
	}
	defer v.Close()
	current, err := v.Stat(s.Over.Ino)
	if err != nil {
		return err
	}
	dir, err := v.Stat(s.dir.ino)
	if err != nil {
		return err
	}
	retention, _, err := v.TrashRule(dir)
	if current.DataGen != s.Over.DataGen || current.Ctime != s.Over.Ctime || (retention == 0 && s.Aside == "") {
		return Changed
	}
	return err
}
