package meta

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// EndCheck collects the holders' reports on the unsynced end of a file (unsyncedend.go). It outlasts the file's
// unsynced commits, because a holder may stay off for days. A change of the file's bytes makes it void.
type EndCheck struct {
	From    int64            // where the unsynced end begins
	Lost    int64            // offset of the first piece that all its holders lack; SizeMax: none
	Waiting []cluster.PeerID // peers that have not reported
	dataGen uint64
}

func endCheckKey(i Ino) []byte { return be(prefix('U'), uint64(i)) }

// getEndCheck returns the check of a file, unless it is void or has no work left.
func getEndCheck(r reader, n *Inode) (c EndCheck, open bool, err error) {
	b, there, err := r.Get(endCheckKey(n.Ino))
	if err != nil || !there {
		return c, false, err
	}
	d := wire.NewReader(b)
	c = EndCheck{From: d.Int(), Lost: d.Int(), dataGen: d.Uint(), Waiting: readPeers(d, peersMax)}
	members, err := readMembers(r)
	if err == nil {
		members, err = withDead(r, members)
	}
	c.Waiting = slices.DeleteFunc(c.Waiting, func(p cluster.PeerID) bool { return !isMember(members, p) })
	return c, c.dataGen == n.DataGen && c.unfinished(n), cmp.Or(err, corrupt("check of an end", d.Done()))
}

func (c EndCheck) unfinished(n *Inode) bool {
	return c.Lost < n.Size || c.From < n.Size && len(c.Waiting) > 0
}

func (a *apply) putEndCheck(n *node, c EndCheck) error {
	if !c.unfinished(&n.Inode) {
		return a.tx.Delete(endCheckKey(n.Ino))
	}
	b := wire.AppendUint(wire.AppendInt(wire.AppendInt(nil, c.From), c.Lost), n.DataGen)
	return a.tx.Set(endCheckKey(n.Ino), appendPeers(b, c.Waiting))
}

// EndCheck returns the open check of a file, or else the one that a ReportEnd would begin.
func (v *Image) EndCheck(st Inode) (c EndCheck, open bool, err error) { return endCheckOf(v.r, &st) }

// EndChecked implements View.
func (v *Image) EndChecked(st Inode) (bool, error) {
	_, open, err := getEndCheck(v.r, &st)
	return open, err
}

func endCheckOf(r reader, n *Inode) (c EndCheck, open bool, err error) {
	if c, open, err = getEndCheck(r, n); open || err != nil {
		return c, open, err
	}
	end, err := unsyncedEnd(r, n, DropMax)
	c = EndCheck{From: n.Size, Lost: SizeMax}
	for _, g := range end {
		c.From, c.Waiting = min(c.From, g.from), sortPeers(append(c.Waiting, g.peers...))
	}
	return c, false, err
}

// CheckedEnds returns, in order, up to limit inodes after the given one that have an EndCheck, also a void one.
func (v *Image) CheckedEnds(after Ino, limit int) ([]Ino, error) {
	return v.inos(prefix('U'), endCheckKey(after+1), 2, limit)
}

// ReportEnd says which pieces of a file's unsynced end a peer lacks. It begins the file's EndCheck, or drops a void
// one. The peer leaves the locations of the pieces. If it is the last holder of one, that piece is lost.
//
// fault.Conflict: the file has changed since the peer has looked.
type ReportEnd struct {
	Ino     Ino
	DataGen uint64
	Peer    cluster.PeerID
	Missing []extent.Extent // at most ReportMax
	Final   bool            // the peer has nothing more to report
}

// ReportMax limits the writes of a ReportEnd. It is part of the format.
const ReportMax = 128

func (ReportEnd) kind() *kind { return reportEndOp }

var reportEndOp = describe(spec[ReportEnd]{
	number: 106, name: "report on an unsynced end", level: level.Programs, Traits: upkeep,
	sender: admins, readerMay: func(o ReportEnd, c state.Context) bool { return o.Peer == c.Peer },
	fields: func(f *wire.Fields, o *ReportEnd) {
		wire.Uints(f, &o.Ino)
		wire.Uints(f, &o.DataGen)
		wire.Fixed(f, o.Peer[:])
		wire.Field(f, &o.Missing, appendExtents, readExtents)
		wire.Bools(f, &o.Final)
	},
	apply: plain((*apply).reportEnd),
})

func (a *apply) reportEnd(op ReportEnd) error {
	n, err := a.node(op.Ino)
	switch {
	case err != nil:
		return err
	case n == nil:
		return a.tx.Delete(endCheckKey(op.Ino))
	case len(op.Missing) > ReportMax:
		return fault.New("report", fault.TooBig, "%d pieces", len(op.Missing))
	case n.DataGen != op.DataGen:
		return fault.New("report", fault.Conflict, "inode %d has changed", n.Ino)
	}
	c, _, err := endCheckOf(a.tx, &n.Inode)
	if err != nil {
		return err
	}
	reporter := []cluster.PeerID{op.Peer}
	for _, e := range op.Missing {
		rec, there, err := a.record(n.Ino, e.End())
		if err != nil {
			return err
		}
		if !there || rec.Span != e.Span || rec.Off < c.From || !slices.Contains(rec.Location.Peers, op.Peer) {
			return fault.New("report", fault.Conflict, "inode %d changed at %d", n.Ino, e.Off)
		}
		rest := rec.Extent
		if rest.Location.Peers = without(rest.Location.Peers, reporter); len(rest.Location.Peers) == 0 {
			c.Lost = min(c.Lost, rec.Off)
			continue
		}
		withdraw := Replace{Ino: n.Ino, Old: extent.Map{rec.Extent}, New: extent.Map{rest}}
		if err := a.replace(withdraw, a.addNew, false); err != nil {
			return err
		}
	}
	if op.Final {
		c.Waiting = without(c.Waiting, reporter)
	}
	return a.putEndCheck(n, c)
}

// CutEnd truncates a file at EndCheck.Lost. The state has all the proof, so every peer may propose it.
//
// fault.Conflict: nothing is lost, the file is delegated, or its writer has not ended.
type CutEnd struct{ Ino Ino }

func (CutEnd) kind() *kind { return cutEndOp }

var cutEndOp = describe(spec[CutEnd]{
	number: 107, name: "cut off a lost end", level: level.Programs, Traits: Traits{Contents, FitsAlways, Proposed},
	sender: admins, readerMay: func(CutEnd, state.Context) bool { return true },
	touches: func(o CutEnd) Touched { return Touched{Inos: []Ino{o.Ino}} },
	fields:  func(f *wire.Fields, o *CutEnd) { wire.Uints(f, &o.Ino) },
	apply:   plain((*apply).cutEnd),
})

func (a *apply) cutEnd(op CutEnd) error {
	n, err := a.file(op.Ino)
	if err != nil {
		return err
	}
	a.subject = n
	c, open, err := getEndCheck(a.tx, &n.Inode)
	if err != nil {
		return err
	}
	ended, err := writerEnded(a.tx, &n.Inode)
	if err != nil {
		return err
	}
	if !open || c.Lost >= n.Size || !ended || n.DelegatedTo != 0 {
		return fault.New("cut", fault.Conflict, "inode %d has no lost end, or is in use", n.Ino)
	}
	writer := CutWriter(n.Writer)
	if err := a.setSize(n, SetAttr{Size: c.Lost, Time: n.Mtime}); err != nil {
		return err
	}
	a.setWriteTimes(n, n.Mtime, Time(a.c.Time))
	n.Writer, n.replay.holder = writer, 0
	return a.putEndCheck(n, c) // another holder may have lost an earlier piece
}

// CutWriter returns the Writer that CutEnd gives to a file of this session. Every mount takes it for another session,
// but the writer can recognize its loss.
func CutWriter(session uint64) uint64 { return math.MaxUint32<<32 | session }

// LostEnd reports whether the last change of the file's bytes was a CutEnd.
func (n *Inode) LostEnd() bool { return n.Writer == CutWriter(n.Writer) }

// WriterEnded reports whether the session that last wrote to a file has ended. Until then its programs may count on
// the bytes, and must get an error instead of a shorter file.
func (v *Image) WriterEnded(st Inode) (bool, error) { return writerEnded(v.r, &st) }

func writerEnded(r reader, n *Inode) (bool, error) {
	_, err := state.NewView(r).Session(n.Writer)
	if errors.Is(err, fault.NotExist) {
		return true, nil
	}
	return false, err
}
