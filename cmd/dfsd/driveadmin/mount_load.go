package driveadmin

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/level"
	"dfs/cluster/people"
	"dfs/cluster/roster"
	"dfs/cmd/dfsd/driveadmin/history"
	"dfs/fs/mount/load"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
	"dfs/net/wire"
)

const (
	KindMountLoad    = wire.KindAdmin + 83 // asks a peer who keeps its mount busy; that peer needs level.Level28
	mountLoadTimeout = 3 * time.Second     // for a peer's answer, which may include a second of counting
	taskIDsTimeout   = time.Second         // for the sidecar's answer
	programNameMax   = 64                  // bytes

	// bytesPerOperation ranks transfers among operations. A mount takes about as long for either.
	bytesPerOperation = 64 << 10
)

// mountLoadRequest selects the rows of a mountLoadReply.
type mountLoadRequest struct {
	OnlyOneUser bool
	UID         uint32 // that user's number on the drive
}

// mountLoadReply has the busiest users and programs of one mount.
type mountLoadReply struct {
	Duration        time.Duration
	Users, Programs []loadRow
}

// loadRow has the counts of a user, program or task.
type loadRow struct {
	loadSource
	load.Counts
}

// loadSource is like the fields of the same names in admin.LoadRow.
type loadSource struct {
	UID           uint32 // of the drive, or load.NoUser
	Program, Task string
}

func (*mountLoadRequest) Kind() wire.Kind          { return KindMountLoad }
func (m *mountLoadRequest) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }
func (m *mountLoadRequest) Decode(b []byte) error  { return wire.ReadKnownFields(b, m.fields) }

func (m *mountLoadRequest) fields(f *wire.FieldCodec) {
	wire.Bools(f, &m.OnlyOneUser)
	wire.Uint32s(f, &m.UID)
}

func (*mountLoadReply) Kind() wire.Kind          { return KindMountLoad }
func (m *mountLoadReply) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }
func (m *mountLoadReply) Decode(b []byte) error  { return wire.ReadKnownFields(b, m.fields) }

func (m *mountLoadReply) fields(f *wire.FieldCodec) {
	rowFields := func(row *loadRow) {
		wire.Uint32s(f, &row.UID)
		wire.ClippedString(f, &row.Program, programNameMax)
		wire.String(f, &row.Task, programNameMax)
		wire.Uints(f, &row.Operations, &row.Read, &row.Written)
	}
	wire.Ints(f, &m.Duration)
	wire.List(f, &m.Users, admin.LoadRowsMax, rowFields)
	wire.List(f, &m.Programs, admin.LoadRowsMax, rowFields)
}

// MountLoadReporter tells who keeps the mounts busy.
type MountLoadReporter struct {
	Roster   *roster.Roster
	Net      *peer.Net
	IDs      people.IDs
	Register *UIDRegisterFile

	Sample  func(context.Context) (load.Sample, error)       // drive.Mount.SampleLoad
	TaskIDs func(context.Context) (map[uint32]uint64, error) // planehost.SidecarBackend.TasksByProcess
}

// ServeMountLoad answers KindMountLoad. Only admin peers may ask, because root on any other could pose as each user.
func (r *MountLoadReporter) ServeMountLoad(
	ctx context.Context, _ cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage,
) (wire.Message, error) {
	var request mountLoadRequest
	if err := body.DecodeInto(&request); err != nil {
		return nil, err
	}
	reply, err := r.localLoad(ctx, request)
	return &reply, err
}

// localLoad measures this peer's mount.
func (r *MountLoadReporter) localLoad(ctx context.Context, request mountLoadRequest) (mountLoadReply, error) {
	sample, err := r.Sample(ctx)
	if err != nil {
		return mountLoadReply{}, err
	}

	taskIDs := sync.OnceValue(func() map[uint32]uint64 {
		ctx, cancel := context.WithTimeout(ctx, taskIDsTimeout)
		defer cancel()
		ids, _ := r.TaskIDs(ctx) // without them, all tasks of a user share a row
		return ids
	})

	users := map[loadSource]load.Counts{}
	programs := map[loadSource]load.Counts{}
	for caller, counts := range sample.Counts {
		source := loadSource{UID: r.IDs.Users.Drive(caller.UID)}
		if request.OnlyOneUser && source.UID != request.UID {
			continue
		}
		users[source] = users[source].Plus(counts)

		if !caller.IsTask {
			source.Program = caller.Name
		} else if id, ok := taskIDs()[caller.TaskProcess]; ok {
			source.Task = strconv.FormatUint(id, 10)
		} else {
			source.Task = admin.UnknownTask
		}
		programs[source] = programs[source].Plus(counts)
	}
	return mountLoadReply{sample.Duration, busiestRows(users), busiestRows(programs)}, nil
}

// busiestRows returns the rows that fit into a reply, the busiest first.
func busiestRows(counts map[loadSource]load.Counts) (rows []loadRow) {
	weight := func(source loadSource) uint64 {
		c := counts[source]
		return c.Operations*bytesPerOperation + c.Read + c.Written
	}
	sources := slices.SortedFunc(maps.Keys(counts), func(a, b loadSource) int {
		return cmp.Or(cmp.Compare(weight(b), weight(a)),
			cmp.Compare(a.UID, b.UID), cmp.Compare(a.Program, b.Program), cmp.Compare(a.Task, b.Task))
	})

	for _, source := range sources[:min(len(sources), admin.LoadRowsMax)] {
		rows = append(rows, loadRow{source, counts[source]})
	}
	return rows
}

// MountLoads implements admin.MountLoadHandler.
func (r *MountLoadReporter) MountLoads(ctx context.Context) (admin.MountLoads, error) {
	caller := admin.CallerOf(ctx)
	request := mountLoadRequest{OnlyOneUser: caller.IsOrdinary(), UID: r.IDs.Users.Drive(caller.UID)}
	doc := admin.MountLoads{
		Mounts:          []admin.MountLoad{},
		OnlyOwnRows:     request.OnlyOneUser,
		OnlyThisMachine: r.Roster.Role() != cluster.Admin,
	}

	peers := slices.DeleteFunc(slices.Clone(r.Roster.View().Peers), func(p cluster.Peer) bool {
		return p.ID != r.Roster.Self && (doc.OnlyThisMachine || p.Seen == cluster.Dead)
	})
	slices.SortFunc(peers, func(a, b cluster.Peer) int { return cmp.Compare(a.Name, b.Name) })

	replies := make([]mountLoadReply, len(peers))
	errs := make([]error, len(peers))
	var calls sync.WaitGroup
	for i, p := range peers {
		calls.Go(func() { replies[i], errs[i] = r.loadOf(ctx, p, request) })
	}
	calls.Wait()

	names := map[uint32]string{}
	for i, p := range peers {
		if errors.Is(errs[i], fault.NotExist) { // the peer has no mount
			continue
		}

		mount := admin.MountLoad{Peer: p.Name, Users: []admin.LoadRow{}, Programs: []admin.LoadRow{}}
		if errs[i] != nil {
			mount.Error = fault.Text(errs[i])
		} else if reply := replies[i]; reply.Duration > 0 {
			mount.Users = r.describeRows(reply.Users, reply.Duration, names)
			mount.Programs = r.describeRows(reply.Programs, reply.Duration, names)
		}
		doc.Mounts = append(doc.Mounts, mount)
	}
	return doc, nil
}

var (
	errTooOldForLoad = errors.New("its version of dfs does not count them")
	errNoLoadAnswer  = errors.New("the peer does not answer")
)

// loadOf measures the mount of any peer.
func (r *MountLoadReporter) loadOf(
	ctx context.Context, p cluster.Peer, request mountLoadRequest,
) (reply mountLoadReply, err error) {
	switch {
	case p.ID == r.Roster.Self:
		return r.localLoad(ctx, request)
	case p.Level == 0: // it has not been heard yet
		return reply, errNoLoadAnswer
	case p.Level < level.Level28:
		return reply, errTooOldForLoad
	}

	ctx, cancel := context.WithTimeout(ctx, mountLoadTimeout)
	defer cancel()
	err = r.Net.Call(ctx, p.ID, &request, &reply)
	if kind := fault.KindOf(err); kind == fault.Timeout || kind == fault.Unreachable {
		err = errNoLoadAnswer
	}
	return reply, err
}

// describeRows turns counts into rates, and names the users. names caches them, because a look-up may start a process.
func (r *MountLoadReporter) describeRows(rows []loadRow, d time.Duration, names map[uint32]string) []admin.LoadRow {
	described := []admin.LoadRow{}
	for _, row := range rows {
		doc := admin.LoadRow{
			Program:    row.Program,
			Task:       row.Task,
			Operations: float64(row.Operations) / d.Seconds(),
			Read:       float64(row.Read) / d.Seconds(),
			Written:    float64(row.Written) / d.Seconds(),
		}

		if row.UID != load.NoUser {
			if _, isCached := names[row.UID]; !isCached {
				names[row.UID] = history.UserName(r.Register.Get(), r.IDs, row.UID)
			}
			doc.UID = new(r.IDs.Users.Here(row.UID))
			doc.User = names[row.UID]
		}
		described = append(described, doc)
	}
	return described
}
