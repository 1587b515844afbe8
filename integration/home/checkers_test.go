//go:build linux

package home

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
)

// checkers run after each event, when all machines say that the drive is healthy and durable. The functions below them
// in this file run at other moments.
var checkers = []func(*scenario){
	(*scenario).checkFilesMatchModel,
	(*scenario).checkMountsAgree,
	(*scenario).checkReplicaCounts,
	(*scenario).checkFarPeerHasAllData,
	(*scenario).checkLocksExclude,
	(*scenario).checkTrashLasts,
	(*scenario).checkSnapshotsLast,
	(*scenario).checkFoldersSync,
}

// checkFilesMatchModel: every change that has succeeded is there. Where the outcome was open, the model learns it.
func (s *scenario) checkFilesMatchModel() {
	m := s.fastestServer()
	for _, f := range s.folders() {
		seen, err := readDirFiles(m, f.path)
		s.Must(err)
		err = f.checkFinalState(seen)
		if f.uncertain {
			f.files = seen
		}
		if f.unordered {
			s.takeFsyncErrors(f)
		}
		f.markSynced()
		if err != nil {
			s.Failf("files do not stay: %s on %s: %v", f.path, m, err)
		}
	}
}

// takeFsyncErrors syncs each file once on each machine. That fails where late bytes have gone into a conflict copy.
func (s *scenario) takeFsyncErrors(f *folderModel) {
	for _, m := range s.members {
		for _, name := range f.files.names() {
			if err := m.Use(func(d Mount) error { return d.Open(f.pathOf(name), File.Sync) }); err != nil {
				s.Logf("    %s: %s: %v", m, f.pathOf(name), err)
			}
		}
	}
}

// checkMountsAgree: all mounts show the same names, inodes and attributes.
func (s *scenario) checkMountsAgree() {
	for _, f := range s.folders() {
		if f.files == nil {
			continue
		}
		first := s.longListing(s.members[0], f.path)
		for _, m := range s.members[1:] {
			if other := s.longListing(m, f.path); other != first {
				s.Failf("mounts disagree about %s:\n%s:\n%s%s:\n%s", f.path, s.members[0], first, m, other)
			}
			f.createdBy = nil
		}
	}
}

// checkReplicaCounts: "healthy" and "durable" are true, because the stores have each extent often enough.
func (s *scenario) checkReplicaCounts() {
	for _, f := range s.folders() {
		for name := range f.files {
			for _, e := range extentsOf(s.fastestServer(), f.pathOf(name)) {
				okReplicas := slices.DeleteFunc(slices.Clone(e.Replicas),
					func(r admin.Replica) bool { return r.State != "ok" })
				if len(e.Replicas) > 0 && len(okReplicas) < s.promisedCopies() {
					s.Failf("the drive is called healthy and durable, but %s has %+v", f.pathOf(name), e)
				}
			}
		}
	}
}

// checkLocksExclude: no count was lost, as it would be if two people had held the lock.
func (s *scenario) checkLocksExclude() {
	s.Must(s.fastestServer().Use(func(d Mount) error {
		st, err := d.Stat(counterPath)
		if want := s.counter.synced.Swap(st.Size); err == nil && st.Size < want {
			return fmt.Errorf("locks do not exclude: the counter is %d after %d counts", st.Size, want)
		}
		return err
	}))
}

// checkTrashLasts: removed files are found by their paths until they expire. People restore some, which checks their
// bytes. The list of the whole drive may show a file that was moved aside as a version of its successor.
func (s *scenario) checkTrashLasts() {
	wholeTrash := s.trashAt("/")
	for _, f := range s.folders() {
		f.expireTrash()
		for _, removed := range f.trash {
			path := f.pathOf(removed.name)
			found := s.trashAt(path)
			i := slices.IndexFunc(found, func(e admin.TrashEntry) bool { return e.Path == path })
			if i < 0 {
				s.Failf("the trash has lost %s, although there was room", path)
			}
			_, moved := s.movedTo.Load(path)
			isSameEntry := func(e admin.TrashEntry) bool {
				return e.ID == found[i].ID && (e.Path == path || (moved && e.Replaced))
			}
			if !slices.ContainsFunc(wholeTrash, isSameEntry) {
				s.Failf("the list of the whole trash lacks %+v", found[i])
			}
		}
	}
}

func (s *scenario) trashAt(path string) []admin.TrashEntry {
	return mustCtl(s.fastestServer(), func(ctx context.Context, n *node.Node) (admin.TrashList, error) {
		return n.ListTrash(ctx, admin.TrashAsk{Path: admin.Path(path)})
	}).Entries
}

// checkSnapshotsLast: snapshots keep their contents, and scheduled ones stay.
func (s *scenario) checkSnapshotsLast() {
	for _, f := range s.folders() {
		for name, want := range f.snapshots {
			seen, err := readDirFiles(s.fastestServer(), f.pathOf(".snapshots/"+name))
			if err = cmp.Or(err, seen.checkExplainedBy(want)); err != nil {
				s.Failf("snapshot %s of %s does not last: %v", name, f.path, err)
			}
		}
	}

	var present []string
	for _, snapshot := range s.snapshots().Snapshots {
		if snapshot.Scheduled {
			present = append(present, snapshot.ID)
		}
	}
	for _, id := range s.scheduledSnapshots {
		if !slices.Contains(present, id) {
			s.Failf("the scheduled snapshot %s is gone", id)
		}
	}
	s.scheduledSnapshots = present
}

// checkNotStale runs after programs: a mount that answers shows the last change. Only during trouble may it lack
// changes that were not synced. It returns the error of a mount that does not answer.
func (s *scenario) checkNotStale(m *Machine, f *folderModel) error {
	s.Logf("    %s: read %s", m, f.path)
	seen, err := readDirFiles(m, f.path)
	states := []dirContents{f.files}
	if !s.isCertain(f) {
		states = append(f.earlierStates, f.files)
	} else if errors.Is(err, fs.ErrNotExist) {
		s.Failf("a stale read: %s lists a name that it does not find: %v", m, err)
	}

	if mismatchErr := seen.checkExplainedBy(states...); err == nil && mismatchErr != nil {
		s.Failf("a stale read: %s on %s: %v", f.path, m, mismatchErr)
	}
	return err
}

// checkSyncedHasCopies runs after the sync of a new file: without trouble it has its copies, however slow the links.
func (u *simulatedUser) checkSyncedHasCopies(m *Machine, path string, phase int64) {
	if !u.trouble.noneSince(phase) {
		return
	}
	err := m.Ctl(func(ctx context.Context, n *node.Node) error {
		location, err := n.Where(ctx, path)
		for _, e := range location.Extents {
			if len(e.Replicas) == 1 && len(u.knownServers()) > 1 {
				return fmt.Errorf("%s is synced with one copy: %+v", path, e)
			}
		}
		return err
	})
	if u.trouble.noneSince(phase) {
		u.Must(err)
	}
}

// checkDurableIsTrue runs after the sync of a new file: it is not durable if only one of several servers has run since
// its creation.
func (u *simulatedUser) checkDurableIsTrue(m *Machine, path string, createdAt time.Time) {
	onlyOneServerRan := func() bool { return len(slices.DeleteFunc(u.knownServers(), u.offSince(createdAt))) < 2 }
	if len(u.knownServers()) > 1 && onlyOneServerRan() && isDurable(m, path) && onlyOneServerRan() {
		u.Failf("%s calls %s durable, which only one server can have", m, path)
	}

	for _, far := range u.machines {
		if wasOff := u.offSince(createdAt); far.IsFar() && wasOff(far) && isDurable(m, path) && wasOff(far) {
			u.Failf("%s calls %s durable, which %s cannot have", m, path, far)
		}
	}
}

func (s *scenario) offSince(t time.Time) func(*Machine) bool {
	return func(m *Machine) bool {
		since, off := s.offTimes.Load(m)
		return off && since.(time.Time).Before(t)
	}
}

// noticedWithin is the time after which every machine must know that a server or a disk is away.
const noticedWithin = 40 * time.Second

// checkStatusWarns runs when some machines have missed a server, a disk or data for noticedWithin.
func (s *scenario) checkStatusWarns(machines []*Machine) {
	for _, m := range machines {
		if m.Healthy() == nil {
			s.Failf("%s calls the drive healthy, although a part of it is missing", m)
		}
	}
}

// checkAllIsFreed runs at the end: without files, snapshots and trash, no machine stores anything.
func (s *scenario) checkAllIsFreed() {
	s.Logf("======== everything is removed")
	m := s.fastestServer()
	for _, plan := range s.snapshots().Schedules {
		s.setSnapshotSchedule(string(plan.Dir), "off")
	}

	for _, snapshot := range s.snapshots().Snapshots {
		mustCtl(m, func(ctx context.Context, n *node.Node) (admin.SnapshotsDeleted, error) {
			return n.DeleteSnapshots(ctx, string(snapshot.Dir), []string{snapshot.Name}, false)
		})
	}

	s.Must(m.Use(func(d Mount) error { return cmp.Or(removeBelow(d, "/"), d.SyncDir("/")) }))
	emptyTrash(m, "/")
	if len(s.membersWhere((*Machine).IsFar)) > 0 {
		s.awaitHealth() // asks for a far state without the files
	}
	if s.freesAllWithin(15 * time.Second) {
		return
	}

	s.Logf("left for the sweep: %v", s.disksInUse())
	for _, m := range s.members { // an idle hour would cost more than the whole scenario
		m.Configure = func(c *node.Config) { c.SweepEvery = 5 * time.Second }
	}
	restartAllOvernight(s)
	s.awaitHealth()
	if !s.freesAllWithin(3 * time.Minute) {
		s.Failf("space is not freed: %v", s.disksInUse())
	}
}

func (s *scenario) freesAllWithin(limit time.Duration) bool {
	for deadline := time.Now().Add(limit); len(s.disksInUse()) > 0 && time.Now().Before(deadline); {
		time.Sleep(time.Second)
	}
	return len(s.disksInUse()) == 0
}

func (s *scenario) disksInUse() (used []string) {
	for _, m := range s.membersWhere((*Machine).Stores) {
		status, err := m.Status()
		s.Must(err)
		for _, disk := range status.Self.Disks {
			if disk.StoredBytes > 0 {
				used = append(used, fmt.Sprint(disk.StoredBytes, " bytes of ", disk.Path))
			}
		}
	}
	return used
}
