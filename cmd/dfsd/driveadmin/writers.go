package driveadmin

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"dfs/cluster/admin"
	"dfs/cluster/state"
	"dfs/cluster/statelog"
	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

const (
	KindWriters = wire.KindAdmin + 57 // asks a peer which of some files it writes
	writersMax  = 1 << 15             // more than fit into a question on the control socket
)

// writersQuery has the files in question. In the answer it has those with a writer.
type writersQuery struct {
	Inos   []meta.Ino
	Redone uint64 // in the answer; see drive.Mount
}

func (*writersQuery) Kind() wire.Kind          { return KindWriters }
func (m *writersQuery) Append(b []byte) []byte { return wire.AppendFields(b, m.fields) }
func (m *writersQuery) Decode(b []byte) error  { return wire.ReadFields(b, m.fields) }

func (m *writersQuery) fields(f *wire.FieldCodec) {
	wire.List(f, &m.Inos, writersMax, func(ino *meta.Ino) { wire.Uints(f, ino) })
	wire.Uints(f, &m.Redone)
}

// ServeWriters answers KindWriters.
func (svc *FileAdminService) ServeWriters(
	_ context.Context, _ cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage,
) (wire.Message,
	error) {
	var m writersQuery
	if err := body.DecodeInto(&m); err != nil {
		return nil, err
	}
	open, unflushed, err := svc.localOpenWrites(m.Inos)
	return &writersQuery{append(open, unflushed...), svc.Flushes.Mounted.Redone.Load()}, err
}

func (svc *FileAdminService) localOpenWrites(inos []meta.Ino) (open, unflushed []meta.Ino, err error) {
	if svc.FS == nil {
		return nil, nil, nil
	}
	if !svc.Flushes.Mounted.Started.Load() { // it may not have the handles of the last daemon yet
		return nil, nil, fault.New("writers", fault.Busy, "this daemon is starting or stopping")
	}
	open, unflushed = svc.FS.BeingWritten(inos)
	return open, unflushed, nil
}

// Writers implements admin.WriterHandler.
func (svc *FileAdminService) Writers(ctx context.Context, paths []string) (_ []admin.Writing, err error) {
	ctx, end, err := svc.Store.CutOff.Context(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	defer func() { err = statelog.CutOffCause(ctx, err) }()
	if err := svc.Store.Barrier(ctx); err != nil { // a name may just have got another file
		return nil, err
	}

	user := svc.callerOf(ctx)
	answers := make([]admin.Writing, len(paths))
	answerIndexes := map[meta.Ino][]int{}
	versions := map[meta.Ino]uint64{}
	for i, path := range paths {
		answers[i] = lookupAnswer(svc.withInodeAs(ctx, user, path,
			func(v *meta.StateView, n meta.Inode) error {
				err := user.CheckAccess(v, n, acl.MayRead, path)
				if err == nil {
					answerIndexes[n.Ino] = append(answerIndexes[n.Ino], i)
					versions[n.Ino] = n.DataGen
				}
				return err
			}))
	}

	openForWrite, silentPeers, err := svc.queryAllWriters(ctx, slices.Sorted(maps.Keys(answerIndexes)))
	if err != nil {
		return nil, err
	}
	if err := svc.Store.CatchUp(ctx); err != nil { // with the commits of writers that have just ended
		return nil, err
	}
	if err := svc.dropOutdated(ctx, versions); err != nil {
		return nil, err
	}

	lost, err := svc.checker().LostFiles(ctx, slices.Sorted(maps.Keys(versions)))
	if err != nil {
		return nil, err
	}

	for ino, list := range answerIndexes {
		for _, i := range list {
			if openForWrite[ino] {
				answers[i].State = admin.WriterOpen
			} else if len(silentPeers) > 0 {
				answers[i] = admin.Writing{State: admin.WriterUnknown, Reason: strings.Join(silentPeers, ", ")}
			} else {
				answers[i].Written = versions[ino]
				answers[i].Lost = lost[ino]
			}
		}
	}
	return answers, nil
}

// dropOutdated deletes the DataGen of each file that has newer bytes by now. It looks in the order in which bytes move:
// at this mount, at its queued ops, and at the state.
func (svc *FileAdminService) dropOutdated(ctx context.Context, versions map[meta.Ino]uint64) error {
	if len(versions) == 0 {
		return nil
	}

	open, unflushed, err := svc.localOpenWrites(slices.Collect(maps.Keys(versions)))
	if err == nil && svc.Delegations != nil {
		err = svc.Delegations.WaitLogged(ctx)
	}
	if err != nil {
		return err
	}
	for _, ino := range append(open, unflushed...) {
		delete(versions, ino)
	}

	v, err := svc.Store.NewestFullView()
	if err != nil {
		return err
	}
	defer v.Close()
	maps.DeleteFunc(versions, func(ino meta.Ino, version uint64) bool {
		n, err := v.Stat(ino)
		return err != nil || n.DataGen != version
	})
	return nil
}

// lookupAnswer returns the answer for a path before any mount is asked.
func lookupAnswer(err error) admin.Writing {
	switch kind := fault.KindOf(err); {
	case err == nil:
		return admin.Writing{State: admin.WriterNone}
	case kind == fault.NotExist || kind == fault.NotDir:
		return admin.Writing{State: admin.WriterAbsent}
	case kind == fault.Permission:
		return admin.Writing{State: admin.WriterDenied}
	}
	return admin.Writing{State: admin.WriterFailed, Reason: fault.Text(err)}
}

// queryAllWriters asks the peers that may write, and also names those that do not answer. A Barrier must precede it.
func (svc *FileAdminService) queryAllWriters(ctx context.Context, inos []meta.Ino) (
	openForWrite map[meta.Ino]bool, silentPeers []string, err error,
) {
	peers, err := svc.Flushes.PossibleWriters()
	if err != nil || len(inos) == 0 {
		return nil, nil, err
	}
	return svc.queryWritersOn(ctx, peers, inos)
}

// queryWritersOn is queryAllWriters for this peer and the given ones.
func (svc *FileAdminService) queryWritersOn(ctx context.Context, peers []cluster.PeerID, inos []meta.Ino) (
	openForWrite map[meta.Ino]bool, silentPeers []string, err error,
) {
	local, _, err := svc.localOpenWrites(inos) // this mount shows its own unflushed bytes
	if err != nil {
		return nil, nil, err
	}

	var mu sync.Mutex
	openForWrite = map[meta.Ino]bool{}
	markOpen := func(inos ...meta.Ino) {
		mu.Lock()
		defer mu.Unlock()
		for _, ino := range inos {
			openForWrite[ino] = true
		}
	}
	markOpen(local...)
	peers = slices.DeleteFunc(peers, func(p cluster.PeerID) bool { return p == svc.ID.ID() })
	for i, err := range svc.Flushes.ForEachPeer(ctx, peers, func(ctx context.Context, p cluster.PeerID) error {
		var reply writersQuery
		err := svc.Net.Call(ctx, p, &writersQuery{Inos: inos}, &reply)
		if err == nil {
			markOpen(reply.Inos...)
		}
		return err
	}) {
		if err != nil {
			silentPeers = append(silentPeers, svc.Roster.NameOf(peers[i]))
		}
	}

	slices.Sort(silentPeers)
	return openForWrite, silentPeers, nil
}

// FindWriters implements history.MountCoordinator.
func (svc *FileAdminService) FindWriters(
	ctx context.Context, files []meta.Ino,
) (map[meta.Ino]bool, map[meta.Ino]string, error) {
	if err := svc.Store.Barrier(ctx); err != nil {
		return nil, nil, err
	}
	open, silentPeers, err := svc.queryAllWriters(ctx, files)
	if err != nil {
		return nil, nil, err
	}
	_, unflushed, err := svc.localOpenWrites(files)
	for _, ino := range unflushed {
		open[ino] = true
	}
	if err := cmp.Or(err, svc.Store.Barrier(ctx)); err != nil || len(silentPeers) == 0 {
		return open, nil, err
	}
	possiblyOpen, err := svc.filesPossiblyOpenOn(silentPeers, files)
	return open, possiblyOpen, err
}

// filesPossiblyOpenOn returns the files that the named peers, which have not answered, may be writing. An absent peer
// counts only for the files that it has locked: it will rescue its other bytes as late ones. A slow peer would not.
func (svc *FileAdminService) filesPossiblyOpenOn(peers []string, files []meta.Ino) (map[meta.Ino]string, error) {
	var sessions []state.Session
	err := svc.Store.ReadFacts(func(v state.View) (err error) {
		sessions, err = v.Sessions()
		return err
	})
	if err != nil {
		return nil, err
	}

	v, err := svc.Store.NewestFullView()
	if err != nil {
		return nil, err
	}
	defer v.Close()

	peerByFile := map[meta.Ino]string{}
	for _, s := range sessions {
		name := svc.Roster.NameOf(s.Peer)
		if !slices.Contains(peers, name) {
			continue
		}
		locks, err := v.HeldBy(s.ID)
		if err != nil {
			return nil, err
		}
		absent := svc.isSilent(s.Peer)
		for _, ino := range files {
			if !absent || len(locks[ino]) > 0 {
				peerByFile[ino] = name
			}
		}
	}
	return peerByFile, nil
}
