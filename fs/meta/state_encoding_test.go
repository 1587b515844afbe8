package meta

import (
	"slices"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/state"
	"dfs/net/cluster"
	"dfs/net/wire/wiretest"
)

// These tests pin the values of the state. The samples of ops are in testdata/level-N.

// storedValues is a state that does not support Scan.
type storedValues struct {
	state.Tx
	byKey map[string][]byte
}

func stateWith(key, value []byte) storedValues {
	return storedValues{byKey: map[string][]byte{string(key): value}}
}

func (s storedValues) Get(key []byte) ([]byte, bool, error) {
	value, found := s.byKey[string(key)]
	return value, found, nil
}

func (s storedValues) Set(key, value []byte) error {
	s.byKey[string(key)] = value
	return nil
}

func (s storedValues) Delete(key []byte) error {
	delete(s.byKey, string(key))
	return nil
}

// decoderOf returns a decoder that gives read a state with the encoded value under key.
func decoderOf[T any](key []byte, read func(stateReader) (T, error)) func([]byte) (T, error) {
	return func(b []byte) (T, error) { return read(stateWith(key, b)) }
}

func TestCountersKeepTheirEncoding(t *testing.T) {
	counters := driveCounters{nextIno: 300, inodes: 2, extents: 3, blocks: 4}
	decode := decoderOf(countersKey, readCounters)

	wiretest.CheckEncoding(t, "counters", counters, driveCounters.encode, decode)
	counters.loggedBlocks = 5
	wiretest.CheckEncoding(t, "counters-logged", counters, driveCounters.encode, decode)
	counters.loggedBlocks = 0
	counters.newestShared = blockstore.ID{6, 7}
	wiretest.CheckEncoding(t, "counters-shared", counters, driveCounters.encode, decode)

	wiretest.CheckEncoding(t, "owner-locks", ownerLockCount{held: 300, waits: 2}, ownerLockCount.encode,
		decodeOwnerCount)
	wiretest.CheckEncoding(t, "quota", quotaTree{parent: 300, blocks: 2, files: 3, maxBytes: NoLimit, maxFiles: 5},
		func(q quotaTree) []byte { return q.encode() }, decodeTree)
}

func TestSnapshotsKeepTheirEncoding(t *testing.T) {
	info := snapshotInfo{lastNumber: 1, lastIndex: 300, lastSlot: 3, newestNumber: 4}
	decodeInfo := decoderOf(snapshotInfoKey, readSnapshotInfo)
	wiretest.CheckEncoding(t, "snapshot-info", info, snapshotInfo.encode, decodeInfo)
	info.farStateCurrent = true
	wiretest.CheckEncoding(t, "snapshot-info-far", info, snapshotInfo.encode, decodeInfo)

	s := Snapshot{Number: 300, Dir: 2, Name: "name", Path: "/path", Time: -3, Scheduled: true, slot: 4, shownSlot: 5}
	decode := func(b []byte) (Snapshot, error) { return decodeSnapshot(4, b) }
	wiretest.CheckEncoding(t, "snapshot", s, Snapshot.encode, decode)
	s.allBacklinked = true
	s.Owner = 1000
	wiretest.CheckEncoding(t, "snapshot-owner", s, Snapshot.encode, decode)
	s.Owner = 0
	s.excludedDirs = "excluded"
	wiretest.CheckEncoding(t, "snapshot-exclusions", s, Snapshot.encode, decode)
}

func TestFarStatesKeepTheirEncoding(t *testing.T) {
	snapshot := Snapshot{Number: 1, slot: 200}
	states := FarStates{Last: -3, Wanted: true, List: []FarState{{
		Snapshot: snapshot,
		Index:    400,
		Holders:  []cluster.PeerID{{5}, {6}},
		Gapped:   []cluster.PeerID{{6}},
		Stored:   []cluster.PeerID{{7}},
	}}}
	decode := func(b []byte) (FarStates, error) {
		stored := stateWith(farStatesKey, b)
		stored.Set(snapshotKey(snapshot.slot), snapshot.encode())
		return readFarStates(stored)
	}

	wiretest.CheckEncoding(t, "far-states", states, func(s FarStates) []byte { return s.encode() }, decode)
}

func TestTrashKeepsItsEncoding(t *testing.T) {
	trash := TrashState{
		Entries:     300,
		Blocks:      2,
		Uptime:      3,
		DroppedAt:   4,
		OverLimitAt: 5,
		GaveWayAt:   6,
		Wanted:      placement.Layout{Copies: 3},
		WantedAt:    7,
		rootRule:    8,
		ruleCount:   9,
	}
	encode := func(s TrashState) []byte { return s.encode() }
	decode := decoderOf(trashStateKey, readTrash)
	wiretest.CheckEncoding(t, "trash", trash, encode, decode)
	trash.WantedLoan = 10
	wiretest.CheckEncoding(t, "trash-loan", trash, encode, decode)
	trash.WantedLoan = 0
	trash.InlineBlocks = 11
	trash.Moves = 12
	wiretest.CheckEncoding(t, "trash-moves", trash, encode, decode)

	entry := TrashEntry{
		Key:        TrashKey{Keep: 1, Index: 2, Op: 3},
		NameInDir:  NameInDir{Dir: 4, Name: "name"},
		Ino:        500,
		Type:       File,
		Time:       -6,
		Uptime:     7,
		DirUID:     8,
		DirGID:     9,
		DirMode:    0o755,
		IsHardLink: true,
	}
	encodeEntry := func(e TrashEntry) []byte { return e.encode() }
	decodeEntry := func(b []byte) (TrashEntry, error) { return decodeTrashEntry(entry.Key, b) }
	wiretest.CheckEncoding(t, "trash-entry", entry, encodeEntry, decodeEntry)
	entry.Origin = RemovalOrigin{Removal: 10, Kind: Superseded}
	entry.By = Remover{User: 11, Peer: cluster.PeerID{12}}
	entry.inheritedLayout = true
	wiretest.CheckEncoding(t, "trash-entry-remover", entry, encodeEntry, decodeEntry)
	entry.TrashSuccessorLink = TrashSuccessorLink{Successor: 13, Document: 14, SavedAs: "saved", Heir: 15}
	entry.inVersionIndex = true
	wiretest.CheckEncoding(t, "trash-entry-version", entry, encodeEntry, decodeEntry)
}

func TestStripeKeepsItsEncoding(t *testing.T) {
	stripe := Stripe{ID: blockstore.ID{1}, Data: 2, Parity: 1, Blocks: 300, Live: 4, Peers: []cluster.PeerID{{5}, {6}}}
	encode := func(s Stripe) []byte { return s.append(nil) }
	decode := func(b []byte) (Stripe, error) { return decodeStripe(stripe.ID, b) }

	wiretest.CheckEncoding(t, "stripe", stripe, encode, decode)
	stripe.Key = 7
	wiretest.CheckEncoding(t, "stripe-sealed", stripe, encode, decode)
	stripe.Far = []cluster.PeerID{{8}}
	wiretest.CheckEncoding(t, "stripe-far", stripe, encode, decode)
}

func TestUnsyncedCommitsKeepTheirEncoding(t *testing.T) {
	peers := []cluster.PeerID{{1}, {2}}
	spans := []blockstore.Span{{Extent: blockstore.ID{3}, First: 400, Count: 5}, {Extent: blockstore.ID{6}, Count: 7}}
	wiretest.CheckEncoding(t, "freed-spans", spans, encodeSpans, decodeSpans)

	commit := unsyncedCommit{peers: peers}
	wiretest.CheckEncoding(t, "unsynced", commit, unsyncedCommit.encode, decodeUnsyncedCommit)
	commit.from = 512
	commit.to = 4096
	wiretest.CheckEncoding(t, "unsynced-append", commit, unsyncedCommit.encode, decodeUnsyncedCommit)

	part := unsyncedCommitPart{index: 8, op: 9, number: 10, ino: 1100, peers: peers, replaced: []FreedSpan{
		{Span: spans[0], Peers: peers},
		{Span: spans[1], Peers: peers, shared: true},
		{Span: spans[1], Peers: peers[:1]},
	}}
	decode := func(b []byte) (unsyncedCommitPart, error) { return decodeUnsyncedPart(unsyncedKey(8, 9, 10), b) }
	wiretest.CheckEncoding(t, "unsynced-part", part, unsyncedCommitPart.encode, decode)
}

func TestTailChecksKeepTheirEncoding(t *testing.T) {
	const ino = 2
	member := cluster.PeerID{1}
	checks := PowerCutTailChecks{{
		DataGen:      300,
		Writer:       4,
		Lost:         5,
		Waiting:      []cluster.PeerID{member},
		from:         6,
		to:           7,
		minBornAfter: 8,
		newestExtent: blockstore.ID{9},
		fsynced:      true,
	}}
	encode := func(checks PowerCutTailChecks) []byte {
		stored := stateWith(nil, nil)
		if err := (&opApplier{tx: stored}).putTailChecks(ino, slices.Clone(checks)); err != nil {
			t.Fatal(err)
		}
		return stored.byKey[string(tailChecksKey(ino))]
	}
	decode := func(b []byte) (PowerCutTailChecks, error) {
		stored := stateWith(tailChecksKey(ino), b)
		stored.Set(membersKey, append([]byte{1}, member[:]...))
		return getTailChecks(stored, ino)
	}

	wiretest.CheckEncoding(t, "tail-checks", checks, encode, decode)
}

func TestInodeKeepsItsEncodings(t *testing.T) {
	small := Inode{
		Ino:        300,
		Type:       File,
		Mode:       0o644,
		UID:        1000,
		GID:        1000,
		Nlink:      1,
		Size:       3,
		Blocks:     1,
		Atime:      1 << 60,
		Btime:      1 << 60,
		Mtime:      1<<60 + 5,
		Ctime:      1<<60 + 5,
		Changed:    8,
		DataGen:    7,
		Writer:     9,
		inline:     "abc",
		inlineSalt: 10,
	}
	linked := small
	linked.backlink = backlink{dir: 11, cursor: 1 << 60}.truncated()
	linked.DataTime = linked.Mtime

	full := small
	full.GID = 12
	full.Nlink = 13
	full.Size = 14
	full.Blocks = 15
	full.Atime = 16
	full.Ctime = 17
	full.Rdev = 18
	full.TruncGen = 19
	full.DelegatedTo = 20
	full.Parent = 21
	full.Target = "target"
	full.Layout = placement.Layout{Data: 4, Parity: 2, Zones: 3, UnitBlocks: 8}
	full.Special = 1
	full.Xattrs = 22
	full.xattrBytes = 23
	full.Flags = 2
	full.hasFoldedKeys = true
	full.truncationsLeft = 24
	full.doomedBlocks = 25
	full.blocksTooHigh = true
	full.inlineAge = 26
	full.backlink = backlink{dir: 27, cursor: 28}
	full.Tree = 29
	full.trash = inodeTrashFields{30, 31, 32}
	full.lastChangers = lastChangers{33, 34, 35, true, 36}
	full.lineage = fileLineage{37, fileIdentity{38, 39, true}, "names", false}
	full.Loss = FileStampAfterTailLoss{40, 41}
	full.Shared = 42
	full.saveTracking = saveTracking{43, 44, 45, true, false, 46, 47}
	full.Aside = MovedAside{48, NameInDir{49, "former"}, 50, 51, Remover{52, cluster.PeerID{53}}}
	full.DataTime = 54
	full.MovedAt = 55
	full.created = 56
	full.recordedSince = 57

	encodeFull := func(n Inode) []byte { return appendInode(nil, n) }
	encodeCompact := func(n Inode) []byte { return appendCompactInode(nil, &n) }
	decode := func(b []byte) (Inode, error) { return decodeInode(small.Ino, b) }
	for name, n := range map[string]Inode{"small": small, "linked": linked, "all-fields": full} {
		wiretest.CheckEncoding(t, "inode-"+name, n, encodeFull, decode)
		wiretest.CheckEncoding(t, "compact-inode-"+name, n, encodeCompact, decode)
	}
}
