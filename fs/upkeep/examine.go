package upkeep

import (
	"context"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

const (
	KindExamine    = wire.KindAdmin + 9 // of Examine
	examinePoll    = 10 * time.Second   // time between two checks whether a peer that has not answered still works
	examineTimeout = time.Hour          // without a deadline, the transport would apply its own, of a few seconds
)

// ExtentHealthRequest asks a peer which blocks of an extent its store has.
type ExtentHealthRequest struct {
	Extent blockstore.ID
	Quick  bool // do not read the blocks, unless the peer suspects them
	Once   bool // an earlier read of the same disk is enough
}

// ExamineReply is its answer.
type ExamineReply struct{ Live, Bad blockset.Set }

func (*ExtentHealthRequest) Kind() wire.Kind          { return KindExamine }
func (r *ExtentHealthRequest) Append(b []byte) []byte { return wire.AppendFields(b, r.fields) }
func (r *ExtentHealthRequest) Decode(b []byte) error  { return wire.ReadFields(b, r.fields) }

func (r *ExtentHealthRequest) fields(f *wire.FieldCodec) {
	wire.Fixed(f, r.Extent[:])
	wire.Bools(f, &r.Quick)
	if f.More(r.Once) {
		wire.Bools(f, &r.Once)
	}
}

func (*ExamineReply) Kind() wire.Kind          { return KindExamine }
func (e *ExamineReply) Append(b []byte) []byte { return e.Bad.Append(e.Live.Append(b)) }
func (e *ExamineReply) Decode(b []byte) error {
	r := wire.NewReader(b)
	if err := e.read(r); err != nil {
		return err
	}
	return r.Done()
}

func (e *ExamineReply) read(r *wire.Reader) (err error) {
	e.Live, err = blockset.Read(r, blockstore.MaxBlocks)
	if err != nil {
		return err
	}
	e.Bad, err = blockset.Read(r, blockstore.MaxBlocks)
	return err
}

// ServeExamine answers Examine.
func (sm *StoreMaintainer) ServeExamine(
	ctx context.Context, _ cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage,
) (wire.Message,
	error) {
	var request ExtentHealthRequest
	if err := body.DecodeInto(&request); err != nil {
		return nil, err
	}
	return sm.examineLocal(ctx, request)
}

func (sm *StoreMaintainer) examineLocal(ctx context.Context, request ExtentHealthRequest) (*ExamineReply, error) {
	if sm.Started.Load() && sm.Pool.AwaitsLoggedExtent(request.Extent, sm.ID.ID()) {
		sm.loggedFlush.confirmStreak.Store(0) // see RequestPromptStore
	}

	diskChanges := sm.diskChanges.Load()
	skipRead := request.Quick || (request.Once && sm.verified.has(request.Extent, diskChanges))
	if skipRead && !sm.Healer.IsSuspect(request.Extent) {
		live, err := sm.Blocks.Live(ctx, request.Extent)
		return &ExamineReply{Live: live}, err
	}

	if bad := sm.Healer.RottenBlocks(request.Extent); request.Once && len(bad) > 0 {
		live, err := sm.Blocks.Live(ctx, request.Extent)
		return &ExamineReply{live, bad}, err
	}

	sm.Scrubber.NoteOtherCheck()
	health, err := sm.Blocks.Examine(ctx, request.Extent)
	if health.Bad.Len() > 0 {
		sm.Healer.SuspectRotten(request.Extent, 0) // that read may have used checksums in memory and missed the damage
	} else if request.Once && err == nil && len(health.Live) > 0 {
		sm.verified.add(request.Extent, diskChanges)
	}
	return &ExamineReply{health.Live, health.Bad}, err
}

// ExamineAt asks a member which blocks of an extent it has. It returns fault.Unreachable if the member does not answer.
// A logged extent that waits for the member counts as whole.
func (sm *StoreMaintainer) ExamineAt(
	ctx context.Context, p cluster.PeerID, request ExtentHealthRequest,
) (*ExamineReply, error) {
	awaitsLoggedExtent := sm.Pool.AwaitsLoggedExtent(request.Extent, p)
	reply, err := sm.sendExamine(ctx, p, request)
	if _, member := sm.Roster.Member(p); err == nil && awaitsLoggedExtent && member && len(reply.Live) == 0 {
		reply.Live = blockset.Of(0, meta.LoggedExtentBlocksMax)
	}
	return reply, err
}

func (sm *StoreMaintainer) sendExamine(
	ctx context.Context, p cluster.PeerID, request ExtentHealthRequest,
) (*ExamineReply, error) {
	if p == sm.ID.ID() {
		return sm.examineLocal(ctx, request)
	}
	if _, ok := sm.Roster.Member(p); !ok {
		return &ExamineReply{}, nil // the replicas of a former member are gone
	}

	var reply ExamineReply
	if err := sm.callWhileAlive(ctx, p, &request, &reply); err != nil {
		return nil, fault.WrapKind("examine", fault.Unreachable, err)
	}
	return &reply, nil
}

// ReportBad is SuspectAt for a check, which finds more bad replicas than the queue of reports takes.
func (sm *StoreMaintainer) ReportBad(ctx context.Context, p cluster.PeerID, id blockstore.ID) {
	_, member := sm.Roster.Member(p)
	if p == sm.ID.ID() || (member && sm.Net.Call(ctx, p, &suspectRequest{id}, &suspectReply{}) != nil) {
		sm.SuspectAt(p, id)
	}
}

// callWhileAlive waits for an answer that needs a peer's disk, however slow that is. It gives up when the peer is
// silent, or reports a disk that may never answer.
func (sm *StoreMaintainer) callWhileAlive(ctx context.Context, p cluster.PeerID, req, reply wire.Message) error {
	ctx, cancel := context.WithTimeout(ctx, examineTimeout)
	defer cancel()
	watchdog := time.AfterFunc(examinePoll, func() {
		for ctx.Err() == nil && !sm.Net.IsSilent(p) && !sm.Roster.Stalled(p) &&
			sm.Roster.AllHints()[p].DiskTrouble == "" {
			clock.Sleep(ctx, examinePoll)
		}
		cancel()
	})
	defer watchdog.Stop()
	return sm.Net.Call(ctx, p, req, reply)
}
