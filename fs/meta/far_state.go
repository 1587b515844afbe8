package meta

import (
	"cmp"
	"math"
	"slices"
	"time"

	"dfs/cluster/state"
	"dfs/net/cluster"
	"dfs/net/wire"
)

// A far peer gets the log at once, but the bytes of files only later. So if the near peers, called the home, are lost,
// the far peer may have neither the old nor the new contents of a file. A far state prevents that. It is a snapshot of
// the whole drive that has no name, and it stays until the far peers have all bytes of the next one.
//
// The ops in far_state_*.go take and advance far states. far_keep_far_only.go frees their old bytes on the near peers.

// FarState is an internal snapshot of the whole drive, with the far peers that have its bytes.
type FarState struct {
	Snapshot
	Index   uint64           // of the log entry that took it
	Holders []cluster.PeerID // peers that have synced all its bytes, and know that
	Gapped  []cluster.PeerID // the holders that may have lost some bytes since
	// Stored lists the peers that have all its bytes. Such a peer becomes a holder only when its own log says so,
	// because that log decides which states are offered after the loss of the home.
	Stored []cluster.PeerID
}

// OfferingPeers returns the peers that can offer s after the loss of the home: those in Holders or Stored.
func (s *FarState) OfferingPeers() []cluster.PeerID {
	return slices.Concat(s.Holders, withoutPeers(s.Stored, s.Holders))
}

// IsCompleteOn reports whether a peer has all bytes of s, apart from those that their layouts keep on the near peers.
func (s *FarState) IsCompleteOn(peer cluster.PeerID) bool {
	return slices.Contains(s.Holders, peer) && !slices.Contains(s.Gapped, peer)
}

// TakenAt returns the moment that s shows.
func (s *FarState) TakenAt() time.Time { return time.Unix(0, int64(s.Time)).UTC() }

// PublicName returns the name that s gets when it becomes an ordinary snapshot after a loss.
func (s *FarState) PublicName() string {
	return "far-" + s.TakenAt().Format("2006-01-02T15-04-05Z")
}

// FarStates lists the far states of a drive, and says whether another one is due.
type FarStates struct {
	List    []FarState // at most farStatesMax, the older first
	Last    Time       // when the last state was taken, even if it is gone; 0: there never was one
	Wanted  bool       // a RequestFarState waits for another state
	Current bool       // programs have changed nothing since the newest in List was taken
}

const farStatesMax = 2

var farStatesKey = []byte{tag, 'F'}

// isFarState reports whether s is a far state. A far state has no name, and no directory lists it.
func (s Snapshot) isFarState() bool { return s.Name == "" }

func (f *FarStates) fields(codec *wire.FieldCodec) {
	wire.Ints(codec, &f.Last)
	wire.Bools(codec, &f.Wanted)
	wire.List(codec, &f.List, farStatesMax, func(s *FarState) {
		wire.AsUint(codec, &s.slot)
		wire.Uints(codec, &s.Index)
		wire.Peers(codec, &s.Holders, peersMax)
		wire.Peers(codec, &s.Gapped, peersMax)
		wire.Peers(codec, &s.Stored, peersMax)
	})
}

func (f *FarStates) encode() []byte { return wire.AppendFields(nil, f.fields) }

func readFarStates(r stateReader) (f FarStates, err error) {
	found, err := readValue(r, farStatesKey, "far states", f.fields)
	if err != nil || !found {
		return FarStates{}, err
	}

	// The value has only the slots. The snapshots themselves are stored like all others.
	for i, s := range f.List {
		b, _, err := r.Get(snapshotKey(s.slot))
		if err == nil {
			f.List[i].Snapshot, err = decodeSnapshot(s.slot, b)
		}
		if err != nil {
			return FarStates{}, err
		}
	}

	info, err := readSnapshotInfo(r)
	f.Current = info.farStateCurrent
	return f, err
}

// FarStates returns the far states.
func (v *StateView) FarStates() (FarStates, error) { return readFarStates(v.r) }

// Newest returns the newest state, or nil.
func (f *FarStates) Newest() *FarState {
	if len(f.List) == 0 {
		return nil
	}
	return &f.List[len(f.List)-1]
}

// NewestOn returns the newest state of which a peer is a holder, or nil.
func (f *FarStates) NewestOn(peer cluster.PeerID) *FarState {
	for i, s := range slices.Backward(f.List) {
		if slices.Contains(s.Holders, peer) {
			return &f.List[i]
		}
	}
	return nil
}

// Unfinished returns the newest state if it is still being copied, and no peer depends on it. Otherwise it returns nil.
// The caller may drop that state to make room.
func (f *FarStates) Unfinished() *FarState {
	s := f.Newest()
	if s == nil || len(s.Holders) == 0 {
		return s
	}

	// Some peers hold s. It must stay if one of them has no complete older state, or if all holders of the older state
	// have s.
	older := &f.List[0]
	needed := slices.ContainsFunc(s.Holders, func(id cluster.PeerID) bool { return !older.IsCompleteOn(id) })
	if needed || len(withoutPeers(older.Holders, s.Holders)) == 0 {
		return nil
	}
	return s
}

// HasFarState reports whether a far peer has synced all bytes that it should get and that are older than s. Unless
// nothing waits for the peer, it walks over all maps. The whole walk uses one view, because records move between maps.
func (v *StateView) HasFarState(peer cluster.PeerID, s *FarState) (bool, error) {
	// The maps prove nothing while commits from before s are unsynced, or while the peer has missed a sync.
	if lowest, found, err := v.UnsyncedCommits(); err != nil || (found && lowest <= s.Index) {
		return false, err
	}
	if missed, err := v.Missed(peer, 0, 1); err != nil || len(missed) > 0 {
		return false, err
	}

	safety, err := v.Safety()
	if err != nil {
		return false, err
	}
	states, err := v.FarStates()
	if err != nil {
		return false, err
	}

	// A peer that loses the only replica of an extent stays in its record. So the far-only records of a gapped peer
	// prove nothing, and another state must follow if there is room for one.
	mayHaveGaps := slices.Contains(s.Gapped, peer) && len(states.List) < farStatesMax
	from := extentPrefix(0)
	lacks := false

	// If the histogram shows no backlog, only the shadows need the walk, because it leaves out only their records.
	if safety.Late[peer].Extents == 0 {
		from = extentPrefix(shadowSlot.inoOf(0))
	}

	err = scan(v.r, keyPrefix('x'), from, func(k, b []byte) (bool, error) {
		rec, err := decodeRecord(int64(uint64At(k, 10)), b)
		switch {
		case err != nil || rec.bornAfter >= s.Number: // s does not see the record
		case !rec.isFarOnly():
			lacks, err = v.awaitsFarCopy(peer, rec)
		case !rec.hasNoHolder() && (mayHaveGaps || !slices.Contains(rec.Location.Peers, peer)):
			// The peer may lack these far-only bytes. That matters only if s reads their shadow.
			var seenUpto uint64
			_, seenUpto, err = v.fileOfShadow(Ino(uint64At(k, 2)))
			lacks = seenUpto >= s.Number
		}
		return !lacks, err
	})
	return !lacks && err == nil, err
}

// FarOffers returns the states that should be offered to people if only the given peers are left, the older first. It
// returns none unless the home is gone, or bytes were lost before they reached a far peer.
func (v *StateView) FarOffers(survivors []cluster.PeerID) ([]FarState, error) {
	states, err := v.FarStates()
	survivors = sortPeers(slices.Clone(survivors))
	offeredStates := slices.DeleteFunc(states.List, func(s FarState) bool {
		return !anyMember(survivors, s.OfferingPeers())
	})
	if err != nil || len(offeredStates) == 0 {
		return nil, err
	}

	members, err := state.NewView(v.r).Members()
	nearPeerSurvives := slices.ContainsFunc(members, func(m cluster.Member) bool {
		wasFar := slices.ContainsFunc(offeredStates, func(s FarState) bool {
			return slices.Contains(s.OfferingPeers(), m.ID)
		})
		return m.CopyLater == 0 && !wasFar && !m.NoStore && isMember(survivors, m.ID)
	})
	lost, lostErr := v.LostForFar(survivors)
	if err = cmp.Or(err, lostErr); err != nil || (nearPeerSurvives && !lost) {
		return nil, err
	}
	return offeredStates, nil
}

// LostForFar reports whether the survivors lack some data that should have had a far copy. survivors must be sorted.
func (v *StateView) LostForFar(survivors []cluster.PeerID) (lost bool, err error) {
	err = cmp.Or(
		eachBucket(v.r, func(b extentBucket) {
			lost = lost || (!b.goal.MayStayNear() && !b.goal.Version && !anyMember(survivors, b.peers))
		}),
		eachStripeBucket(v.r, func(b stripeBucket) { lost = lost || !b.isReadableFrom(survivors) }))
	return lost, err
}

// InFarStates returns a function that reports whether far peers keep a file for a far state. After an error of the
// store, that function returns true.
func (v *StateView) InFarStates() func(Inode) bool {
	snapshots, listErr := readSnapshots(v.r)
	checker, checkerErr := v.RedundancyChecker()
	membership := newSnapshotMembership(v.r, slices.DeleteFunc(snapshots, func(s Snapshot) bool {
		return !s.isFarState()
	}))
	return func(n Inode) bool {
		seenBy, err := membership.newestContaining(n.Ino, 0, math.MaxUint64)
		return cmp.Or(listErr, checkerErr, err) != nil ||
			(seenBy != 0 && len(checker.FarMembersFor(n.Layout.Goal())) > 0)
	}
}

// onFarStates returns the apply function of an op that changes the far states. It reads them, lets fn change them, and
// stores them.
func onFarStates[T Op](fn func(*opApplier, *FarStates, T) error) func(*opApplier, T) (Result, error) {
	return withoutResult(func(a *opApplier, op T) error {
		states, err := readFarStates(a.tx)
		if err == nil {
			err = fn(a, &states, op)
		}
		if err != nil {
			return err
		}

		info, err := readSnapshotInfo(a.tx)
		info.farStateCurrent = states.Current
		return cmp.Or(err, a.tx.Set(snapshotInfoKey, info.encode()), a.tx.Set(farStatesKey, states.encode()))
	})
}
