package upkeep

import (
	"context"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/cluster/level"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

const (
	KindExamine = wire.KindAdmin + 9 // of Examine
	examineLook = 10 * time.Second   // time between two looks whether a peer that has not answered still works
	examineMax  = time.Hour          // without a deadline, the transport would apply its own, of a few seconds
)

// Examine asks a peer which blocks of an extent its store has.
type Examine struct {
	Extent blockstore.ID
	Quick  bool // do not read the blocks, unless the peer suspects them
	Once   bool // an earlier read of the same disk is enough; needs level.NoSurprises
}

// Examined is its answer.
type Examined struct{ Live, Bad blockset.Set }

func (*Examine) Kind() wire.Kind          { return KindExamine }
func (m *Examine) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }
func (m *Examine) Decode(b []byte) error  { return wire.ReadFields(b, m.fields) }

func (m *Examine) fields(f *wire.FieldCodec) {
	wire.Fixed(f, m.Extent[:])
	wire.Bools(f, &m.Quick)
	if f.More(m.Once) {
		wire.Bools(f, &m.Once)
	}
}

func (*Examined) Kind() wire.Kind          { return KindExamine }
func (m *Examined) Append(b []byte) []byte { return m.Bad.Append(m.Live.Append(b)) }
func (m *Examined) Decode(b []byte) error {
	r := wire.NewReader(b)
	if err := m.read(r); err != nil {
		return err
	}
	return r.Done()
}

func (m *Examined) read(r *wire.Reader) (err error) {
	m.Live, err = blockset.Read(r, blockstore.MaxBlocks)
	if err != nil {
		return err
	}
	m.Bad, err = blockset.Read(r, blockstore.MaxBlocks)
	return err
}

// ServeExamine answers Examine.
func (u *Upkeep) ServeExamine(ctx context.Context, _ cluster.PeerID, _ wire.Kind, body wire.Body) (wire.Message,
	error) {
	var m Examine
	if err := body.Into(&m); err != nil {
		return nil, err
	}
	return u.examineHere(ctx, m)
}

func (u *Upkeep) examineHere(ctx context.Context, m Examine) (*Examined, error) {
	if u.Started.Load() && u.Pool.Awaits(m.Extent, u.ID.ID()) {
		u.storing.inARow.Store(0) // see Hurry
	}

	changes := u.changes.Load()
	believed := m.Quick || (m.Once && u.sound.has(m.Extent, changes))
	if believed && !u.Healer.Suspects(m.Extent) {
		live, err := u.Blocks.Live(ctx, m.Extent)
		return &Examined{Live: live}, err
	}

	if bad := u.Healer.Rotten(m.Extent); m.Once && len(bad) > 0 {
		live, err := u.Blocks.Live(ctx, m.Extent)
		return &Examined{live, bad}, err
	}

	u.Scrubber.GiveWay()
	c, err := u.Blocks.Examine(ctx, m.Extent)
	if c.Bad.Len() > 0 {
		u.Healer.Suspect(m.Extent, 0) // that read may have used checksums in memory and missed the damage
	} else if m.Once && err == nil && len(c.Live) > 0 {
		u.sound.add(m.Extent, changes)
	}
	return &Examined{c.Live, c.Bad}, err
}

// Holds asks a member which blocks of an extent it has. It returns fault.Unreachable if the member does not answer.
// A logged extent that waits for the member counts as whole.
func (u *Upkeep) Holds(ctx context.Context, p cluster.PeerID, m Examine) (*Examined, error) {
	waits := u.Pool.Awaits(m.Extent, p)
	has, err := u.askStore(ctx, p, m)
	if _, member := u.Roster.Member(p); err == nil && waits && member && len(has.Live) == 0 {
		has.Live = blockset.Of(0, meta.LoggedBlocks)
	}
	return has, err
}

func (u *Upkeep) askStore(ctx context.Context, p cluster.PeerID, m Examine) (*Examined, error) {
	if p == u.ID.ID() {
		return u.examineHere(ctx, m)
	}
	if _, ok := u.Roster.Member(p); !ok {
		return &Examined{}, nil // the replicas of a former member are gone
	}

	m.Once = m.Once && u.Store.Machine.Level() >= level.NoSurprises
	var reply Examined
	if err := u.callPatiently(ctx, p, &m, &reply); err != nil {
		return nil, fault.Because("examine", fault.Unreachable, err)
	}
	return &reply, nil
}

// ReportBad is SuspectAt for a check, which finds more bad replicas than the queue of reports takes.
func (u *Upkeep) ReportBad(ctx context.Context, p cluster.PeerID, id blockstore.ID) {
	_, member := u.Roster.Member(p)
	if p == u.ID.ID() || (member && u.Net.Call(ctx, p, &suspect{id}, &suspected{}) != nil) {
		u.SuspectAt(p, id)
	}
}

// callPatiently waits for an answer that needs a peer's disk, however slow that is. It gives up when the peer is
// silent, or reports a disk that may never answer.
func (u *Upkeep) callPatiently(ctx context.Context, p cluster.PeerID, req, reply wire.Message) error {
	ctx, cancel := context.WithTimeout(ctx, examineMax)
	defer cancel()
	watch := time.AfterFunc(examineLook, func() {
		for ctx.Err() == nil && !u.Net.Silent(p) && !u.Roster.Stalled(p) && u.Roster.AllHints()[p].DiskTrouble == "" {
			clock.Sleep(ctx, examineLook)
		}
		cancel()
	})
	defer watch.Stop()
	return u.Net.Call(ctx, p, req, reply)
}
