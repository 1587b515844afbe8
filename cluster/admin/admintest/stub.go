package admintest

import (
	"context"
	"time"

	"dfs/cluster/admin"
)

// Stub is a ManagedPeer that passes each call to one function. That function may fill doc, which points to the result,
// or is nil if the method has none.
type Stub func(method string, doc any, args ...any) error

var _ admin.ManagedPeer = Stub(nil)

func callStub[D any](s Stub, method string, args ...any) (doc D, err error) {
	err = s(method, &doc, args...)
	return doc, err
}

// These methods have fixed results, and do not call the function.

func (Stub) Attend(context.Context) (end func())  { return func() {} }
func (Stub) FloorErr() error                      { return nil }
func (Stub) Metrics() []admin.Metric              { return nil }
func (Stub) Rank() (role string, admins []string) { return "admin", nil }
func (Stub) ReadyAt() (mount string, ready bool)  { return "", false }
func (Stub) Record(admin.Act)                     {}
func (Stub) RemovedErr() error                    { return nil }
func (Stub) SnapshotStatus() admin.SnapshotStatus { return admin.SnapshotStatus{} }

func (s Stub) AcceptShortened(_ context.Context, path string, yes bool) (admin.Shortened, error) {
	return callStub[admin.Shortened](s, "AcceptShortened", path, yes)
}

func (s Stub) Activity(_ context.Context, day bool) (admin.Activity, error) {
	return callStub[admin.Activity](s, "Activity", day)
}

func (s Stub) AddDisk(_ context.Context, ask admin.DiskAsk) (admin.Disk, error) {
	return callStub[admin.Disk](s, "AddDisk", ask)
}

func (s Stub) ApplyLayouts(_ context.Context, path string) (admin.Conversion, error) {
	return callStub[admin.Conversion](s, "ApplyLayouts", path)
}

func (s Stub) Audit(_ context.Context) (admin.Audit, error) { return callStub[admin.Audit](s, "Audit") }

func (s Stub) BackupAccess(_ context.Context, id string) (admin.BackupAccess, error) {
	return callStub[admin.BackupAccess](s, "BackupAccess", id)
}

func (s Stub) Backups(_ context.Context) (admin.Backups, error) {
	return callStub[admin.Backups](s, "Backups")
}

func (s Stub) CompareLogins(_ context.Context) (admin.Logins, error) {
	return callStub[admin.Logins](s, "CompareLogins")
}

func (s Stub) Conversion(_ context.Context, path string) (admin.Conversion, error) {
	return callStub[admin.Conversion](s, "Conversion", path)
}

func (s Stub) ConvertLayout(_ context.Context, path string) (admin.Conversion, error) {
	return callStub[admin.Conversion](s, "ConvertLayout", path)
}

func (s Stub) CreateSnapshot(_ context.Context, dir, name string, replace bool) (admin.SnapshotTaken, error) {
	return callStub[admin.SnapshotTaken](s, "CreateSnapshot", dir, name, replace)
}

func (s Stub) CreateToken(_ context.Context, ask admin.TokenAsk) (admin.Token, error) {
	return callStub[admin.Token](s, "CreateToken", ask)
}

func (s Stub) DeleteSnapshots(
	_ context.Context, dir string, names []string, dryRun bool,
) (admin.SnapshotsDeleted, error) {
	return callStub[admin.SnapshotsDeleted](s, "DeleteSnapshots", dir, names, dryRun)
}

func (s Stub) DiffSnapshots(_ context.Context, path, a, b string, after *admin.Path) (admin.SnapshotDiff, error) {
	return callStub[admin.SnapshotDiff](s, "DiffSnapshots", path, a, b, after)
}

func (s Stub) Disks(_ context.Context, here bool) (admin.Disks, error) {
	return callStub[admin.Disks](s, "Disks", here)
}

func (s Stub) DrainPeer(_ context.Context, ask admin.Drain) (admin.Drain, error) {
	return callStub[admin.Drain](s, "DrainPeer", ask)
}

func (s Stub) DropFarState(_ context.Context, ask admin.DropStateAsk) (admin.StateDropped, error) {
	return callStub[admin.StateDropped](s, "DropFarState", ask)
}

func (s Stub) Durable(_ context.Context, path string) (bool, error) {
	return callStub[bool](s, "Durable", path)
}

func (s Stub) EmptyTrash(_ context.Context, ask admin.TrashAsk) (admin.Emptied, error) {
	return callStub[admin.Emptied](s, "EmptyTrash", ask)
}

func (s Stub) Encrypt(_ context.Context, rotate bool) (admin.Encryption, error) {
	return callStub[admin.Encryption](s, "Encrypt", rotate)
}

func (s Stub) Events(_ context.Context, after uint64) (admin.Events, error) {
	return callStub[admin.Events](s, "Events", after)
}

func (s Stub) EvictSession(_ context.Context, id string, yes bool) (admin.Session, error) {
	return callStub[admin.Session](s, "EvictSession", id, yes)
}

func (s Stub) ExcludeFromSchedules(_ context.Context, dir string, undo bool) (admin.SnapshotExclusion, error) {
	return callStub[admin.SnapshotExclusion](s, "ExcludeFromSchedules", dir, undo)
}

func (s Stub) FindInSnapshot(_ context.Context, path, name string) (admin.Version, error) {
	return callStub[admin.Version](s, "FindInSnapshot", path, name)
}

func (s Stub) FindMembers(_ context.Context, addrs []string) ([]admin.Found, error) {
	return callStub[[]admin.Found](s, "FindMembers", addrs)
}

func (s Stub) ForgetPerson(_ context.Context, name string) error { return s("ForgetPerson", nil, name) }

func (s Stub) Fsck(_ context.Context, path string, quick bool) (admin.Fsck, error) {
	return callStub[admin.Fsck](s, "Fsck", path, quick)
}

func (s Stub) FsckParts(_ context.Context, path string, quick bool, _ func(admin.FsckPart) error) error {
	return s("FsckParts", nil, path, quick)
}

func (s Stub) GetFile(_ context.Context, ask admin.FileAsk, _ admin.FileStream, _ func(admin.FileEntry) error) error {
	return s("GetFile", nil, ask)
}

func (s Stub) Layout(_ context.Context, path string) (admin.Layout, error) {
	return callStub[admin.Layout](s, "Layout", path)
}

func (s Stub) Leave(_ context.Context) error { return s("Leave", nil) }

func (s Stub) ListFiles(_ context.Context, path string) ([]admin.FileEntry, error) {
	return callStub[[]admin.FileEntry](s, "ListFiles", path)
}

func (s Stub) ListTrash(_ context.Context, ask admin.TrashAsk) (admin.TrashList, error) {
	return callStub[admin.TrashList](s, "ListTrash", ask)
}

func (s Stub) ListTrashParts(_ context.Context, ask admin.TrashAsk, _ func(admin.TrashList) error) error {
	return s("ListTrashParts", nil, ask)
}

func (s Stub) Locks(_ context.Context, path string) (admin.Locks, error) {
	return callStub[admin.Locks](s, "Locks", path)
}

func (s Stub) MakePrivateDir(_ context.Context, path string) error {
	return s("MakePrivateDir", nil, path)
}

func (s Stub) MaintainPeer(_ context.Context, ask admin.Maintenance) (admin.Maintenance, error) {
	return callStub[admin.Maintenance](s, "MaintainPeer", ask)
}

func (s Stub) Nearby(_ context.Context) (admin.Nearby, error) {
	return callStub[admin.Nearby](s, "Nearby")
}

func (s Stub) PeerInfo(_ context.Context, peer string) (admin.PeerInfo, error) {
	return callStub[admin.PeerInfo](s, "PeerInfo", peer)
}

func (s Stub) People(_ context.Context) (admin.People, error) {
	return callStub[admin.People](s, "People")
}

func (s Stub) Pin(_ context.Context, ask admin.PinAsk) (admin.Pins, error) {
	return callStub[admin.Pins](s, "Pin", ask)
}

func (s Stub) PlanLayout(_ context.Context, path, text string) (admin.LayoutPlan, error) {
	return callStub[admin.LayoutPlan](s, "PlanLayout", path, text)
}

func (s Stub) PutFile(_ context.Context, ask admin.FileAsk, _ admin.FileStream) error {
	return s("PutFile", nil, ask)
}

func (s Stub) QuotaHistory(context.Context, func(admin.HistoryProgress)) (admin.QuotaHistory, error) {
	return callStub[admin.QuotaHistory](s, "QuotaHistory")
}

func (s Stub) Quotas(_ context.Context, path string) (admin.DirQuotas, error) {
	return callStub[admin.DirQuotas](s, "Quotas", path)
}

func (s Stub) RaiseCapacity(_ context.Context, bytes int64) error {
	return s("RaiseCapacity", nil, bytes)
}

func (s Stub) ReadVersion(_ context.Context, ask admin.VersionAsk) (admin.VersionPart, error) {
	return callStub[admin.VersionPart](s, "ReadVersion", ask)
}

func (s Stub) Rebalance(_ context.Context, verb string) (admin.Rebalance, error) {
	return callStub[admin.Rebalance](s, "Rebalance", verb)
}

func (s Stub) Recover(_ context.Context, yes bool) (admin.Recovery, error) {
	return callStub[admin.Recovery](s, "Recover", yes)
}

func (s Stub) Rejoin(_ context.Context, epoch string, yes bool) (admin.Rejoin, error) {
	return callStub[admin.Rejoin](s, "Rejoin", epoch, yes)
}

func (s Stub) RememberPeople(_ context.Context, all []admin.Person) error {
	return s("RememberPeople", nil, all)
}

func (s Stub) RemoveBackup(_ context.Context, id string) error { return s("RemoveBackup", nil, id) }

func (s Stub) RemoveDisk(_ context.Context, ask admin.DiskAsk) (admin.Disk, error) {
	return callStub[admin.Disk](s, "RemoveDisk", ask)
}

func (s Stub) RemoveFile(_ context.Context, path string) error { return s("RemoveFile", nil, path) }

func (s Stub) RemovePeer(_ context.Context, ask admin.RemoveAsk) (admin.Removal, error) {
	return callStub[admin.Removal](s, "RemovePeer", ask)
}

func (s Stub) ReportBackup(_ context.Context, r admin.BackupReport) error {
	return s("ReportBackup", nil, r)
}

func (s Stub) RestoreTrash(_ context.Context, ask admin.TrashAsk) (admin.Restored, error) {
	return callStub[admin.Restored](s, "RestoreTrash", ask)
}

func (s Stub) RestoreVersions(_ context.Context, ask admin.VersionAsk) (admin.VersionsRestored, error) {
	return callStub[admin.VersionsRestored](s, "RestoreVersions", ask)
}

func (s Stub) RevokeToken(_ context.Context, id string) error { return s("RevokeToken", nil, id) }

func (s Stub) ScheduleSnapshots(_ context.Context, dir, keep string) (admin.SnapshotSchedule, error) {
	return callStub[admin.SnapshotSchedule](s, "ScheduleSnapshots", dir, keep)
}

func (s Stub) Scrub(_ context.Context, verb string) (admin.Scrub, error) {
	return callStub[admin.Scrub](s, "Scrub", verb)
}

func (s Stub) SentAlerts(_ context.Context) (admin.SentAlerts, error) {
	return callStub[admin.SentAlerts](s, "SentAlerts")
}

func (s Stub) Sessions(_ context.Context) (admin.Sessions, error) {
	return callStub[admin.Sessions](s, "Sessions")
}

func (s Stub) SetBackup(_ context.Context, plan admin.BackupPlan) (admin.Backup, error) {
	return callStub[admin.Backup](s, "SetBackup", plan)
}

func (s Stub) UnmetLayouts(_ context.Context, limit time.Duration) (admin.UnmetLayouts, error) {
	return callStub[admin.UnmetLayouts](s, "UnmetLayouts", limit)
}

func (s Stub) DrainBlockers(_ context.Context, peer string, limit time.Duration) ([]admin.UnmetFile, error) {
	return callStub[[]admin.UnmetFile](s, "DrainBlockers", peer, limit)
}

func (s Stub) FitLayouts(_ context.Context, yes bool) (admin.UnmetLayouts, error) {
	return callStub[admin.UnmetLayouts](s, "FitLayouts", yes)
}

func (s Stub) SetLayout(_ context.Context, path, text string) (admin.Layout, error) {
	return callStub[admin.Layout](s, "SetLayout", path, text)
}

func (s Stub) SetQuota(_ context.Context, path string, l admin.QuotaLimits) (admin.DirQuotas, error) {
	return callStub[admin.DirQuotas](s, "SetQuota", path, l)
}

func (s Stub) SetRole(_ context.Context, ask admin.PeerRole) (admin.PeerRole, error) {
	return callStub[admin.PeerRole](s, "SetRole", ask)
}

func (s Stub) Share(_ context.Context, path string, ask admin.ShareAsk) (admin.Sharing, error) {
	return callStub[admin.Sharing](s, "Share", path, ask)
}

func (s Stub) SharedFolders(_ context.Context) (admin.SharedFolders, error) {
	return callStub[admin.SharedFolders](s, "SharedFolders")
}

func (s Stub) Sizes(_ context.Context, path string, top int) (admin.Sizes, error) {
	return callStub[admin.Sizes](s, "Sizes", path, top)
}

func (s Stub) Snapshots(_ context.Context, path string) (admin.Snapshots, error) {
	return callStub[admin.Snapshots](s, "Snapshots", path)
}

func (s Stub) Sources(_ context.Context, ask admin.VersionAsk) (admin.Sources, error) {
	return callStub[admin.Sources](s, "Sources", ask)
}

func (s Stub) Stat(_ context.Context, path string) (admin.FileStat, error) {
	return callStub[admin.FileStat](s, "Stat", path)
}

func (s Stub) Status(_ context.Context) (admin.Status, error) {
	return callStub[admin.Status](s, "Status")
}

func (s Stub) Tokens(_ context.Context) ([]admin.Token, error) {
	return callStub[[]admin.Token](s, "Tokens")
}

func (s Stub) TreeSettings(_ context.Context, path string, onlyTop bool) (admin.TreeSettings, error) {
	return callStub[admin.TreeSettings](s, "TreeSettings", path, onlyTop)
}

func (s Stub) Unmount(_ context.Context) error { return s("Unmount", nil) }

func (s Stub) UnsentFiles(_ context.Context) (admin.UnsentFiles, error) {
	return callStub[admin.UnsentFiles](s, "UnsentFiles")
}

func (s Stub) Users(_ context.Context, path string) (admin.Users, error) {
	return callStub[admin.Users](s, "Users", path)
}

func (s Stub) Versions(_ context.Context, ask admin.VersionAsk) (admin.FileVersions, error) {
	return callStub[admin.FileVersions](s, "Versions", ask)
}

func (s Stub) Watch(_ context.Context, ask admin.WatchAsk) (admin.FileEvents, error) {
	return callStub[admin.FileEvents](s, "Watch", ask)
}

func (s Stub) WhereFrom(_ context.Context, path string, from int64) (admin.Where, error) {
	return callStub[admin.Where](s, "WhereFrom", path, from)
}

func (s Stub) CloneSource(_ context.Context, from, to string) (admin.CloneSource, error) {
	return callStub[admin.CloneSource](s, "CloneSource", from, to)
}

func (s Stub) Writers(_ context.Context, paths []string) ([]admin.Writing, error) {
	return callStub[[]admin.Writing](s, "Writers", paths)
}
