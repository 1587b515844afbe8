package node

import (
	"context"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/cluster"
	"dfs/cluster/fault"
	"dfs/net/wire"
)

const (
	kindExamine   = wire.KindAdmin + 9
	examineWithin = 10 * time.Second // enough for 4 MiB from a slow disk
)

// examine asks a peer which blocks of an extent its store has.
type examine struct {
	Extent blockstore.ID
	Quick  bool // do not read the blocks
}

// examined is its answer.
type examined struct{ Live, Bad blockset.Set }

func (*examine) Kind() wire.Kind { return kindExamine }
func (m *examine) Append(b []byte) []byte {
	return wire.AppendBool(append(b, m.Extent[:]...), m.Quick)
}
func (m *examine) Decode(b []byte) error {
	r := wire.NewReader(b)
	copy(m.Extent[:], r.Fixed(len(m.Extent)))
	m.Quick = r.Bool()
	return r.Done()
}

func (*examined) Kind() wire.Kind          { return kindExamine }
func (m *examined) Append(b []byte) []byte { return m.Bad.Append(m.Live.Append(b)) }
func (m *examined) Decode(b []byte) (err error) {
	r := wire.NewReader(b)
	if m.Live, err = blockset.Read(r, blockstore.MaxBlocks); err != nil {
		return err
	}
	if m.Bad, err = blockset.Read(r, blockstore.MaxBlocks); err != nil {
		return err
	}
	return r.Done()
}

func (u *upkeep) serveExamine(ctx context.Context, _ cluster.PeerID, _ wire.Kind, body wire.Body) (wire.Message,
	error) {
	var m examine
	if err := body.Into(&m); err != nil {
		return nil, err
	}
	return u.examineHere(ctx, m)
}

func (u *upkeep) examineHere(ctx context.Context, m examine) (*examined, error) {
	if m.Quick {
		live, err := u.blocks.Live(ctx, m.Extent)
		return &examined{Live: live}, err
	}
	c, err := u.blocks.Examine(ctx, m.Extent)
	if c.Bad.Len() > 0 {
		u.healer.Suspect(m.Extent, 0) // that read may have used checksums in memory and missed the damage
	}
	return &examined{c.Live, c.Bad}, err
}

// holds asks a member which blocks of an extent it has. It returns fault.Unreachable if the member does not answer.
func (u *upkeep) holds(ctx context.Context, p cluster.PeerID, m examine) (*examined, error) {
	if p == u.id.ID() {
		return u.examineHere(ctx, m)
	}
	if _, ok := u.roster.Member(p); !ok {
		return &examined{}, nil // the replicas of a former member are gone
	}
	ctx, cancel := context.WithTimeout(ctx, examineWithin)
	defer cancel()
	var reply examined
	if err := u.net.Call(ctx, p, &m, &reply); err != nil {
		return nil, fault.Because("examine", fault.Unreachable, err)
	}
	return &reply, nil
}
