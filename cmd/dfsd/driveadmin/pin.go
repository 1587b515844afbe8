package driveadmin

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"time"

	"dfs/blockstore/cache"
	"dfs/cluster/admin"
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/fs/acl"
	"dfs/fs/drive"
	"dfs/fs/meta"
	"dfs/fs/pin"
	"dfs/net/fault"
)

// CachePinService answers the requests about the cache and its pins.
type CachePinService struct {
	Files   *FileAdminService
	Mounted *drive.Mount
	Cache   *cache.Cache
	Pins    *pin.Set
}

// PinRights returns the access checker for a pin's user.
func (svc *FileAdminService) PinRights(owner pin.Pin) pin.ReadAccessChecker {
	return pinRights{func() access.User {
		return access.NewUser(access.ToDriveIDs(svc.IDs, admin.CallerCredentials{UID: owner.UID, Groups: owner.Groups}),
			svc.Roster.Role())
	}}
}

// pinRights asks for the user each time, because the role of this peer may change.
type pinRights struct{ currentUser func() access.User }

func (r pinRights) Find(v *meta.StateView, path string) (meta.Inode, error) {
	return resolveFollowingLink(v, r.currentUser(), path)
}

func (r pinRights) MayRead(v *meta.StateView, n meta.Inode) (bool, error) {
	if n.Type == meta.Dir {
		return r.currentUser().CanAccess(v, n, access.MayList)
	}
	return r.currentUser().CanAccess(v, n, acl.MayRead)
}

// Pin implements admin.PinHandler.
func (p *CachePinService) Pin(ctx context.Context, req admin.PinAsk) (admin.Pins, error) {
	caller := admin.CallerOf(ctx)
	pinPath := path.Join("/", string(req.Path))
	isPrivileged := !caller.IsOrdinary()
	match := func(q pin.Pin) bool {
		return (req.Path == "" || q.Path == pinPath) &&
			(q.UID == caller.UID || (isPrivileged && req.Do != admin.PinAdd))
	}

	var err error
	switch {
	case req.Do == admin.PinList:
	case req.Do == admin.PinCheck && isPrivileged:
		p.Cache.ReverifyAll()
	case req.Do == admin.PinCheck:
		err = fault.Advise(fault.New("pin", fault.Permission, "a check reads the pins of all users"),
			"the same command with sudo")
	case req.Do == admin.PinAdd && req.Path != "":
		err = p.add(ctx, pin.Pin{Path: pinPath, UID: caller.UID, Groups: caller.Groups})
	case req.Do == admin.PinRemove && req.Path != "":
		var removed int
		if removed, err = p.Pins.Remove(ctx, match); err == nil && removed == 0 {
			err = fault.Advise(fault.New("pin", fault.NotExist, "you have no pin of %q", pinPath), "dfsctl pin list")
		}
	default:
		err = fault.New("pin", fault.Invalid, "%q: list, or add or remove a path", req.Do)
	}
	if err != nil {
		return admin.Pins{}, err
	}
	return p.describe(ctx, match)
}

func (p *CachePinService) add(ctx context.Context, newPin pin.Pin) error {
	switch {
	case p.Mounted.FS == nil:
		return fault.Advise(fault.New("pin", fault.Refused, "this peer has no mount that could read the files"),
			"restart it with --mount DIR")
	case p.Cache.Usage().Size == 0:
		return fault.Advise(fault.New("pin", fault.Refused, "this peer has no cache"),
			"give it one, such as: dfsd config set cache 20G when-cut-off read")
	}

	p.catchUp(ctx)
	v, err := p.Files.Store.NewestFullView()
	if err != nil {
		return err
	}
	_, err = pin.FindRoot(v, p.Files.PinRights(newPin), newPin.Path)
	v.Close()
	if err != nil {
		return err
	}
	return p.Pins.Add(ctx, newPin)
}

// pinCatchUpTimeout limits the wait for the other peers. Pins must be listed also if the network has just gone.
const pinCatchUpTimeout = 10 * time.Second

// catchUp waits until this peer has the changes that any mount has made so far. It returns a note if it may lack some.
func (p *CachePinService) catchUp(ctx context.Context) (note string) {
	ctx, cancel := context.WithTimeout(ctx, pinCatchUpTimeout)
	defer cancel()
	if p.Mounted.Driver.Serves() {
		if note, err := p.Files.collectChanges(ctx); err == nil {
			return note
		}
	}
	return "the cluster does not answer, so this is about the drive as this peer knew it last"
}

// describe lists pins. Before it calls one whole, it asks for the newest changes, and looks at the files of the cache.
func (p *CachePinService) describe(ctx context.Context, match func(pin.Pin) bool) (admin.Pins, error) {
	doc := admin.Pins{Pins: []admin.Pin{}, WhenCutOff: cmp.Or(p.Mounted.Config.WhenCutOff, "fail")}
	list, err := p.Pins.List(ctx, match)
	if err == nil && slices.ContainsFunc(list, func(s pin.Status) bool { return s.IsCached() }) {
		doc.Note = p.catchUp(ctx)
		if err = p.Cache.ReverifyChanged(ctx); err == nil {
			list, err = p.Pins.List(ctx, match)
		}
	} else if err == nil && len(list) > 0 && p.isCutOff() {
		doc.Note = p.catchUp(ctx)
	}

	usage := p.Cache.Usage()
	doc.Cache = admin.CacheUsage{SizeBytes: usage.Size, UsedBytes: usage.Used, PinnedBytes: usage.Held}
	for _, s := range list {
		described := admin.Pin{
			Path:       admin.Path(s.Path),
			UID:        s.UID,
			State:      string(s.State),
			Files:      s.Files,
			FilesHere:  s.FilesHere,
			Bytes:      s.Bytes,
			BytesHere:  s.BytesHere,
			Unreadable: s.Denied,
			NoRoom:     errors.Is(s.Problem, fault.NoSpace),
		}
		described.Problem, described.Next = pinProblem(s, usage.Size)
		doc.Pins = append(doc.Pins, described)
	}
	return doc, err
}

func (p *CachePinService) isCutOff() bool {
	_, cut := p.Mounted.Driver.CutOff()
	return cut
}

// pinProblem returns the problem of a pin for people, and the next step. size is that of the cache.
func pinProblem(s pin.Status, size int64) (text, next string) {
	switch err := s.Problem; {
	case err == nil:
		return "", ""
	case s.State == pin.Missing:
		return err.Error(), "dfsctl pin remove, unless it comes back"
	case size == 0:
		return "this peer has no cache", "dfsd config set cache SIZE"
	case err == cache.ErrFull:
		return "the cache is too small for the pins", "remove a pin, or enlarge it: dfsd config set cache SIZE"
	case errors.Is(err, fault.NoSpace):
		return "the disk of the cache is nearly full", "free up space on the disk of the data directory"
	case errors.Is(err, fault.CutOff), errors.Is(err, fault.Unreachable):
		return "no peer that has the missing data answers", "dfsctl status"
	case errors.Is(err, fault.Damaged):
		return "no peer has a good copy of some data", "dfsctl fsck"
	default:
		return err.Error(), ""
	}
}

// metrics returns none for a peer without a cache and without pins.
func (p *CachePinService) metrics() []admin.Metric {
	usage := p.Cache.Usage()
	pins, pending := p.Pins.Counts()
	if usage.Size == 0 && pins == 0 {
		return nil
	}

	gauge := func(name, help string, n int64) admin.Metric {
		return admin.Metric{Name: name, Help: help, Value: float64(n)}
	}
	counter := func(name, help string, n int64) admin.Metric {
		return admin.Metric{Name: name, Help: help, Value: float64(n), Counter: true}
	}

	return []admin.Metric{
		gauge("dfs_cache_size_bytes", "Limit of the cache.", usage.Size),
		gauge("dfs_cache_used_bytes", "Bytes that the files of the cache take.", usage.Used),
		gauge("dfs_cache_pinned_bytes", "Those of them that pins hold.", usage.Held),
		counter("dfs_cache_hit_bytes_total", "Bytes read from the cache.", usage.Hit),
		counter("dfs_cache_missed_bytes_total", "Bytes that the mount had to read from other peers.", usage.Missed),
		counter("dfs_cache_evicted_bytes_total", "Bytes dropped to make room.", usage.Evicted),
		counter("dfs_cache_read_errors_total", "Files of the cache that were damaged or unreadable.", usage.Damaged),
		counter("dfs_cache_write_errors_total", "Files of the cache that could not be written.", usage.Failed),
		gauge("dfs_pins", "Pins on this peer.", pins),
		gauge("dfs_pin_pending_files", "Pinned files that must still be examined, checked or fetched.", pending),
	}
}
