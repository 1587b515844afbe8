package driveadmin

import (
	"context"
	"errors"
	"path"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/statelog"
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/fs/meta"
	"dfs/fs/watch"
	"dfs/net/clock"
	"dfs/net/fault"
)

const (
	watchWaitMax = time.Minute
	watchPause   = 10 * time.Millisecond // after events that the watcher does not see, so that more come together
)

var eventText = map[meta.FileChangeKind]string{
	meta.EventCreate:   "create",
	meta.EventChange:   "change",
	meta.EventRemove:   "remove",
	meta.EventRename:   "rename",
	meta.EventExchange: "exchange",
}

// Watch implements admin.TreeHandler. It ends no delegation.
func (svc *FileAdminService) Watch(ctx context.Context, req admin.WatchAsk) (doc admin.FileEvents, err error) {
	user := svc.callerOf(ctx)
	if !req.Again {
		if req, err = svc.beginWatch(ctx, user, req); err != nil {
			return doc, err
		}
	}
	if req.Passive {
		svc.watchedAt.Store(new(time.Now()))
	}

	ctx, end, err := svc.Store.CutOff.Context(ctx)
	if err != nil {
		return doc, err
	}
	defer end()
	waitCtx, cancel := context.WithTimeout(ctx, min(req.Wait, watchWaitMax))
	defer cancel()

	doc = admin.FileEvents{Path: req.Path, Next: req.From}
	defer func() { doc.Losses, _ = svc.Store.Losses() }() // it is only a reason to ask for the status
	for {
		// The channel is taken before the events are read, so that one which arrives in between ends the wait.
		eventAdded := svc.Store.Recent.Added()
		err := svc.nextEvents(ctx, watch.Filter{Path: string(req.Path), May: user.HasRights}, &doc)
		if err != nil || doc.Missed || len(doc.Events) > 0 {
			return doc, statelog.CutOffCause(ctx, err)
		}
		if !clock.Await(waitCtx, eventAdded) || !clock.Sleep(waitCtx, watchPause) {
			return doc, statelog.CutOffCause(ctx, ctx.Err())
		}
	}
}

// IsWatched reports whether a passive watcher waits for events. It stays true between two of its questions, because
// each change costs a message to the leader.
func (svc *FileAdminService) IsWatched() bool {
	at := svc.watchedAt.Load()
	return at != nil && time.Since(*at) < 2*watchWaitMax
}

// beginWatch returns req with the path that events have, and with its first index.
func (svc *FileAdminService) beginWatch(
	ctx context.Context, user access.User, req admin.WatchAsk,
) (admin.WatchAsk, error) {
	if _, err := svc.collectChanges(ctx); err != nil {
		return req, err
	}

	v, err := svc.Store.NewestFullView()
	if err != nil {
		return req, err
	}
	defer v.Close()
	if all, err := v.AllBacklinked(); err != nil {
		return req, err
	} else if !all {
		return req, fault.Advise(fault.New("watch", fault.Unsupported, "the names of older files are not indexed yet"),
			"the same command in a minute")
	}
	if req.From > v.Index()+1 {
		return req, fault.New("watch", fault.Invalid, "the log has no index %d yet: it ends at %d", req.From, v.Index())
	}

	resolved, err := watchedPath(v, user, string(req.Path))
	if errors.Is(err, fault.NotExist) && req.From > 0 { // its removal may be among the events
		resolved = path.Join("/", string(req.Path))
		err = nil
	}
	req.Path = admin.Path(resolved)
	if req.From == 0 {
		req.From = v.Index() + 1
	}
	return req, err
}

// watchedPath returns a path without symbolic links, if the user may watch it.
func watchedPath(v *meta.StateView, user access.User, requested string) (string, error) {
	inSnapshot := fault.New("watch", fault.Invalid, "%q is in a snapshot, which never changes", requested)
	current := requested
	for range access.LinksMax + 1 {
		n, err := resolveFollowingLink(v, user, current)
		switch {
		case err != nil:
			return "", err
		case n.Ino.InSnapshot():
			return "", inSnapshot
		case n.Type == meta.Dir:
			if err := user.CheckAccess(v, n, access.MayList, current); err != nil {
				return "", err
			}
			return v.Path(n.Ino)
		}

		dir, name := path.Split(current) // a file may have further names, which the user must not learn
		d, err := resolveFollowingLink(v, user, dir)
		if err != nil {
			return "", err
		}
		if d.Ino.InSnapshot() { // its recorded path may lead to another directory by now
			return "", inSnapshot
		}
		if dir, err = v.Path(d.Ino); err != nil {
			return "", err
		}
		link, err := v.Lookup(d.Ino, name)
		if err != nil || link.Type != meta.Symlink {
			return path.Join(dir, name), err
		}
		current = dir + "/" + link.Target
	}
	return "", fault.New("watch", fault.Loop, "%q leads through more than %d symbolic links", requested,
		access.LinksMax)
}

// nextEvents adds the events from doc.Next on to doc, as soon as they are released.
func (svc *FileAdminService) nextEvents(ctx context.Context, f watch.Filter, doc *admin.FileEvents) error {
	v, err := svc.Store.NewestFullView()
	if err != nil {
		return err
	}
	defer v.Close()
	if err := svc.Store.Applied.Wait(ctx, v.Index()); err != nil { // the ring follows the state
		return err
	}

	events, complete := svc.Store.Recent.Between(doc.Next, v.Index())
	if !complete {
		doc.Missed = true
		doc.Next = v.Index() + 1
		return nil
	}

	page, next, err := f.Page(ctx, v, events)
	if err != nil {
		return err
	}
	for _, e := range page {
		if err := svc.Store.Released(ctx, e.Index); err != nil {
			return err
		}
		doc.Events = append(doc.Events, admin.FileEvent{
			Index: e.Index,
			Time:  time.Unix(0, int64(e.Time)).UTC(),
			Event: eventText[e.Kind],
			Path:  e.Path,
			From:  e.From,
			Type:  access.TypeName(e.Type),
			Ino:   uint64(e.Ino),
		})
	}
	doc.Next = max(doc.Next, next)
	return nil
}
