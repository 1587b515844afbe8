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
	KindExamine    = wire.KindAdmin + 9 // message kind of ExtentHealthRequest
	examinePoll    = 10 * time.Second   // interval of the liveness checks during a call
	examineTimeout = time.Hour          // overrides the transport's default deadline of a few seconds
)

// ExtentHealthRequest asks a peer which blocks of an extent its store has.
type ExtentHealthRequest struct {
	Extent blockstore.ID
	Quick  bool // answer from the index, unless the extent is suspected to be bad
	Once   bool // accept the result of an earlier read, if no disk has changed since
}

// ExamineReply lists the blocks of the extent that the store has (Live), and those of them that are corrupt (Bad).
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
func (e *ExamineReply) Append(b []byte) []byte { return wire.AppendFields(b, e.fields) }
func (e *ExamineReply) Decode(b []byte) error  { return wire.ReadFields(b, e.fields) }

func (e *ExamineReply) fields(f *wire.FieldCodec) {
	readSet := func(r *wire.Reader) (blockset.Set, error) { return blockset.Read(r, blockstore.MaxBlocks) }
	wire.CheckedField(f, &e.Live, blockset.Set.Append, readSet)
	wire.CheckedField(f, &e.Bad, blockset.Set.Append, readSet)
}

// ServeExamine handles an ExtentHealthRequest.
func (sm *StoreMaintainer) ServeExamine(
	ctx context.Context, _ cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage,
) (wire.Message, error) {
	var request ExtentHealthRequest
	if err := body.DecodeInto(&request); err != nil {
		return nil, err
	}
	return sm.examineLocal(ctx, request)
}

// examineLocal examines an extent in this peer's store, and reports corrupt blocks to the healer.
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
		// Report it here, because ordinary reads may use cached checksums and miss the damage.
		sm.Healer.SuspectRotten(request.Extent, 0)
	} else if request.Once && err == nil && len(health.Live) > 0 {
		sm.verified.add(request.Extent, diskChanges)
	}
	return &ExamineReply{health.Live, health.Bad}, err
}

// ExamineAt asks a member which blocks of an extent it has. It returns fault.Unreachable if the member does not answer.
// A logged extent that the member has yet to store counts as complete, because its bytes are in the metadata.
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

// ReportBad is like SuspectAt, but sends the report synchronously. It is meant for checks such as fsck, which can find
// more bad replicas than the report queue holds.
func (sm *StoreMaintainer) ReportBad(ctx context.Context, p cluster.PeerID, id blockstore.ID) {
	_, member := sm.Roster.Member(p)
	if p == sm.ID.ID() || (member && sm.Net.Call(ctx, p, &suspectRequest{id}, &suspectReply{}) != nil) {
		sm.SuspectAt(p, id)
	}
}

// callWhileAlive calls a peer and waits for as long as its disk needs. It gives up if the peer stops responding, or
// reports a stalled or failed disk.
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
