package sim

import (
	"encoding/binary"
	"errors"
	"fmt"

	"dfs/blockstore"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/cluster/state/statetest"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// realMachine is the real state machine behind the log: cluster/state with fs/meta, on a map in memory. With it the
// mounts follow its list of changes, while the checker still uses the stateHistory. So a change that the machine does
// not list shows as a stale answer. The results of the machine are compared with those of the history.
type realMachine struct {
	*state.Machine
	index       uint64 // of the last entry
	setup       uint64 // number of entries before the simulation begins
	lastApplied state.AppliedEntry
	peer        cluster.PeerID
	modes       uint32
}

// Applied implements state.Subscriber.
func (m *realMachine) Applied(applied state.AppliedEntry) { m.lastApplied = applied }

// Reset implements state.Subscriber.
func (m *realMachine) Reset(uint64) {}

// newMachine returns a machine with both directories and a session for each peer, and if necessary with the file for
// appends.
func newMachine(sessions int, appends bool) (*realMachine, error) {
	m := &realMachine{peer: statetest.Member(0).ID}
	var err error
	m.Machine, err = state.New(mem.New(),
		state.Options{Parts: map[byte]state.SubStateMachine{state.TagMeta: meta.FSStateMachine{}}})
	if err != nil {
		return nil, err
	}

	m.Subscribe(m)
	bodies := [][]byte{meta.Encode(meta.FormatDrive{Mode: 0o755}),
		meta.Encode(meta.Create{Dir: meta.Root, Name: "2", Type: meta.Dir, Mode: 0o755})}
	if appends {
		bodies = append(bodies, meta.Encode(meta.Create{Dir: meta.Root, Name: "log", Type: meta.File, Mode: 0o644}))
	}
	bodies = append(bodies, state.Encode(state.Genesis{First: statetest.Member(0)})) // extents are placed on members
	bodies = append(bodies, state.Encode(state.RaiseFormatLevel{Level: level.Newest}))

	for n := range sessions {
		open := state.Encode(state.OpenSession{Peer: cluster.PeerID{byte(n + 1)}})
		if _, err := m.applyProposal(raft.Proposal{Session: uint64(n + 1), Seq: 1, Body: open}); err != nil {
			return nil, err
		}
	}
	for i, body := range bodies {
		if _, err := m.applyProposal(raft.Proposal{Session: 1, Seq: uint64(i + 2), Body: body}); err != nil {
			return nil, err
		}
	}
	m.setup = m.index
	return m, nil
}

// seqsUsed is more than the sequence numbers of a session that newMachine has used.
const seqsUsed = 10

func (m *realMachine) applyProposal(p raft.Proposal) (meta.Result, error) {
	m.index++
	m.lastApplied = state.AppliedEntry{}
	raw, err := m.Apply(m.index, []raft.Proposal{p})
	if err != nil {
		return meta.Result{}, err
	}
	if p.Body[0] == state.TagFacts {
		_, err = state.DecodeResult(raw[0])
		return meta.Result{}, err
	}
	return meta.DecodeResult(raw[0])
}

// toOp converts a change to an op.
func (m *realMachine) toOp(c *change) meta.Op {
	now := meta.Time(m.index + 1)
	switch c.kind {
	case opCreate:
		return meta.Create{Dir: c.dir, Name: c.name, Type: meta.File, Mode: 0o644, Time: now}
	case opLink:
		return meta.Link{Ino: c.ino, Dir: c.dir, Name: c.name, Time: now}
	case opUnlink:
		return meta.Unlink{Dir: c.dir, Name: c.name, Time: now}
	case opRename:
		return meta.Rename{OldDir: c.dir, OldName: c.name, NewDir: c.dir2, NewName: c.name2, Time: now}
	case opChmod:
		m.modes++
		return meta.SetAttr{Ino: c.ino, Mask: meta.SetMode, Mode: m.modes % 0o777, Time: now}
	case opAppend:
		return m.appendOp(c, now)
	}

	op := meta.Commit{Ino: c.ino, Mtime: now, Time: now}
	for b := range blocksPerFile {
		for _, w := range c.writes {
			if w.block != b {
				continue
			}
			var id blockstore.ID
			binary.BigEndian.PutUint64(id[:], m.index+1)
			id[15] = byte(b)
			e := extent.Extent{Off: int64(b) * blockstore.Size, Span: blockstore.Span{Extent: id, Count: 1}}
			e.Location = placement.ExtentLocation{Data: 1, Peers: []cluster.PeerID{m.peer}}
			op.Extents = append(op.Extents, e)
			op.End = e.Off + blockstore.Size
		}
	}
	return op
}

// applyAndCompare applies a change and stores the result in entry. It returns an error if the result differs from that
// of the history.
func (m *realMachine) applyAndCompare(entry *logEntry) error {
	c := entry.change
	if c.kind == opNone {
		m.index++
		_, err := m.Apply(m.index, nil)
		return err
	}

	res, err := m.applyProposal(raft.Proposal{
		Session: c.session,
		Seq:     c.seq + seqsUsed,
		Low:     c.low + seqsUsed,
		Body:    meta.Encode(m.toOp(c)),
	})
	if entry.repeat != nil {
		if err == nil && entry.repeat.failed && c.kind != opRename {
			return fmt.Errorf("%v: the repeat of a change that failed at %d succeeded", c, entry.repeat.effect.Index)
		}
		entry.effect = meta.Change{
			Index:        entry.effect.Index,
			Session:      c.session,
			ShowsEarlier: m.lastApplied.ShowsEarlier,
		}
		if len(m.lastApplied.Changes) > 0 {
			return fmt.Errorf("%v: the repeat of %d had an effect", c, entry.repeat.effect.Index)
		}
		return nil
	}

	isNoOp := err == nil && entry.failed && c.kind == opRename // renaming between two names of one file does nothing
	if (err != nil) != entry.failed && !isNoOp {
		return fmt.Errorf("%v: %v, expected failure: %v", c, err, entry.failed)
	}
	if err != nil && !errors.Is(err, fault.Exist) && !errors.Is(err, fault.NotExist) &&
		!(c.kind == opAppend && errors.Is(err, fault.Conflict)) {
		return err
	}
	if c.kind == opCreate && err == nil && res.Inode.Ino != entry.ino {
		return fmt.Errorf("%v: created inode %d, expected %d", c, res.Inode.Ino, entry.ino)
	}
	if size := int64(c.expectedEnd+len(c.records)) * blockstore.Size; c.kind == opAppend && err == nil &&
		res.Inode.Size != size {
		return fmt.Errorf("%v: the file ends at %d, expected %d", c, res.Inode.Size, size)
	}

	index := entry.effect.Index
	entry.effect = meta.ChangeOf(m.lastApplied)
	entry.effect.Index = index
	entry.effect.Session = c.session
	return nil
}
