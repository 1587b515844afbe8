package inspect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/fs/check"
	"dfs/fs/descent"
	"dfs/fs/drive"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/clock"
)

func (in *Inspector) checks() check.Drive {
	return check.Drive{Store: in.Store, Roster: in.Roster, Upkeep: in.Upkeep, Logs: in.Logs, CatchUp: in.catchUp}
}

var _ admin.FsckStreamer = (*Inspector)(nil)

// Fsck implements admin.Node.
func (in *Inspector) Fsck(ctx context.Context, path string, quick bool) (doc admin.Fsck, err error) {
	err = in.FsckParts(ctx, path, quick, func(p admin.FsckPart) error {
		doc.Add(p, admin.DamagedMax)
		return nil
	})
	return doc, err
}

// FsckParts implements admin.FsckStreamer.
func (in *Inspector) FsckParts(ctx context.Context, path string, quick bool, send func(admin.FsckPart) error) error {
	var top meta.Inode
	err := in.At(ctx, path, func(_ *meta.Image, i meta.Inode) error {
		top = i
		return nil
	})
	if err != nil {
		return err
	}
	return in.checks().Fsck(ctx, path, top, quick, func(r check.Report) error {
		doc := admin.Fsck{Path: path, Files: r.Files, Extents: r.Extents, Bytes: r.Bytes, Bad: r.Bad,
			DamagedFiles: r.DamagedFiles}
		for _, f := range r.Damaged {
			file := admin.DamagedFile{Path: f.Path, Ino: uint64(f.Ino), InTrash: f.InTrash}
			for _, lost := range f.Ranges {
				file.Ranges = append(file.Ranges, admin.DamagedRange(lost))
			}
			doc.Damaged = append(doc.Damaged, file)
		}
		return send(admin.FsckPart{Fsck: doc, Continues: r.Continues, Checked: r.Checked, Total: r.Total})
	})
}

// judgeExtents says which extents of w are safe. m has the same extents.
func (in *Inspector) judgeExtents(
	ctx context.Context, v *meta.Image, w *admin.Where, layout placement.Layout, m extent.Map,
) {
	ctx, cancel := context.WithTimeout(ctx, in.Net.Stretch(whereLogs))
	defer cancel()
	state := func(n, k int) *string { return &w.Extents[n].Replicas[k].State }
	for n, why := range in.checks().Unsafe(ctx, v, layout, m, state) {
		if w.Extents[n].Safe = why == ""; why != "" && w.Unsafe == "" {
			w.Unsafe = fmt.Sprintf("the extent at %d %s", m[n].Off, why)
		}
	}
}

// Durable implements admin.Node.
func (in *Inspector) Durable(ctx context.Context, path string) (ok bool, err error) {
	in.catchUp(ctx)
	failed, err := in.Flushes.LogJournals(ctx)
	if err != nil {
		return false, err
	}
	var logged []uint64
	if path == "/" { // a smaller tree must not wait for other open files
		logged = in.Flushes.LogDelegated(ctx)
	}
	mounts := check.Mounts{Unflushed: func(meta.Ino) bool { return false }, RecallBelow: in.recallBelow,
		Current: func(i meta.Inode) bool { return in.ours(i) || slices.Contains(logged, i.DelegatedTo) }}
	if in.FS != nil {
		if !in.Flushes.Mounted.Started.Load() || in.Unrescued() != "" { // the journal's files may belong anywhere
			return false, nil
		}
		before := in.FS.AllUnflushed() // before the view is taken, which lacks the bytes of a later flush
		mounts.Unflushed = func(ino meta.Ino) bool { return before[ino] || in.FS.Unflushed(ino) }
	}
	err = in.At(ctx, path, func(v *meta.Image, i meta.Inode) error {
		ok, err = in.checks().Durable(ctx, v, i, mounts)
		return err
	})
	if errors.As(err, &votersAway{}) { // the caller waits for their return
		return false, nil
	}
	if ok && err == nil { // only now, because a peer that has returned meanwhile counts for the copies
		err = in.Flushes.OnlyAbsent(failed)
	}
	return ok && err == nil, err
}

// recallBelow asks other mounts to end their delegations of top and below it. With one recall for each question, a wait
// would walk the tree once for each delegation. It reads the newest state, since a recall brings new files to light and
// ends the delegations of neighbours.
func (in *Inspector) recallBelow(ctx context.Context, top meta.Inode) error {
	var requests sync.WaitGroup
	defer requests.Wait()
	var silent sync.Map // sessions that are not asked again; the delegations of a dead mount end with its lease
	turns := make(chan struct{}, drive.RecallsAtOnce)
	walk := descent.Walk{List: func(dir meta.Ino, after meta.Cursor, most int) ([]meta.Dentry, error) {
		requests.Wait()
		v, err := in.Store.NewestImage()
		if err != nil {
			return nil, err
		}
		defer v.Close()
		entries, _ := v.List(dir, after, most) // it may be gone; the next question reports other errors
		return entries, nil
	}}
	_, err := walk.Run(meta.Dentry{Inode: top}, func(e meta.Dentry) (bool, error) {
		i := e.Inode
		if _, skip := silent.Load(i.DelegatedTo); i.DelegatedTo != 0 && !in.ours(i) && !skip {
			turns <- struct{}{}
			requests.Go(func() {
				if in.Recall(ctx, i.DelegatedTo, i.Ino) != nil {
					silent.Store(i.DelegatedTo, true)
				}
				clock.Sleep(ctx, askAgain)
				<-turns
			})
		}
		return ctx.Err() == nil, nil
	})
	return err
}
