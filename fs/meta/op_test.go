package meta

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/fs/lock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// sampleOps returns one op of each kind with all fields set.
func sampleOps() []Op {
	p, q := cluster.PeerID{1, 2}, cluster.PeerID{3}
	l := placement.ExtentLocation{Data: 1, Peers: []cluster.PeerID{p, q}}
	extents := []extent.Extent{
		{Off: 512, Span: blockstore.Span{Extent: blockstore.ID{9}, First: 3, Count: 4}, Location: l},
		{Off: 5120, Span: blockstore.Span{Extent: blockstore.ID{8}, Count: 1}, Location: l, Tail: 77},
		{
			Off:      8192,
			Span:     blockstore.Span{Extent: blockstore.ID{7}, Count: 1},
			Location: placement.ExtentLocation{Data: 1, Peers: []cluster.PeerID{q}},
		},
	}
	set := SetAttr{
		Ino:    3,
		Mask:   1<<11 - 1,
		Mode:   0o644,
		UID:    1,
		GID:    2,
		Size:   4,
		Atime:  5,
		Mtime:  6,
		Ctime:  -7,
		Layout: placement.Layout{Copies: 3},
		Time:   8,
		Flags:  Hidden,
		Btime:  -9,
	}

	return []Op{
		Create{
			Dir:      1,
			Name:     "n",
			Type:     CharDev,
			Mode:     0o7777,
			UID:      1,
			GID:      2,
			Rdev:     3,
			Target:   "t",
			Time:     -4,
			Delegate: true,
		},
		Link{Ino: 1 << 60, Dir: 2, Name: "n", Time: 3},
		Unlink{Dir: 1, Name: strings.Repeat("x", 255), Time: 2},
		Rmdir{Dir: 1, Name: "n", Time: 2},
		Rename{OldDir: 1, OldName: "a", NewDir: 2, NewName: "b", Flags: 2, Time: 3},
		set,
		Commit{
			Ino:           1,
			Edges:         []ReadModifyWriteBlock{{Off: 512, Span: extents[0].Span}, {Off: 9}},
			TruncGen:      2,
			Extents:       extents,
			End:           3,
			Append:        true,
			AppendAt:      4,
			Attrs:         set,
			Mtime:         5,
			EndDelegation: true,
			Synced:        true,
			Time:          6,
		},
		Commit{},
		ConfirmLoggedExtents{Peer: q, Extents: []blockstore.ID{{6}, {7}}},
		EndDelegation{Session: 5, Inos: []Ino{1, 2, 3}},
		ReapOrphans{Inos: []Ino{7}},
		TrimTruncated{Ino: 9},
		MarkCommitsDurable{Marks: []PeerSyncedIndex{{p, 4}, {q, 5}}, Absent: []cluster.PeerID{q}},
		ReplaceExtents{Ino: 4, Old: extents, New: extents[:1]},
		ConfirmFreed{Peer: q, Index: 6},
		FormatDrive{Mode: 0o755, UID: 1, GID: 2, Time: 3},
		PunchHole{Ino: 4, Off: 512, N: 1024, Mtime: 5, Time: 6},
		SetXattr{Ino: 4, Name: "user.n", Value: []byte("v"), Flags: XattrCreate, KillSetgid: true, Time: 5},
		RemoveXattr{Ino: 4, Name: "user.n", Time: 5},
		Lock{
			Ino:  5,
			Lock: lock.Lock{Owner: lock.Owner{ID: 1 << 63}, PID: 7, Write: true, From: 1, End: lock.EndOfAll},
			Wait: true,
			ID:   9,
		},
		Unlock{Ino: 5, Owner: 1 << 63, Whole: true, From: 1, End: lock.EndOfAll, Cancel: 3},
		ReleaseEndedSessionLocks{Session: 1 << 62},
		CloneRange{Src: 4, Dst: 5, SrcOff: 512, DstOff: 1024, N: 99, Mtime: 6, Time: 7},
		MakeStripe{
			Stripe: Stripe{
				ID:     blockstore.ID{9},
				Data:   2,
				Parity: 1,
				Blocks: 8,
				Peers:  []cluster.PeerID{p, q, {4}},
			},
			Pieces: []PackedPiece{{Ino: 7, Off: 512, Span: extents[0].Span, Tail: 3, At: 5}},
		},
		PackSmallFiles{
			Span:     blockstore.Span{Extent: blockstore.ID{8}, Count: 9},
			Location: placement.ExtentLocation{Data: 1, Peers: []cluster.PeerID{p, q}, Key: 2, Blocks: 9},
			Pieces:   []PackedPiece{{Ino: 7, Off: 512, Span: extents[0].Span, Tail: 3, At: 5}},
		},
		MoveShard{Shard: blockstore.ID{9, 15: 2}, From: p, To: q},
	}
}

// releasedOps has the numbers of the ops in the last release.
var releasedOps = []byte{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26,
	27, 28, 29, 30, 31, 32, 60, 61, 62, 63, 65, 70, 71, 72, 75, 76, 80, 81, 90, 91, 92, 97, 105, 106, 107, 108, 115,
	116, 117, 118, 119, 120, 121, 124, 125, 150, 151, 160, 165, 166, 170, 180, 187, 190, 194}

// A field that is missing in an op's codec would be lost on the way to the log.
func TestOpsEncodeEveryField(t *testing.T) {
	for _, kind := range opsByNumber {
		if kind == nil {
			continue
		}
		op := kind.read(wire.NewReader(nil))
		for _, sample := range sampleOps() { // some fields count only together with others
			if sample.kind() == kind && !reflect.ValueOf(sample).IsZero() {
				op = sample
			}
		}

		if _, ok := op.(Batch); ok {
			op = Batch{Peer: cluster.PeerID{1}}
		}
		if _, ok := op.(ConditionalOp); ok {
			op = ConditionalOp{Op: Unlink{}}
		}

		for _, field := range reflect.VisibleFields(reflect.TypeOf(op)) {
			changed := reflect.New(reflect.TypeOf(op)).Elem()
			changed.Set(reflect.ValueOf(op))
			if field.IsExported() && changeValue(changed.FieldByIndex(field.Index)) &&
				bytes.Equal(Encode(changed.Interface().(Op)), Encode(op)) {
				t.Errorf("%T does not encode %s", op, field.Name)
			}
		}
	}
}

// changeValue gives v another value, and reports whether it knows how.
func changeValue(v reflect.Value) bool {
	switch {
	case v.CanInt():
		v.SetInt(v.Int() + 1)
	case v.CanUint():
		v.SetUint(v.Uint() + 1)
	case v.Kind() == reflect.Bool:
		v.SetBool(!v.Bool())
	case v.Kind() == reflect.String:
		v.SetString(v.String() + "x")
	case v.Kind() == reflect.Array:
		return changeValue(v.Index(0))
	case v.Kind() == reflect.Struct:
		return changeValue(v.Field(0))
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() != reflect.Interface:
		v.Set(reflect.MakeSlice(v.Type(), v.Len()+1, v.Len()+1))
	default:
		return false
	}
	return true
}

// Every op has a complete spec. Otherwise it would skip a check, such as that of delegations or of a full disk.
func TestOpsHaveCompleteSpecs(t *testing.T) {
	for _, kind := range opsByNumber {
		if kind == nil {
			continue
		}
		spec := reflect.ValueOf(kind.spec)
		required := []string{"number", "name", "sender", "Effect", "Room", "Route", "fields", "apply"}
		if kind.Effect != Bookkeeping || kind.Route == Batched {
			required = append(required, "touches")
		}
		if kind.sender == users && kind.Effect != Bookkeeping && kind.Effect != AccessTime {
			required = append(required, "userMay")
		}
		for _, name := range required {
			if spec.FieldByName(name).IsZero() {
				t.Errorf("%v lacks %s", spec.Type(), name)
			}
		}
		if !slices.Contains(releasedOps, kind.number) && uint32(spec.FieldByName("level").Uint()) <= level.Floor {
			t.Errorf("%v is new, and released versions do not know it: it needs a later level", spec.Type())
		}
		if !spec.FieldByName("fields").IsNil() && kind.read(wire.NewReader(nil)).kind() != kind {
			t.Errorf("%v has the method kind of another op", spec.Type())
		}
	}
}

func TestOpsSurviveEncodingRoundTrip(t *testing.T) {
	seen := map[byte]bool{}
	for _, op := range sampleOps() {
		seen[op.kind().number] = true
		b := Encode(op)
		got, err := Decode(b)
		if err != nil || !reflect.DeepEqual(got, op) {
			t.Errorf("%T: %+v (%v), want %+v", op, got, err, op)
		}
		for n := range b {
			if _, err := Decode(b[:n]); !errors.Is(err, fault.Invalid) {
				t.Errorf("%T truncated to %d of %d bytes: %v", op, n, len(b), err)
			}
		}
	}
	if len(seen) != 25 {
		t.Errorf("%d kinds of ops", len(seen))
	}
}

// An op of a later version is not mistaken for an invalid one, not even in a batch.
func TestFutureOpsDecodeAsUnknown(t *testing.T) {
	batch := Encode(Batch{Ops: []Op{Link{Ino: 4, Dir: 5, Name: "n"}}})[1:]
	futureBatch := bytes.Clone(batch)
	futureBatch[bytes.IndexByte(futureBatch, linkOp.number)] = 99
	for want, bodies := range map[bool][][]byte{
		true:  {nil, {trimTruncatedOp.number}, Encode(TrimTruncated{Ino: 4})[1:], batch},
		false: {{99}, append(Encode(TrimTruncated{Ino: 4})[1:], 1), futureBatch},
	} {
		for _, b := range bodies {
			if (FSStateMachine{}).Knows(b) != want {
				t.Errorf("%x: known is not %v", b, want)
			}
		}
	}
}

func TestConditionalOpsDoNotNest(t *testing.T) {
	for _, inner := range []Op{ConditionalOp{Op: Unlink{}}, Batch{}} {
		if _, err := Decode(Encode(ConditionalOp{Op: inner})); !errors.Is(err, fault.Invalid) {
			t.Errorf("%T: %v", inner, err)
		}
	}
}

// Optional fields at the end of an op are read back, too.
func TestOptionalOpFieldsSurviveRoundTrip(t *testing.T) {
	for _, op := range []Op{
		Create{Dir: 1, Name: "n", Type: File, Ino: 7},
		Create{Dir: 1, Name: "n", Type: File, Umask: 0o22},
		Create{Dir: 1, Name: "n", Type: File, Ino: 7, Umask: 0o77},
		Unlink{Dir: 1, Name: "n", Origin: RemovalOrigin{7, OwnFile}},
		Rmdir{Dir: 1, Name: "n", Origin: RemovalOrigin{7, Deliberate}},
		sampleLoggedCommit(),
		Commit{Ino: 1, Extents: []extent.Extent{extent.NewInline(7, "tiny")}, End: 4, Time: 5},
		Commit{
			Ino:     1,
			Extents: []extent.Extent{extent.NewInline(7, strings.Repeat("x", extent.InlineMax))},
			Attrs:   SetAttr{Ino: 1, Mask: SetMode},
		},
	} {
		if got, err := Decode(Encode(op)); err != nil || !reflect.DeepEqual(got, op) {
			t.Errorf("%+v (%v), want %+v", got, err, op)
		}
	}
}

func TestInodesSurviveEncodingRoundTrip(t *testing.T) {
	n := Inode{
		Ino:             1,
		Type:            2,
		Mode:            3,
		UID:             4,
		GID:             5,
		Nlink:           6,
		Size:            7,
		Blocks:          8,
		Atime:           9,
		Mtime:           10,
		Ctime:           11,
		Btime:           -12,
		Rdev:            13,
		TruncGen:        14,
		Changed:         15,
		DataGen:         16,
		Writer:          17,
		DelegatedTo:     18,
		Parent:          19,
		Target:          "x",
		Layout:          placement.Layout{Copies: 2},
		truncationsLeft: 3,
		Xattrs:          20,
		Special:         HasCapability,
		xattrBytes:      21,
		Flags:           Archive,
		hasFoldedKeys:   true,
		doomedBlocks:    22,
		blocksTooHigh:   true,
		inline:          "y",
		inlineSalt:      23,
		inlineAge:       24,
		Tree:            28,
		trash:           inodeTrashFields{31, 32, 33},
		backlink:        backlink{25, 1<<61 | 26},
		lastChangers:    lastChangers{34, 35, 36, true, 4},
		lineage:         fileLineage{37, fileIdentity{38, 39, true}, "z", true},
		Loss:            FileStampAfterTailLoss{40, 41},
		Shared:          42,
		saveTracking:    saveTracking{43, 44, 45, true, true, 46, 47},
		Aside:           MovedAside{48, NameInDir{49, "f"}, 50, 52, Remover{53, [20]byte{54}}},
		DataTime:        51,
		MovedAt:         55,
		created:         56,
		recordedSince:   57,
	}

	v := reflect.ValueOf(n)
	for i := range v.NumField() {
		if v.Field(i).IsZero() && v.Type().Field(i).Name != "shownSlot" { // only views set that one
			t.Fatalf("%s is not set", v.Type().Field(i).Name)
		}
	}

	b := appendInode(nil, n)
	if got, err := decodeInode(1, b); err != nil || got != n {
		t.Fatalf("%+v %v", got, err)
	}
	if _, err := decodeInode(1, append(b, b[len(b)-8:]...)); !errors.Is(err, fault.Corrupt) {
		t.Fatalf("a field twice: %v", err)
	}

	for _, n.backlink = range []backlink{{}, n.backlink, n.backlink.truncated()} {
		if got, err := decodeInode(1, appendCompactInode(nil, &n)); err != nil || got != n {
			t.Fatalf("%+v %v", got, err)
		}
	}

	r, err := DecodeResult(state.EncodeResult(appendResult(nil, Result{Index: 4, Inode: n, More: true}), nil))
	if err != nil || r != (Result{4, n, true}) {
		t.Fatalf("%+v %v", r, err)
	}
	if _, err := DecodeResult(state.EncodeResult(nil, fault.Loop)); !errors.Is(err, fault.Loop) {
		t.Fatal(err)
	}
}

// FuzzInode reads any bytes as an inode in a short form. An accepted inode survives a round trip.
func FuzzInode(f *testing.F) {
	f.Add(appendCompactInode(nil, &Inode{
		Type:       File,
		Mode:       0o644,
		UID:        1000,
		GID:        1000,
		Nlink:      1,
		Size:       3,
		Blocks:     1,
		Btime:      1 << 60,
		Mtime:      1<<60 + 5,
		inline:     "abc",
		inlineSalt: 5,
		Changed:    7,
		DataGen:    7,
		Writer:     9,
	}))
	f.Add(appendCompactInode(nil, &Inode{Type: Dir, Mode: 0o755, Nlink: 2, hasFoldedKeys: true, Parent: 1}))
	f.Add(appendCompactInode(nil,
		&Inode{
			Type:     File,
			Nlink:    1,
			Size:     3,
			Blocks:   1,
			inline:   "abc",
			Changed:  7,
			DataGen:  7,
			Writer:   9,
			backlink: backlink{1, 1 << 60}.truncated(),
		}))
	f.Fuzz(func(t *testing.T, b []byte) {
		n, err := decodeInode(5, b)
		if err != nil || b[0] == inodeFormat {
			return
		}
		if got, err := decodeInode(5, appendCompactInode(nil, &n)); err != nil || got != n {
			t.Fatalf("%+v became %+v (%v)", n, got, err)
		}
	})
}

// A decoded op encodes to bytes that decode to the same op.
func FuzzOp(f *testing.F) {
	f.Add([]byte("hourly=24, daily = 7"))
	f.Add(Encode(sampleLoggedCommit())[1:])
	for _, op := range sampleOps() {
		f.Add(Encode(op)[1:])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		checkScheduleRoundTrip(t, string(b))
		op, err := decodeOp(b)
		if err != nil {
			return
		}
		encoded := Encode(op)
		decoded, err := Decode(encoded)
		if err != nil {
			t.Fatalf("%T%+v: %v", op, op, err)
		}
		if !bytes.Equal(Encode(decoded), encoded) {
			t.Fatalf("%+v became %+v", op, decoded)
		}
	})
}

// A random body, applied to a drive with some data, never does more than fail.
func FuzzApply(f *testing.F) {
	for _, op := range sampleOps() {
		f.Add(Encode(op)[1:])
	}

	base := mem.New()
	l, err := NewLocal(base, LocalOptions{Peers: 2})
	if err != nil {
		f.Fatal(err)
	}
	generator := newEntryGenerator(11)
	for range 300 {
		if _, err := l.Propose(Encode(generator.randomOp())); err != nil {
			f.Fatal(err)
		}
	}

	f.Fuzz(func(t *testing.T, b []byte) {
		m := newStateMachine(t, base.Clone())
		p := raft.Proposal{Session: 1, Seq: l.Proposed() + 1, Low: l.Proposed(), Body: append([]byte{tag}, b...)}
		results, err := m.Apply(l.Index()+1, []raft.Proposal{p})
		if (err == nil) != m.Knows(p.Body) {
			t.Fatal(err)
		}
		if err != nil {
			return
		}
		if _, err := DecodeResult(results[0]); errors.Is(err, fault.Corrupt) {
			t.Fatal(err)
		}
	})
}
