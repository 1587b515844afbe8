package writeback

import (
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
)

// FlushAction is the next thing to do for a flush. The caller (fs/vfs) carries it out, and passes the answer to Step.
type FlushAction interface{ action() }

type (
	// AwaitFlush: wait until another flush of the file has made progress. Answer with nil, or with ActionStopped if the
	// wait was aborted.
	AwaitFlush struct{}

	// AwaitFlushWithTimeout is AwaitFlush with a time limit. Answer with FlushWaitTimedOut if that time has passed.
	AwaitFlushWithTimeout struct{ For time.Duration }

	// QueryCommitOutcome: find out whether an earlier Commit op, whose answer was lost, was applied. Answer with
	// CommitOutcomeResult.
	QueryCommitOutcome struct{ Commit meta.UnknownOutcome }

	// MergePages: carry out merges until File.NextMerge has none left. Answer with nil.
	MergePages struct{}

	// ReadFileState: read the newest state of the file. Answer with FileStateResult.
	ReadFileState struct{ flush *Flush }

	// FetchBlocks: read existing blocks of the file. Only whole blocks can be stored, so a flush that overwrites some
	// bytes of a block needs the block's other bytes. Answer with FetchResult.
	FetchBlocks struct{ Blocks []PartialBlock }

	// PlacePayloads: store bytes at peers. Each Payload becomes one or more extents. Answer with
	// PayloadPlacementResult.
	PlacePayloads struct {
		Payloads []Payload
		Layout   placement.Layout
		WithSync bool   // sync the extents before the answer
		Session  uint64 // the session that owns the extents until they are committed
		Size     int64  // size of the file after the flush; a tiny file may be stored in its inode
		Promised bool   // a close has reported success for some of the bytes, so fewer copies are better than none
		// MayLog says that the only payload is small, and may travel in the commit instead; see
		// PayloadPlacementResult.Logged.
		MayLog bool
		// MayLogIfCheap is like MayLog, but only if no member behind a slow link gets the log. It is set for the close
		// of a new file, and a copy of a tree would otherwise send all its small files to that member.
		MayLogIfCheap bool
	}

	// SyncExtents: sync the extents at these locations, which were stored after RestartMark. Answer with SyncResult.
	SyncExtents struct {
		Locations   []placement.ExtentLocation
		RestartMark uint64
	}

	// ProposeCommit: propose Op to the log, which must refuse it if Session has ended. Answer with ProposeResult.
	ProposeCommit struct {
		Op      meta.Commit
		Session uint64
	}

	// FenceHandles: make the file's open handles and its next fsync fail, because its uncommitted changes will go into
	// a conflict copy. Answer with FenceResult.
	FenceHandles struct{}

	// DivertToConflictCopy: put the changes into a conflict copy, because the file has newer bytes. Answer with
	// ConflictCopyDone.
	DivertToConflictCopy struct {
		Changes Changes
		To      *ConflictCopy
		More    bool // later flushes add to the same copy
	}

	// EndFlush: the flush has ended.
	EndFlush struct {
		Err     error
		Dropped bool           // the flush failed, and its bytes were dropped instead of being kept for a retry
		Discard []StoredExtent // extents that the flush stored but did not commit; the caller deletes them
	}
)

func (AwaitFlush) action()            {}
func (AwaitFlushWithTimeout) action() {}
func (QueryCommitOutcome) action()    {}
func (MergePages) action()            {}
func (ReadFileState) action()         {}
func (FetchBlocks) action()           {}
func (PlacePayloads) action()         {}
func (SyncExtents) action()           {}
func (ProposeCommit) action()         {}
func (FenceHandles) action()          {}
func (DivertToConflictCopy) action()  {}
func (EndFlush) action()              {}

// ActionResult is the answer to a FlushAction.
type ActionResult interface{ result() }

type (
	// ActionStopped answers any action that failed or was given up.
	ActionStopped struct {
		Err  error
		Gone bool // the file no longer exists
	}

	// FlushWaitTimedOut answers AwaitFlushWithTimeout.
	FlushWaitTimedOut struct{}

	// CommitOutcomeResult answers QueryCommitOutcome. If Err is set, it is still unknown whether the op was applied. If
	// Err is fault.Ended, that can never be found out.
	CommitOutcomeResult struct {
		Happened bool
		Index    uint64 // log index of the op; 0 if every view from now on contains the op
		Err      error
	}

	// FileStateResult answers ReadFileState.
	FileStateResult struct {
		Index    uint64 // log index of the state that was read
		Inode    meta.Inode
		Writers  Writers
		Replaced extent.Map // the blocks that the flush replaces; see ReadFileState.ReplacedBlocks
		// Blocks has the current extent of each block that ReadFileState.PartialBlocks lists. It is zero for a hole.
		Blocks []extent.Extent
	}

	// FetchResult answers FetchBlocks. Missed has the file offsets of the blocks that could not be read, because they
	// were freed or moved meanwhile. All other blocks have been read into their PartialBlock.Block.
	FetchResult struct{ Missed []int64 }

	// PayloadPlacementResult answers PlacePayloads. Even if Err is set, some payloads may have been stored.
	PayloadPlacementResult struct {
		Payloads    [][]extent.Extent        // each payload's extents, with offsets from its start; nil if it failed
		Notes       []blockstore.ExtentOwner // for each payload, the note that was stored with its extents
		RestartMark uint64                   // vfs.PeerExtentSyncer.RestartMark from before the extents were stored
		Err         error
		// Logged is set if no peer was asked. The commit must carry this extent, which counts as synced then.
		Logged *blockstore.Extent
	}

	// FenceResult answers FenceHandles.
	FenceResult struct{}

	// ConflictCopyDone answers DivertToConflictCopy.
	ConflictCopyDone struct{}

	// SyncResult answers SyncExtents.
	SyncResult struct{ Outcome SyncOutcome }

	// ProposeResult answers ProposeCommit.
	ProposeResult struct {
		Result  meta.Result
		Err     error
		Gone    bool // the file no longer exists
		Visible bool // every view from now on contains the op, so it needs no overlay
	}
)

func (ActionStopped) result()          {}
func (FlushWaitTimedOut) result()      {}
func (CommitOutcomeResult) result()    {}
func (FileStateResult) result()        {}
func (FetchResult) result()            {}
func (PayloadPlacementResult) result() {}
func (FenceResult) result()            {}
func (ConflictCopyDone) result()       {}
func (SyncResult) result()             {}
func (ProposeResult) result()          {}

// PartialBlock is an existing block of which the flush overwrites only some bytes, and so must read the others.
type PartialBlock struct {
	extent.Extent
	Block      []byte // FetchBlocks reads the content into this buffer
	ValidBytes int64  // so many bytes at the start of the block belong to the file; the rest counts as zeros
}

// StoredExtent is an extent and the note with which it was stored.
type StoredExtent struct {
	extent.Extent
	Note blockstore.ExtentOwner
}
