package meta

import (
	"slices"

	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// A commit may carry the encrypted bytes of one small extent, which no block store has yet: a logged extent. The map
// names it like any other, with the peers that are to hold it. The state keeps its bytes until each of these peers has
// synced them to its store, and has said so with the op ConfirmLoggedExtents.

const (
	// LoggedExtentBlocksMax is the size of the largest logged extent: 32 KiB. It is part of the format.
	LoggedExtentBlocksMax = 64
	// LoggedBlocksMax is the value of StateView.LoggedBlocks from which mounts log no further extents: 32 MiB.
	LoggedBlocksMax = 1 << 16
	// ConfirmLoggedMax is the most extents in one ConfirmLoggedExtents op.
	ConfirmLoggedMax = 256
)

// LoggedExtentInfo describes a logged extent without its bytes.
type LoggedExtentInfo struct {
	Span    blockstore.Span // the whole extent
	Note    blockstore.ExtentOwner
	Waiting []cluster.PeerID // the peers that have not stored it yet
	Stored  bool             // at least one peer has stored it
}

// chargedBlocks returns how many blocks l counts towards LoggedBlocksMax. Small extents are rounded up, which also
// limits the number of logged extents.
func (l *LoggedExtentInfo) chargedBlocks() uint64 {
	return uint64(max(l.Span.Count, blockstore.RunBlocks))
}

// loggedFields encodes or decodes a logged extent with its bytes, in a Commit and in the state.
func loggedFields(f *wire.FieldCodec, x *blockstore.Extent) {
	wire.Fixed(f, x.ID[:])
	wire.Uint32s(f, &x.Key)
	noteFields(f, &x.Note)
	wire.List(f, &x.Sums, LoggedExtentBlocksMax, func(s *blockstore.Sum) { wire.Uint32s(f, s) })
	wire.CopiedBytes(f, &x.Data, int(blockstore.SealedBytes(LoggedExtentBlocksMax)))
}

func noteFields(f *wire.FieldCodec, n *blockstore.ExtentOwner) {
	wire.Uints(f, &n.Ino, &n.Session)
	wire.Ints(f, &n.Off, &n.Time)
}

func (l *LoggedExtentInfo) fields(f *wire.FieldCodec) {
	wire.Uint32s(f, &l.Span.Count)
	noteFields(f, &l.Note)
	wire.Peers(f, &l.Waiting, peersMax)
	wire.Bools(f, &l.Stored)
}

func loggedKey(id blockstore.ID) []byte     { return append(keyPrefix('L'), id[:]...) }
func loggedInfoKey(id blockstore.ID) []byte { return append(keyPrefix('W'), id[:]...) }

func decodeLoggedInfo(id blockstore.ID, b []byte) (LoggedExtentInfo, error) {
	info := LoggedExtentInfo{Span: blockstore.Span{Extent: id}}
	err := wire.ReadFields(b, info.fields)
	return info, wrapCorrupt("logged extent", err)
}

// getLoggedInfo returns the description of a logged extent. found is false once all its peers have stored it.
func getLoggedInfo(r stateReader, id blockstore.ID) (info LoggedExtentInfo, found bool, err error) {
	b, found, err := r.Get(loggedInfoKey(id))
	if err != nil || !found {
		return info, false, err
	}
	info, err = decodeLoggedInfo(id, b)
	return info, err == nil, err
}

// storeLoggedExtent puts the bytes of a commit's logged extent into the state, with the peers that must store them. It
// does nothing for other commits. The error is fault.Invalid if the bytes do not fit the piece that names them.
func (a *opApplier) storeLoggedExtent(op Commit) error {
	logged := op.Logged
	if logged == nil {
		return nil
	}
	if err := logged.Check(); err != nil {
		return fault.WrapKind("commit", fault.Invalid, err)
	}
	i := slices.IndexFunc(op.Extents, func(e extent.Extent) bool { return e.Span.Extent == logged.ID })
	if i < 0 {
		return fault.New("commit", fault.Invalid, "no piece names the logged extent %v", logged.ID)
	}
	location := op.Extents[i].Location
	if !location.IsSealed() || location.Key != logged.Key || int(location.Blocks) != len(logged.Sums) {
		return fault.New("commit", fault.Invalid, "the logged extent %v does not fit its location", logged.ID)
	}

	// A flush that is committed in several ops sends the extent with each.
	if _, known, err := getLoggedInfo(a.tx, logged.ID); err != nil || known {
		return err
	}

	info := LoggedExtentInfo{
		Span:    blockstore.Span{Extent: logged.ID, Count: location.Blocks},
		Note:    logged.Note,
		Waiting: location.Peers,
	}
	c, err := a.editCounters()
	if err != nil {
		return err
	}

	c.loggedBlocks += info.chargedBlocks()
	if err := a.tx.Set(loggedInfoKey(logged.ID), wire.AppendFields(nil, info.fields)); err != nil {
		return err
	}
	return a.tx.Set(loggedKey(logged.ID), wire.AppendFields(nil, func(f *wire.FieldCodec) { loggedFields(f, logged) }))
}

// dropLoggedExtent deletes the bytes and the description of a logged extent from the state.
func (a *opApplier) dropLoggedExtent(info LoggedExtentInfo) error {
	c, err := a.editCounters()
	if err != nil {
		return err
	}
	c.loggedBlocks -= info.chargedBlocks()
	return a.deleteAll([][]byte{loggedInfoKey(info.Span.Extent), loggedKey(info.Span.Extent)}, nil)
}

// LoggedExtent returns an extent if the state has its bytes, or else nil.
func (v *StateView) LoggedExtent(id blockstore.ID) (*blockstore.Extent, error) {
	b, found, err := v.r.Get(loggedKey(id))
	if err != nil || !found {
		return nil, err
	}
	x := &blockstore.Extent{}
	if err = wire.ReadFields(b, func(f *wire.FieldCodec) { loggedFields(f, x) }); err == nil {
		err = x.Check()
	}
	if err != nil {
		return nil, wrapCorrupt("logged extent", err)
	}
	return x, nil
}

// AwaitsPeer reports whether an extent is logged, and a peer has yet to store it.
func (v *StateView) AwaitsPeer(id blockstore.ID, p cluster.PeerID) (bool, error) {
	info, _, err := getLoggedInfo(v.r, id)
	return slices.Contains(info.Waiting, p), err
}

// LoggedBlocks returns the number of blocks of all logged extents. Each extent counts as at least 4 KiB.
func (v *StateView) LoggedBlocks() (uint64, error) {
	c, err := readCounters(v.r)
	return c.loggedBlocks, err
}

// AllLogged returns the logged extents, oldest first.
func (v *StateView) AllLogged() (list []LoggedExtentInfo, err error) {
	if n, err := v.LoggedBlocks(); err != nil || n == 0 {
		return nil, err
	}
	err = scan(v.r, keyPrefix('W'), nil, func(k, b []byte) (more bool, err error) {
		info, err := decodeLoggedInfo(blockstore.ID(k[2:]), b)
		list = append(list, info)
		return true, err
	})
	return list, err
}
