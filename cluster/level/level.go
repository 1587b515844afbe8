// Package level lists the format levels. The level of a cluster says which ops, messages and file formats its peers may
// use.
//
// While a cluster is updated, different versions of dfs run side by side. A replica stops at an op that it does not
// know, and a peer cannot read a message or a block in a later format. So each peer reports the highest level that it
// understands. The leader raises the level of the cluster once every member has reported the next one
// (state.RaiseFormatLevel). Before that, nothing of the next level is proposed, sent or written. A level never goes
// down. A new cluster begins at Newest.
//
// That holds from Floor on. Below it, peers only vote and wait. The leader raises the level to Floor as soon as no
// present member understands less, and absent members catch up when they return with a program that does. A waiting
// peer proposes only facts (package state), so only facts declare levels up to Floor. These levels also decide how the
// entries of an old log are applied, and how old data is read.
//
// To change a format:
//   - Add a level here with a comment that names the addition, and let Newest follow.
//   - A new op, or a new field of an op, declares its level: see opSpec in fs/meta, and the level methods of facts and
//     of the plane's ops. state.Machine keeps it out of the log until the cluster reaches that level. Its proposer gets
//     fault.Unsupported.
//   - Code that writes another format to a disk or a connection asks a FormatLevelSource first, each time.
package level

// The levels. The numbers are in logs and on disks: append only.
const (
	First  uint32 = 1 // the format of the first release; a peer that reports no level has this one
	Levels uint32 = 2 // the log states the level of the cluster: state.RaiseFormatLevel
	// Stripes adds erasure coding: the ops MakeStripe and MoveShard, layouts with parity in maps and directories.
	Stripes uint32 = 3
	// Absences adds the facts SetMemberDowntime and AddNotice. From this level on, members can be declared dead or
	// draining. Their replicas then no longer count, which the first release would not know.
	Absences uint32 = 4
	// Balance adds the fact SetRebalanceStatus: the leader moves replicas and shards from full members to emptier ones.
	Balance uint32 = 5
	// Addresses adds further addresses to members in the log.
	Addresses uint32 = 6
	// Callers adds ops of the control plane: several blocks of one process in a simulated memory (Place, Vacate),
	// permits that are used up (UseUp), tasks for one peer (SubmitTo), and processes that wait and end with their
	// machine.
	Callers uint32 = 7

	// Relayouts adds the ops PropagateLayout and UpdateReplicaGoals: what lies in a directory follows its layout. From
	// then on the state notes which directories got another one.
	Relayouts uint32 = 8

	// TaskBatches adds ops for many tasks at once: FinishAll, SubmitAll.
	TaskBatches uint32 = 9

	// Sealed adds encrypted extents: the fact AddDataKey, keys in the locations of maps and stripes, and in the records
	// of block stores and their messages.
	Sealed uint32 = 10

	// Roles adds roles: the fact SetRole, and roles of members and tokens. From then on the log refuses ops of members
	// that may not make them.
	Roles uint32 = 11

	// Inline adds tiny files that live in their inodes: commits with their bytes, and inodes in a shorter form.
	Inline uint32 = 12

	// Acquisitions adds the op AcquireDelegations: a mount gets the delegation of files and directories that exist.
	Acquisitions uint32 = 13

	// Encryption adds the encryption of data that was stored before the cluster had a data key: the fact
	// SetEncryptionProgress, and the op ReplaceSharedExtents for shared extents.
	Encryption uint32 = 14

	// Shortcuts adds messages with which a distant proposer learns sooner that its entry is committed and released.
	Shortcuts uint32 = 15

	// Wrapping adds the wrapping key, which replaces the cluster's secret as the protection of data keys: the facts
	// RewrapKeys and AdmitWithWrappingKey.
	Wrapping uint32 = 16

	// Packs adds the op PackSmallFiles: small files share replicated extents.
	Packs uint32 = 17

	// Safety adds rules that keep data and times true after a fault, and ways back to earlier files.
	//   - The records of a file's map store the number of zones that its layout asks for.
	//   - A change replaces a ctime or atime that is far in the future, and a cached result from there is not used.
	//   - Rename and Link give an inode the layout of a safer directory, and PropagateLayout passes it on.
	//   - A peer whose disk is late asks others to probe theirs (stall.KindProbe), and may then report that it has
	//     stalled.
	//   - The fact SetBackup records the schedules and results of backups.
	//   - Members can store nothing: NoStore in members, in SetMember and in join requests.
	//   - A member that was declared dead may declare its return also if it is no admin.
	//   - The op Lose of the control plane ends one attempt of a task.
	//   - An idle peer asks for the log in batches (lease.HolderReport.Batches).
	//   - Slow mounts get longer leases (lease.Grant.Extra), and the log has a limit for them.
	//   - The trash: the ops SetTrashRetention, RestoreFromTrash, DropTrash and RequestTrashEviction, Unlink.Unflushed,
	//     and their keys and fields.
	//   - Rename can leave a whiteout, and members of the role User may create whiteouts.
	//   - Inodes have backlinks to their names, and the op AddBacklinks adds those of older names.
	//   - Snapshots: the ops TakeSnapshot, DropSnapshot and PruneHistory, their history, and the ages of records.
	//   - ReplaceExtents refuses a peer that has, or had, another part of the extent.
	//   - The op Schedule makes the leader take snapshots, and mounts flush on request (message.FlushRequest).
	//   - Directories can have quotas: the ops SetQuota and CountQuotaTrees, and tree numbers in inodes.
	//   - A commit can carry the bytes of a small extent, which the state keeps until the op ConfirmLoggedExtents of
	//     its peers.
	//   - A peer can have several disks, and tells others of them on request (driveadmin.KindDisks).
	Safety uint32 = 18

	// Homes adds rules that keep data safe on few machines, slow links and disks that come and go.
	//   - The state keeps the history ranges of its history (state.ChecksummedLogRange).
	//   - The op AddDamagedExtentReplica, and the messages upkeep.KindStoreCondition and KindAdopt. A leaving member
	//     reports a debt until the remaining copies of its data are verified.
	//   - Further disks have checkpoints.
	//   - Snapshots of ordinary users name their owner, and peers exchange their logins (driveadmin.KindLogins).
	//   - Holders forward the bytes of puts (remote.ReplicationChain), and answer probes of their links.
	//   - Members can get their copies later: CopyLater and BehindSince in members, SetMember and join requests.
	//   - Members choose whether they vote: Vote in the same places.
	//   - Unlink, Rmdir and entries of the trash name their removal, and directories count its dropped names.
	//   - The op ChargeUnlinkedFilesToQuota counts open files without a name for their quotas.
	//   - A commit names its journal record, and inodes record the session that last set their attributes.
	//   - A pending PropagateLayout does not weaken a directory whose layout was set since.
	//   - PruneHistory merges no shadow into a deleted snapshot.
	//   - The op Prolong of the control plane, a mark on delegations, and refused commits in the journal.
	//   - The sweep keeps its progress in the data directory.
	Homes uint32 = 19

	// Programs adds rules that keep files whole which programs change in place, such as databases.
	//   - The state knows the unsynced ends of files: Commit.Grows, and the ops RecordFsync, ReportMissingFileTail,
	//     TruncateLostFileTail, PunchLostFileTail.
	//   - The locks of different machines on a mapped database conflict.
	//   - Far peers keep a whole earlier state (meta.FarState), and the data shards of stripes.
	//   - Inodes carry the identities to which shared links bind, and Rename names its user.
	//   - Restricted members may create lost+found-UID, and conflict copies in the journal have a name and an owner.
	//   - The state lists the refused ops of a batch until its sender has rescued their bytes.
	//   - An absence records its log index.
	//   - The removal of a disk counts on room from the trash.
	//   - The op SwapLocksForReservation. The reservation of a database's map file counts as its presence lock.
	//   - A sole voter passes acknowledgements on, and its logged extents await a second log.
	//   - Peers go on standby: lease.HolderReport.Standby and Eager, check-ins and notices of loss.
	//   - Members say that they lack AES instructions: NoAES in members and in SetMember.
	//   - Shared folders: meta.SetFolderSharingStage, ApplyFolderSharingToFiles and Inode.Shared.
	//   - Tasks of the members of a task group (plane.MemberOwner), and the op CancelAll.
	//   - Peers tell each other which files they write (driveadmin.KindWriters), or none
	//     (state.SetNoOpenWritersFlag).
	//   - The trash keeps files that are written just before they would go: DropTrash.Seen.
	Programs uint32 = 20

	// OnlyCopy adds rules with which the drive can hold the only copy of a file.
	//   - Late bytes yield only to writes of the same bytes: Commit.Written, Over and Races.
	//   - Schedules say whether their snapshots give way: meta.SnapshotSchedule.Yields.
	//   - The state lists the files that have lost their ends: meta.RecordLostFileTails.
	//   - Peers tell which of their disks have some extents: upkeep.KindLocate.
	//   - Peers gather a trickle of logged extents, and upkeep.StoreMaintainer.RequestPromptStore ends that.
	//   - A recall can ask a mount only to finish its closes, or to end only the delegations of files in use.
	//   - A flush can ask whether files wait for their rescue.
	OnlyCopy uint32 = 21

	// NoSurprises adds rules with which programs get the results that they would get on a single machine:
	//   - A script gets its language when it is submitted. Tasks can have the runtime python3, and WhyStarlark.
	//   - Admins tell each other which alerts they have sent: driveadmin.KindReceipts.
	//   - Members record which programs they can run: the op SetAbilities of the control plane.
	//   - Queued changes of names and sizes say when the log must refuse them: meta.ConditionalOp.
	//   - Scheduled snapshots can leave directories out, and record them: meta.ExcludeFromSnapshots.
	//   - A question about an extent can accept an earlier read of it: upkeep.ExtentHealthRequest.Once.
	//   - A truncation can leave the old contents in the trash (meta.KeepOld). Inodes and entries of the trash have
	//     marks of saves, and a document that was just saved stays for the trash's full time.
	NoSurprises uint32 = 22

	// Everyday adds rules for ordinary days, on which drives fill up and machines differ.
	//   - The old contents of a file outlast shortages during its save: meta.Fallback, Saving and
	//     the op ReportFileSaveOutcomes.
	//   - One request can ask a peer about many extents: upkeep.KindExamineMany.
	//   - Saves borrow from an allowance of full stores: blockstore.FlagUseAllowance, and
	//     meta.RequestTrashEviction.Loan.
	//   - Tasks can be meant for the peers of `dfsd dev` that lack a sandbox: plane.ForTrusting.
	//   - Tasks wait for a chosen peer (plane.RunOptions.Peer), and root's avoid squashed peers. Both have their own
	//     lists of ready tasks. A planned absence costs no attempt: plane.Excuse. Take notes each member's turn.
	//   - Versions of all saves have an index with their sizes. One of each minute and the last before a pause get the
	//     full time (meta.ProlongTrash), and their bytes get no far copy (meta.KeepVersionsNear).
	//   - Young files that are removed with an old directory get the trash's full time. The trash's losses record the
	//     oldest birth among their files: meta.DroppedNames.Born.
	//   - The state counts how often data was given up: state.RecordAcceptedDataLoss.
	//   - The leader's gossip report names a mount for which changes keep waiting.
	Everyday uint32 = 23

	// WayBack adds rules that keep the earlier contents that people want back, and others for tasks, offices and speed.
	//   - A file that was moved aside for a successor records its former name, and the time: meta.MovedAside.
	//     A successor that comes by a rename records that time too.
	//   - A file records the time of its last write, which outlasts its removal: meta.Inode.DataTime.
	//   - Removals, renames and truncations name their user, and the trash records it with the peer: meta.Remover.
	//   - A removal into the trash can end its inode's delegation: meta.Unlink.EndDelegation, and that of meta.Rmdir.
	//   - A restore replaces a file in one op, so a quota counts only the difference: meta.LinkAndReplace.
	//   - The trash holds the old version of a save with a refused write: meta.SaveRefused, and
	//     meta.Fallback.Held.
	//   - The index of versions says how long their contents have lasted: meta.TrashVersion.Lasted.
	//   - Stores predict the room of a deletion, and the leader denies hopeless writes: upkeep.KindFreeableSpace,
	//     meta.DenyTrashEviction.
	//   - Peers tell each other their times: driveadmin.KindClock. Only the two peers need this level.
	//   - Tasks take several CPUs, and reserve memory: plane.Spec.CPUs, and the added fields of plane.Ready and
	//     plane.Attempt.
	//   - Tasks have logs, and wait for batches: plane.Spec.Log and AfterBatches. An ended task stays in the history
	//     while it has dependents to cancel.
	//   - Old attempts outlast their session: plane.ExtendAttempts.
	//   - The state counts each owner's share of the queue, and keeps the last tenth for owners with few tasks.
	//   - An absence has a reason: state.SetReason, and member.KindFailure.
	//   - A mount reserves a file that only it locks: meta.ReserveFile. RegainLocks also ends a shared reservation.
	WayBack uint32 = 24

	// TrueResults adds rules with which saves, restores and tasks report only what has really happened, and requests
	// for many small extents.
	//   - A save ends a hold only if it is at least as long as the longest held version, and a fifth one displaces the
	//     shortest after the first: meta.Fallback.Held.
	//   - A file that replaces one with held versions inherits them: meta.SaveInherited, and
	//     meta.TrashSuccessorLink.Heir.
	//   - A retried task waits for the tasks that it follows: plane.Requeue.
	//   - The log names the peer that keeps room for a large task: plane.KeepRoom, and plane.Reply.Room.
	//   - Tasks have labels, and the end of an attempt has the notes of dfs: plane.Spec.Label and plane.Ending.Notes.
	//   - One request reads spans of many extents: remote.Store.LendBatch.
	//   - A request about many extents can ask only for the index: upkeep.KindExamineMany.
	TrueResults uint32 = 25

	// SafeDefaults adds rules with which the defaults lose nothing and expose nothing, and jobs do what was asked.
	//   - A directory records when it was last moved: meta.Inode.MovedAt.
	//   - Tasks get Slurm's variables, and its files for output: plane.Spec.Slurm, ErrorLog and LogMode.
	//   - The end of an attempt tells whether its program has read the empty standard input: plane.Ending.Stdin.
	//   - A retry can change the limits of a task: plane.RetryWith, and plane.Spec.RetryCPUs.
	//   - A member's task has the member's name, whose quota it uses: plane.Spec.Login.
	//   - An upload to a peer without a mount can keep its date: admin.FileAsk.Mtime.
	//   - A task's output travels between peers as plain bytes: planehost.KindSmallOutput and KindLargeOutput.
	SafeDefaults uint32 = 26

	// Cooperation adds rules with which programs on several machines work together as they do on one.
	//   - The log says which deleted files are still open: meta.MarkOpenDeleted.
	//   - Only stored blocks make a write wait for the trash: meta.TrashState.DroppedAt and InlineBlocks.
	//   - Renames, links and restores leave records: meta.MoveRecord, DropMoves, Inode.Created and RecordedSince.
	//   - The trash marks hard links, and a replaced symbolic link has a successor: meta.TrashEntry.IsHardLink.
	//   - While snapshots exist, a deleted inode leaves a tombstone: meta.PruneHistory.Tombstones.
	//   - The followers of a failed task are accepted as cancelled, and a retry revives them: plane.Revive,
	//     plane.Task.Revivable and Retried. plane.Requeue accepts a redundant retry.
	//   - A flock on a directory becomes a lock in the log and in the ledger.
	//   - Job scripts find srun, and can have several tasks: runner.Job.Slurm.
	//   - Permits outlast a reload of the daemon: plane.RenewFor.
	//   - A tree can have write-back caching: meta.SetWriteBack and message.RecallRequest.Tree. A late commit does not
	//     yield to writes from before its mount acquired the file.
	//   - A higher replica count reaches existing files at once: meta.RaisedDirs.
	Cooperation uint32 = 27

	// Level28 is the level of the next release.
	//   - The state records the events about full quotas: state.SetQuotaAlarm.
	//   - A directory can be exempt from later write-back rules above it: meta.WriteBackOff.
	//   - Admins ask who keeps a mount busy: driveadmin.KindMountLoad. Only the two peers need this level.
	//   - An inode that leaves the path of a deleted one is recorded in the tombstone of that one. Tombstones have an
	//     index by name.
	//   - The state notes data that survives fewer failures than its layout: meta.LayoutLag and RecordLayoutLag.
	//   - The records of a removed member's backups keep its name: state.StoredBackup.
	//   - A task has its submitter's limit on open files: plane.RunOptions.OpenFiles.
	//   - Tasks can run outside the sandbox, and have GPUs: plane.Spec.NoSandbox, GPUs and GPUType, and RecordMachine.
	//   - An attempt names its GPUs: plane.Take.Cards.
	//   - A batch stops after a number of failures: plane.Spec.MaxFailures and Sweep, and plane.ResetFailures.
	//   - A task can follow the end of others, and name its output by its id: plane.Spec.AfterAny and OutPattern.
	//   - An ending names its signal, and counts the replaced files: plane.Ending.Signal and Replaced.
	//   - Users have run limits: plane.OfCPUs and three more in plane.SetQuota, plane.AccountLoad and plane.Task.Quota.
	//   - The state has daily totals of each owner's tasks: plane.Usage.
	Level28 uint32 = 28

	Floor  = Cooperation // the level of the last release, and the lowest at which this program serves
	Newest = Level28     // the highest level that this program understands
)

// FormatLevelSource returns the level of the cluster as known to this peer. The level never goes down. state.Machine is
// a FormatLevelSource.
type FormatLevelSource interface{ Level() uint32 }
