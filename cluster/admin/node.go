package admin

import (
	"context"
	"time"
)

// ManagedPeer is one peer, as served by this package. Methods are called concurrently. Paths are absolute within the
// drive ("/docs/a.txt"). A ManagedPeer does not fill Schema or Self.HTTP; the server does. A method returns
// fault.Unsupported while some peers are too old for its feature.
type ManagedPeer interface {
	// This peer.

	// Status returns this peer's current knowledge. It is cheap and never waits for another peer.
	Status(ctx context.Context) (Status, error)
	// ReadyAt returns SelfStatus.Mount and SelfStatus.Ready, with less work than a Status takes.
	ReadyAt() (mount string, ready bool)
	// Attend brings the state of a resting peer up to date, and keeps it so until end is called.
	Attend(ctx context.Context) (end func())
	// Metrics returns the peer's current metrics.
	Metrics() []Metric
	// Activity returns how busy the peer was in the last hour, or the last day.
	Activity(ctx context.Context, day bool) (Activity, error)
	// Events returns this peer's events after a number, oldest first. The peer keeps the newest thousand.
	Events(ctx context.Context, after uint64) (Events, error)
	// SentAlerts returns the alerts that the other peers have sent.
	SentAlerts(ctx context.Context) (SentAlerts, error)
	// Record remembers an act of this peer. It sets Time and Peer, and never waits.
	Record(a Act)
	Audit(ctx context.Context) (Audit, error)
	// Unmount flushes dirty data and unmounts the drive. The peer continues to serve the others. Without a mount
	// Unmount succeeds.
	Unmount(ctx context.Context) error

	// Members.

	CreateToken(ctx context.Context, ask TokenAsk) (Token, error)
	Tokens(ctx context.Context) ([]Token, error)
	RevokeToken(ctx context.Context, id string) error // a unique prefix of an id is enough
	Nearby(ctx context.Context) (Nearby, error)
	// FindMembers calls some addresses, and remembers which members answer there. It returns fault.Unreachable if none
	// does.
	FindMembers(ctx context.Context, addrs []string) ([]Found, error)
	// PeerInfo describes a member. The argument is its name, its id or the beginning of its id. It returns
	// fault.NotExist.
	PeerInfo(ctx context.Context, peer string) (PeerInfo, error)
	// Rank returns this peer's role, and the names of the members with the role admin, the present ones first.
	Rank() (role string, admins []string)
	// SetRole gives a member another role. It returns fault.NotExist, fault.Invalid, and fault.Refused for the last
	// admin.
	SetRole(ctx context.Context, ask PeerRole) (PeerRole, error)
	// MaintainPeer has the copies of a member not be made elsewhere for the given time, however long it is away.
	MaintainPeer(ctx context.Context, ask Maintenance) (Maintenance, error)
	// DrainPeer has all that a member holds moved to others, and gives it nothing new. It returns at once.
	DrainPeer(ctx context.Context, ask Drain) (Drain, error)
	// RemovePeer ends another member's membership. A dead member is removed immediately. Any other member is removed
	// after all its data is copied and its vote given to another. RemovePeer returns fault.Refused when data would be
	// lost or the member is present.
	RemovePeer(ctx context.Context, ask RemoveAsk) (Removal, error)
	// DropFarState gives up the states that a far peer has, and asks for a new one. It returns fault.Refused without
	// Yes, and without Force while the near peers may lack data.
	DropFarState(ctx context.Context, ask DropStateAsk) (StateDropped, error)
	// Leave ends this peer's membership. It returns fault.Refused when that would lose data.
	Leave(ctx context.Context) error

	// Recovery, after a cluster has lost the majority of its voters for good.

	// Recover describes this peer's data. With yes it makes the daemon restart the cluster from this peer. If that is
	// refused, the document gives the reason. Otherwise the daemon ends, and must be started again.
	Recover(ctx context.Context, yes bool) (Recovery, error)
	// Rejoin describes data that only this peer has, because the other members were recovered without it. With yes it
	// makes the daemon move that data aside and join their cluster again. The argument epoch selects one of several
	// clusters; "" selects the only one.
	Rejoin(ctx context.Context, epoch string, yes bool) (Rejoin, error)
	// RemovedErr returns fault.ReadOnly while this peer takes no changes, because a recovered drive has removed it.
	RemovedErr() error
	// FloorErr returns fault.Unsupported while the cluster is below level.Floor.
	FloorErr() error
	// UnsentFiles names the files that would stay behind in an old drive. It needs no other peer.
	UnsentFiles(ctx context.Context) (UnsentFiles, error)

	// Disks and their data.

	// Disks asks all members for their disks, or only this one.
	Disks(ctx context.Context, here bool) (Disks, error)
	// AddDisk gives this peer a further disk, or changes the size of one.
	AddDisk(ctx context.Context, ask DiskAsk) (Disk, error)
	// RemoveDisk begins to empty and remove a disk of this peer. It returns fault.NoSpace if the others lack the room.
	RemoveDisk(ctx context.Context, ask DiskAsk) (Disk, error)
	// RaiseCapacity puts a larger value of the setting capacity into effect, without storing it.
	RaiseCapacity(ctx context.Context, bytes int64) error
	// Rebalance carries out a verb and returns how things are then. Start and stop return at once.
	Rebalance(ctx context.Context, verb string) (Rebalance, error)
	// Encrypt begins to encrypt everything that is plain, and returns at once. With rotate, it adds another key for
	// data that is written from now on, and wraps the older keys anew.
	Encrypt(ctx context.Context, rotate bool) (Encryption, error)
	// Scrub sends verb ("start", "pause" or "status") to every reachable member, and returns the progress of each.
	Scrub(ctx context.Context, verb string) (Scrub, error)
	// Fsck asks the stores for every block of every file below path. It lists the blocks that no store has. With
	// quick the stores do not read the blocks. Fsck returns fault.NotExist.
	Fsck(ctx context.Context, path string, quick bool) (Fsck, error)
	// FsckParts is Fsck in parts, because a check may take a day and find millions of files. It calls send about once a
	// second, one call at a time, and ends if send fails.
	FsckParts(ctx context.Context, path string, quick bool, send func(FsckPart) error) error
	// AcceptShortened returns the files at and below a path whose ends a power cut has taken. With yes, the status no
	// longer names them.
	AcceptShortened(ctx context.Context, path string, yes bool) (Shortened, error)

	// Files. Sizes, Watch and Pin check the rights of the CallerCredentials.

	Stat(ctx context.Context, path string) (FileStat, error)
	// WhereFrom asks the peers' stores which blocks they really hold. It returns one page, which begins at an offset,
	// because a file may have a million extents. It returns fault.NotExist or fault.IsDir.
	WhereFrom(ctx context.Context, path string, from int64) (Where, error)
	// Durable reports whether all committed data of the file is synced on as many peers as its layout requires. For a
	// directory it checks everything below.
	Durable(ctx context.Context, path string) (bool, error)
	// Sizes adds up path, and returns its top largest entries. It returns fault.NotExist or fault.Permission.
	Sizes(ctx context.Context, path string, top int) (Sizes, error)
	// Watch returns the next events below a path.
	Watch(ctx context.Context, ask WatchAsk) (FileEvents, error)
	// Pin carries a request out, and returns the caller's pins of the path, or all of them if there is no path. Root
	// and the daemon's user get those of all users. Errors: fault.NotExist, Permission; Refused without a cache.
	Pin(ctx context.Context, ask PinAsk) (Pins, error)

	// Whole files, without a mount.

	// PutFile stores the bytes of t, and returns when they and their name are synced.
	PutFile(ctx context.Context, ask FileAsk, t FileStream) error
	// GetFile calls found, and then writes the file's bytes to t.
	GetFile(ctx context.Context, ask FileAsk, t FileStream, found func(FileEntry) error) error
	// ListFiles returns the entries of a directory in any order, or the one of another file.
	ListFiles(ctx context.Context, path string) ([]FileEntry, error)
	// RemoveFile removes a file, a link or an empty directory.
	RemoveFile(ctx context.Context, path string) error
	// MakePrivateDir makes a directory with the mode 0700. It returns fault.Exist if the name is taken.
	MakePrivateDir(ctx context.Context, path string) error

	// Programs that use the drive.

	// Locks returns the locks held on the file and the requests that wait for one; "" selects every file. It returns
	// fault.NotExist or fault.IsDir.
	Locks(ctx context.Context, path string) (Locks, error)
	// Sessions returns the open sessions of all mounts.
	Sessions(ctx context.Context) (Sessions, error)
	// EvictSession ends the session whose id begins with id. It releases the session's locks and delegations. If the
	// session's peer is alive, EvictSession returns fault.Refused unless yes is true; that peer's daemon then begins a
	// new session. EvictSession returns fault.NotExist if no session matches, and fault.Invalid if several do.
	EvictSession(ctx context.Context, id string, yes bool) (Session, error)
	// Users asks every peer which programs have the file or directory open. It returns fault.NotExist.
	Users(ctx context.Context, path string) (Users, error)
	// Writers asks all mounts about files that the CallerCredentials may read, and returns one answer for each path.
	// After WriterNone, this peer's mount shows all writes through descriptors that were opened before the call.
	Writers(ctx context.Context, paths []string) ([]Writing, error)
	// CloneSource names the bytes of a file that the CallerCredentials may read. The answer is zero if the file may
	// have a writer, or if a clone into the file "to" would move the bytes, or be less safe than a copy of them.
	CloneSource(ctx context.Context, from, to string) (CloneSource, error)

	// Settings of directories.

	Layout(ctx context.Context, path string) (Layout, error)
	// SetLayout changes the fields named in text ("copies=3,unit=64K") for a directory, and keeps the others. It
	// returns fault.NotDir.
	SetLayout(ctx context.Context, path, text string) (Layout, error)
	// PlanLayout describes the effect of a layout on a directory, without setting it.
	PlanLayout(ctx context.Context, path, text string) (LayoutPlan, error)
	// ConvertLayout gives everything below a directory its number of copies or shards, and begins to convert the files.
	// It does not wait until the files have been idle for a while. It returns fault.NotDir.
	ConvertLayout(ctx context.Context, path string) (Conversion, error)
	// UnmetLayouts finds the data that asks for more copies than all members can hold. It searches for at most the
	// given time; 0 is no limit.
	UnmetLayouts(ctx context.Context, limit time.Duration) (UnmetLayouts, error)
	// DrainBlockers names some files that keep data on a draining peer, because the other members are too few for their
	// copies. It searches for at most the given time.
	DrainBlockers(ctx context.Context, peer string, limit time.Duration) ([]UnmetFile, error)
	// FitLayouts lowers all such layouts to what the members can hold, also in the trash and in snapshots. Without
	// yes it only counts them.
	FitLayouts(ctx context.Context, yes bool) (UnmetLayouts, error)
	// ApplyLayouts is like ConvertLayout for the files whose layouts have parity. It changes no layout.
	ApplyLayouts(ctx context.Context, path string) (Conversion, error)
	// Conversion returns the progress of a directory's last conversion. It returns fault.NotExist if there was none
	// since this peer started.
	Conversion(ctx context.Context, path string) (Conversion, error)
	// Quotas returns the quotas that limit a path, the innermost first; for "" it returns all, sorted by their paths.
	Quotas(ctx context.Context, path string) (DirQuotas, error)
	// QuotaHistory counts the room that counts for no limit, which may take minutes. Meanwhile it calls progress, one
	// call at a time.
	QuotaHistory(ctx context.Context, progress func(HistoryProgress)) (QuotaHistory, error)
	// SetQuota changes the limits of a directory, and returns the quotas that limit it. Errors: fault.NotDir;
	// NotExist, also if a quota that does not exist is removed.
	SetQuota(ctx context.Context, path string, l QuotaLimits) (DirQuotas, error)
	// TreeSettings returns the settings of a directory and, without onlyTop, of those below it. fault.NotDir.
	// First it lets all entries follow the new layouts of their directories, which otherwise takes minutes.
	TreeSettings(ctx context.Context, path string, onlyTop bool) (TreeSettings, error)

	// People and groups, also former ones. The groups of shared folders have the numbers of this machine.

	// CompareLogins asks the peers anew. For a silent peer it uses the last answer.
	CompareLogins(ctx context.Context) (Logins, error)
	// People asks no other peer. A number has one name, but a name may have several numbers.
	People(ctx context.Context) (People, error)
	// RememberPeople adds people by Kind, Name and Number. It skips root, nobody, and names that a shell would change.
	// It returns fault.Conflict if a number has another name.
	RememberPeople(ctx context.Context, all []Person) error
	// ForgetPerson frees the numbers of a former user and group. It changes no file.
	ForgetPerson(ctx context.Context, name string) error
	// SharedFolders returns the folders that the caller can reach, sorted by their paths.
	SharedFolders(ctx context.Context) (SharedFolders, error)
	// Share declares a folder as shared, or ends that, and returns when all its files are converted. It can be
	// repeated. Errors: fault.NotDir; NotExist, also for ending what is not shared; Refused for the root and for nested
	// folders; Conflict.
	Share(ctx context.Context, path string, ask ShareAsk) (Sharing, error)

	// The trash. Each method acts with the rights of the CallerCredentials.

	// ListTrash returns the entries at Path and below it, the newest first. It uses Limit, Before, Shallow and Brief.
	ListTrash(ctx context.Context, ask TrashAsk) (TrashList, error)
	// ListTrashParts is ListTrash without the bound TrashPage. It sends one or more pages, all from one state, which it
	// holds until it returns. Each has the counts of the whole list, and the Bytes of its own entries.
	ListTrashParts(ctx context.Context, ask TrashAsk, send func(TrashList) error) error
	// RestoreTrash brings back the entry at Path with its tree. If Path is a directory that exists, it undoes the last
	// removal below it. It uses ID, To, Within and All, and returns fault.NotExist, Exist or Permission.
	RestoreTrash(ctx context.Context, ask TrashAsk) (Restored, error)
	// EmptyTrash drops the entries at Path and below it. Without Yes it only counts them.
	EmptyTrash(ctx context.Context, ask TrashAsk) (Emptied, error)

	// Earlier contents of files. Each method acts with the rights of the CallerCredentials, and follows no symbolic
	// link. An ID is valid only with the path for which it was listed.

	// Versions lists the earlier contents of the file at Path, which may be gone. It returns fault.NotExist or IsDir.
	Versions(ctx context.Context, ask VersionAsk) (FileVersions, error)
	// ReadVersion returns up to Length bytes of the version ID of Path, from Offset on.
	ReadVersion(ctx context.Context, ask VersionAsk) (VersionPart, error)
	// Sources says from where Path can be restored.
	Sources(ctx context.Context, ask VersionAsk) (Sources, error)
	// RestoreVersions brings back a file, or the changed files of a directory. It needs At, ID or Newest.
	// If it fails midway, the result has the files that are done.
	RestoreVersions(ctx context.Context, ask VersionAsk) (VersionsRestored, error)

	// Snapshots. Where a method asks for a name, the ID of a snapshot does too. Those that change nothing show only
	// what the CallerCredentials may see. An ordinary CallerCredentials takes snapshots of own directories, and deletes
	// or replaces only those.

	// CreateSnapshot flushes all mounts, takes a snapshot of a directory, and syncs its bytes. The name "" stands for
	// the present time. It returns fault.Exist unless the name is new, or replace is set.
	CreateSnapshot(ctx context.Context, dir, name string, replace bool) (SnapshotTaken, error)
	// DeleteSnapshots deletes snapshots of a directory, which may be gone. If a name is wrong, it deletes none.
	DeleteSnapshots(ctx context.Context, dir string, names []string, dryRun bool) (SnapshotsDeleted, error)
	// ScheduleSnapshots replaces the schedule of a directory by keep, such as "hourly=24,daily=7" or "off".
	ScheduleSnapshots(ctx context.Context, dir, keep string) (SnapshotSchedule, error)
	// ExcludeFromSchedules leaves a directory out of the later snapshots of all schedules above it, or undoes that.
	ExcludeFromSchedules(ctx context.Context, dir string, undo bool) (SnapshotExclusion, error)
	// Snapshots lists the snapshots that have a path, and those of directories below it.
	Snapshots(ctx context.Context, path string) (Snapshots, error)
	// FindInSnapshot returns the version that a path has in a snapshot.
	FindInSnapshot(ctx context.Context, path, name string) (Version, error)
	// DiffSnapshots compares a path in two snapshots. If b is "", it compares with the present. It returns one page,
	// which begins after the given path unless that is nil.
	DiffSnapshots(ctx context.Context, path, a, b string, after *Path) (SnapshotDiff, error)
	// SnapshotStatus counts the snapshots in this peer's own state.
	SnapshotStatus() SnapshotStatus

	// The records of backups. Other processes make the backups, and report to the peer.

	// Backups returns the backups of all peers.
	Backups(ctx context.Context) (Backups, error)
	// SetBackup adds a backup of this peer, or changes its schedule.
	SetBackup(ctx context.Context, plan BackupPlan) (Backup, error)
	// BackupAccess returns the secrets of a schedule of this peer.
	BackupAccess(ctx context.Context, id string) (BackupAccess, error)
	// ReportBackup notes the progress or the end of a run. It returns fault.NotExist if the backup was removed.
	ReportBackup(ctx context.Context, r BackupReport) error
	// RemoveBackup removes the record and the schedule of a backup of any peer.
	RemoveBackup(ctx context.Context, id string) error
}
