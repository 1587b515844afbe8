package power

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/crypt"
	"dfs/blockstore/kv/badger"
	"dfs/blockstore/placement"
	"dfs/blockstore/pool"
	"dfs/blockstore/segment"
	"dfs/cluster/level"
	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/extent"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/fs/rewrite"
	"dfs/fs/vfs"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/simnet"
)

// storageStack is one peer from the file system down to its disk, as cmd/dfsd/node assembles it, without network and
// mount. Its files are small, so that even a short load fills segments and memtables and causes compactions. With a
// layout other than the default it has the block stores of further peers on the same disk, which lose power together.
type storageStack struct {
	kv       *badger.Store
	machine  *state.Machine
	group    *raft.Group
	peers    []*peerStore // the first is the peer itself
	fs       *vfs.FS
	repairer *repair.Repairer
	self     cluster.Member
	session  uint64
}

// peerStore is the block store of one peer.
type peerStore struct {
	cluster.Member
	blocks          *segment.Store
	flusher         repair.RaftLogExtentFlusher
	deleter         repair.FreedBlockDeleter
	synced, dropped uint64
}

var clusterID = [16]byte{'p', 'o', 'w', 'e', 'r'}

func openStack(ctx context.Context, dir string, layout placement.Layout, log *slog.Logger) (*storageStack, error) {
	s := &storageStack{}
	for i := range max(1, int(layout.Data)+int(layout.Parity)) {
		var seed [32]byte
		seed[0] = byte(i + 1)
		key := ed25519.NewKeyFromSeed(seed[:]).Public().(ed25519.PublicKey)
		s.peers = append(s.peers, &peerStore{
			Member: cluster.Member{ID: cluster.IDOf(key), Key: key, Host: fmt.Sprint("h", i), Capacity: 1 << 30},
		})
	}
	s.self = s.peers[0].Member

	var random [8]byte
	rand.Read(random[:])
	s.session = binary.BigEndian.Uint64(random[:]) | 1

	var err error
	key := crypt.Key{1}
	cipher := crypt.NewLocalCipher(key)
	cipher.Enable()
	s.kv, err = badger.Open(filepath.Join(dir, "state"), badger.Options{
		Log:           log,
		MemtableBytes: 1 << 20,
		Key:           (*[32]byte)(&key),
		Encrypt:       cipher.Enabled,
	})
	if err != nil {
		return nil, fmt.Errorf("state: %w", err)
	}
	s.machine, err = state.New(s.kv,
		state.Options{Parts: map[byte]state.SubStateMachine{state.TagMeta: meta.FSStateMachine{}}, Log: log})
	if err != nil {
		return nil, fmt.Errorf("state: %w", err)
	}

	endpoint := simnet.NewRealTimeNet(1).NewEndpoint(s.self.ID)
	began := time.Now()
	s.group, err = raft.Open(raft.Options{
		Self:         s.self.ID,
		Cluster:      "power",
		Dir:          filepath.Join(dir, "log"),
		Transport:    endpoint,
		Machine:      s.machine,
		Session:      s.session,
		Bootstrap:    true,
		Now:          func() time.Duration { return time.Since(began) },
		Wall:         time.Now,
		Log:          log,
		Keep:         100,
		SegmentBytes: 256 << 10,
		Cipher:       cipher,
	})
	if err != nil {
		return nil, fmt.Errorf("log: %w", err)
	}

	stores := map[cluster.PeerID]blockstore.Store{}
	members := []cluster.Peer{}
	for i, peer := range s.peers {
		peer.blocks, err = segment.Open(filepath.Join(dir, fmt.Sprint("blocks", i)), segment.Options{
			Cluster:      clusterID,
			SegmentBytes: 1 << 20,
			SyncEvery:    30 * time.Millisecond,
			Log:          log,
		})
		if err != nil {
			return nil, fmt.Errorf("blocks: %w", err)
		}
		peer.flusher = repair.RaftLogExtentFlusher{Self: peer.ID, View: s.view, Store: peer.blocks, Propose: s.Apply}
		peer.deleter = repair.FreedBlockDeleter{Self: peer.ID, View: s.view, Store: peer.blocks}
		stores[peer.ID] = peer.blocks
		members = append(members, cluster.Peer{Member: peer.Member})
	}

	blockPool := pool.New(pool.Options{
		Self:  s.self.ID,
		View:  func() cluster.View { return cluster.NewView(s.self.ID, 1, members) },
		Store: func(id cluster.PeerID) blockstore.Store { return stores[id] },
		Keys:  crypt.NewKeyRing(func() (map[uint32]crypt.Key, error) { return map[uint32]crypt.Key{1: key}, nil }),

		Logged: s,
	})

	s.repairer = repair.New(repair.Options{
		Session:   s.session,
		View:      s.view,
		Propose:   s.Apply,
		Members:   blockPool.View,
		Pool:      blockPool,
		PolicyFor: blockPool.Policy,
		Log:       log,
		ProposeInSession: func(ctx context.Context, _ uint64, op meta.Op) (meta.Result, error) {
			return s.Apply(ctx, op)
		},
		Recall: func(ctx context.Context, _ uint64, ino meta.Ino) error { return s.fs.AnswerRecall(ctx, ino) },
	})
	s.fs = fstest.NewFS(s.machine, s, poolAdapter{blockPool}, coherencetest.SingleMount{Store: s}, vfs.Options{
		Session: s.session,
		Self:    s.self.ID,
		Idle:    50 * time.Millisecond,
		Carrier: poolAdapter{blockPool},
		Log:     log,
	})

	loops := []func(context.Context) error{endpoint.Run, s.group.Run, blockPool.Run, s.fs.Run}
	for _, peer := range s.peers {
		loops = append(loops, peer.blocks.Run)
	}
	for _, run := range loops {
		go func() { // belongs to the process, which ends by being killed
			if err := run(ctx); err != nil {
				log.Error("ended", "err", err)
			}
		}()
	}
	return s, s.initialize(ctx, layout)
}

func (s *storageStack) view() (*meta.StateView, error) {
	r, viewIndex := s.machine.At(0)
	return meta.NewView(r, viewIndex), nil
}

// At and Apply implement meta.Store.
func (s *storageStack) At(index uint64) (meta.View, error) {
	r, viewIndex := s.machine.At(index)
	return meta.NewView(r, viewIndex), nil
}

func (s *storageStack) Apply(ctx context.Context, op meta.Op) (meta.Result, error) {
	_, raw, err := s.group.Propose(ctx, meta.Encode(op))
	if err != nil {
		return meta.Result{}, err
	}
	return meta.DecodeResult(raw)
}

// LoggedExtent and AwaitsPeer implement pool.RaftLogExtentSource.
func (s *storageStack) LoggedExtent(id blockstore.ID) (*blockstore.Extent, error) {
	v := meta.NewView(s.machine.At(0))
	defer v.Close()
	return v.LoggedExtent(id)
}

func (s *storageStack) AwaitsPeer(id blockstore.ID, p cluster.PeerID) (bool, error) {
	v := meta.NewView(s.machine.At(0))
	defer v.Close()
	return v.AwaitsPeer(id, p)
}

func (s *storageStack) proposeFact(ctx context.Context, f state.ClusterFactOp) error {
	_, raw, err := s.group.Propose(ctx, state.Encode(f))
	if err == nil {
		_, err = state.DecodeResult(raw)
	}
	return err
}

// initialize applies the log to the state, and creates the records of a new peer.
func (s *storageStack) initialize(ctx context.Context, layout placement.Layout) error {
	if err := s.proposeFact(ctx, state.OpenSession{
		Peer:        s.self.ID,
		Incarnation: uint64(time.Now().UnixNano()),
	}); err != nil {
		return fmt.Errorf("session: %w", err)
	}

	v, err := s.view()
	if err != nil {
		return err
	}
	defer v.Close()
	if _, err := v.Stat(meta.Root); !errors.Is(err, fault.NotExist) {
		return err
	}

	token := state.JoinToken{ID: state.JoinTokenID{1}, Uses: uint32(len(s.peers))}
	facts := []state.ClusterFactOp{
		state.Genesis{First: s.self},
		state.RaiseFormatLevel{Level: level.Newest},
		state.CreateJoinToken{Token: token},
	}
	for _, peer := range s.peers[1:] {
		facts = append(facts, state.AdmitMember{Token: token.ID, Member: peer.Member})
	}
	for _, fact := range facts {
		if err := s.proposeFact(ctx, fact); err != nil {
			return fmt.Errorf("%T: %w", fact, err)
		}
	}

	// The format comes last: without it the next start does everything again.
	if _, err := s.Apply(ctx, meta.FormatDrive{Mode: 0o755}); err != nil {
		return err
	}
	_, err = s.Apply(ctx, meta.SetAttr{Ino: meta.Root, Mask: meta.SetLayout, Layout: layout})
	return err
}

// verify finds the replicas that the cut has lost, and shortens the files whose ends are gone.
func (s *storageStack) verify(ctx context.Context) error {
	for _, peer := range slices.Repeat(s.peers, 2) { // a later peer may begin a check that waits for an earlier one
		tailChecker := repair.LostFileTailChecker{
			Self:             peer.ID,
			View:             s.view,
			Store:            peer.blocks,
			Propose:          s.Apply,
			AllDisksReadable: func() bool { return true },
		}
		if err := tailChecker.BeginChecks(ctx); err != nil {
			return err
		}
		if _, err := tailChecker.ContinueChecks(ctx); err != nil {
			return err
		}
	}

	for _, peer := range s.peers {
		verifier := repair.StartupVerifier{Self: peer.ID, View: s.view, Store: peer.blocks, Propose: s.Apply}
		if _, damaged, err := verifier.Run(ctx); err != nil || damaged > 0 {
			return cmp.Or(err, fmt.Errorf("%d extents have no replica", damaged))
		}
	}
	return nil
}

// runMaintenance runs the background work of a peer and its leader at a high rate: it marks synced extents as stable
// and deletes replaced ones. It also makes stripes, if the layout has parity, and says how many.
func (s *storageStack) runMaintenance(ctx context.Context, progress *progressLog) {
	for ctx.Err() == nil {
		v, err := s.view()
		if err != nil {
			return
		}
		index := v.Index()
		v.Close()

		var watermarks []repair.PeerSyncWatermarks
		for _, peer := range s.peers {
			if peer.blocks.Sync(ctx) == nil {
				peer.synced = index
			}
			watermarks = append(watermarks, repair.PeerSyncWatermarks{
				Peer:    peer.ID,
				Acked:   index,
				Synced:  peer.synced,
				Deleted: peer.dropped,
			})
		}

		watermarks[0].Session = s.session
		_ = s.repairer.Settle(ctx, watermarks, nil)
		_ = s.repairer.ReapOrphans(ctx, watermarks, []uint64{s.session})
		for _, peer := range s.peers {
			deletable, _ := peer.flusher.StorePending(ctx)
			if dropped, err := peer.deleter.DeleteFreed(ctx, min(index, deletable)); err == nil {
				peer.dropped = dropped
			}
		}

		if len(s.peers) > 1 {
			if n := s.convertToStripes(ctx); n > 0 {
				progress.printf("striped %d", n)
			}
		}
		s.machine.SetFloor(index)
		sleepContext(ctx, 25*time.Millisecond)
	}
}

// convertToStripes makes stripes of all files that have no unsynced bytes, and returns their number.
func (s *storageStack) convertToStripes(ctx context.Context) int {
	v, err := s.view()
	if err != nil {
		return 0
	}
	list, err := v.List(meta.Root, 0, 1000)
	v.Close()
	inos := []meta.Ino{}
	for _, entry := range list {
		inos = append(inos, entry.Inode.Ino)
	}
	if err != nil || len(inos) == 0 {
		return 0
	}
	result, _ := rewrite.New(s.repairer).Convert(ctx,
		rewrite.ConvertOptions{Before: time.Now(), Rate: 1 << 40, Files: inos})
	return result.Stripes
}

func sleepContext(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// poolAdapter adapts the pool for the file system.
type poolAdapter struct{ *pool.Pool }

func (a poolAdapter) Write(
	ctx context.Context, data []byte, owner blockstore.ExtentOwner, layout placement.Layout, durable bool,
) ([]extent.Extent,
	error) {
	write := a.Pool.Write
	if durable {
		write = a.WriteSynced
	}
	pieces, err := write(ctx, data, owner, layout)
	out := make([]extent.Extent, len(pieces))
	for i, piece := range pieces {
		out[i] = extent.Extent{Off: piece.Off, Span: piece.Span, Location: piece.Location}
	}
	return out, err
}

func (a poolAdapter) WriteAll(
	ctx context.Context, data [][]byte, owners []blockstore.ExtentOwner, layout placement.Layout,
) ([][]extent.Extent, error) {
	written, err := a.Pool.WriteAll(ctx, data, owners, layout)
	out := make([][]extent.Extent, len(written))
	for i, pieces := range written {
		for _, piece := range pieces {
			out[i] = append(out[i], extent.Extent{Off: piece.Off, Span: piece.Span, Location: piece.Location})
		}
	}
	return out, err
}

func (a poolAdapter) Read(
	ctx context.Context, span blockstore.Span, location placement.ExtentLocation, p []byte,
) error {
	return a.Pool.Read(ctx, span, location, p)
}

func (a poolAdapter) Sync(ctx context.Context, locations []placement.ExtentLocation, _ bool) ([]cluster.PeerID, error) {
	return a.SyncLocations(ctx, locations)
}

// Seal implements vfs.LogCarrier. Every second size is stored at the peers first, so that the cuts meet both ways.
func (a poolAdapter) Seal(
	data []byte, owner blockstore.ExtentOwner, layout placement.Layout,
) (*blockstore.Extent, extent.Extent) {
	if len(data)/blockstore.Size%2 == 1 {
		return nil, extent.Extent{}
	}
	sealed, piece := a.Pool.SealForLog(data, owner, layout)
	return sealed, extent.Extent{Span: piece.Span, Location: piece.Location}
}

func (poolAdapter) IsCheap() bool { return true }

func (poolAdapter) Secure(context.Context, meta.Ino, placement.Layout) error { return nil }

// progressLog reports the steps of the working process. Each line is written before the next step begins.
type progressLog struct {
	mu        sync.Mutex
	writeLine func(string)
}

func (l *progressLog) printf(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.writeLine(fmt.Sprintf(format, args...))
}
