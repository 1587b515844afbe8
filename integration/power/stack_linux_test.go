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
	storer          repair.RaftLogExtentFlusher
	dropper         repair.FreedBlockDeleter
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

	var b [8]byte
	rand.Read(b[:])
	s.session = binary.BigEndian.Uint64(b[:]) | 1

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

	port := simnet.NewRealTimeNet(1).NewEndpoint(s.self.ID)
	began := time.Now()
	s.group, err = raft.Open(raft.Options{
		Self:         s.self.ID,
		Cluster:      "power",
		Dir:          filepath.Join(dir, "log"),
		Transport:    port,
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
	for i, h := range s.peers {
		h.blocks, err = segment.Open(filepath.Join(dir, fmt.Sprint("blocks", i)), segment.Options{
			Cluster:      clusterID,
			SegmentBytes: 1 << 20,
			SyncEvery:    30 * time.Millisecond,
			Log:          log,
		})
		if err != nil {
			return nil, fmt.Errorf("blocks: %w", err)
		}
		h.storer = repair.RaftLogExtentFlusher{Self: h.ID, View: s.view, Store: h.blocks, Propose: s.Apply}
		h.dropper = repair.FreedBlockDeleter{Self: h.ID, View: s.view, Store: h.blocks}
		stores[h.ID] = h.blocks
		members = append(members, cluster.Peer{Member: h.Member})
	}

	p := pool.New(pool.Options{
		Self:  s.self.ID,
		View:  func() cluster.View { return cluster.NewView(s.self.ID, 1, members) },
		Store: func(id cluster.PeerID) blockstore.Store { return stores[id] },
		Keys:  crypt.NewKeyRing(func() (map[uint32]crypt.Key, error) { return map[uint32]crypt.Key{1: key}, nil }),

		Logged: s,
	})

	s.repairer = repair.New(repair.Options{
		Session:      s.session,
		View:         s.view,
		Propose:      s.Apply,
		Members:      p.View,
		Pool:         p,
		Pick:         p.Policy,
		Log:          log,
		ProposeUnder: func(ctx context.Context, _ uint64, op meta.Op) (meta.Result, error) { return s.Apply(ctx, op) },
		Recall:       func(ctx context.Context, _ uint64, ino meta.Ino) error { return s.fs.AnswerRecall(ctx, ino) },
	})
	s.fs = fstest.NewFS(s.machine, s, poolAdapter{p}, coherencetest.SingleMount{Store: s}, vfs.Options{
		Session: s.session,
		Self:    s.self.ID,
		Idle:    50 * time.Millisecond,
		Carrier: poolAdapter{p},
		Log:     log,
	})

	runs := []func(context.Context) error{port.Run, s.group.Run, p.Run, s.fs.Run}
	for _, h := range s.peers {
		runs = append(runs, h.blocks.Run)
	}
	for _, run := range runs {
		go func() { // belongs to the process, which ends by being killed
			if err := run(ctx); err != nil {
				log.Error("ended", "err", err)
			}
		}()
	}
	return s, s.initialize(ctx, layout)
}

func (s *storageStack) view() (*meta.MaintenanceQueryView, error) {
	r, at := s.machine.At(0)
	return meta.NewView(r, at), nil
}

// At and Apply implement meta.Store.
func (s *storageStack) At(index uint64) (meta.View, error) {
	r, at := s.machine.At(index)
	return meta.NewView(r, at), nil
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
	for _, h := range s.peers[1:] {
		facts = append(facts, state.AdmitMember{Token: token.ID, Member: h.Member})
	}
	for _, f := range facts {
		if err := s.proposeFact(ctx, f); err != nil {
			return fmt.Errorf("%T: %w", f, err)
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
	for _, h := range slices.Repeat(s.peers, 2) { // a later peer may begin a check that waits for an earlier one
		ends := repair.LostFileTailChecker{
			Self:    h.ID,
			View:    s.view,
			Store:   h.blocks,
			Propose: s.Apply,
			Whole:   func() bool { return true },
		}
		if err := ends.BeginChecks(ctx); err != nil {
			return err
		}
		if _, err := ends.ContinueChecks(ctx); err != nil {
			return err
		}
	}

	for _, h := range s.peers {
		v := repair.StartupVerifier{Self: h.ID, View: s.view, Store: h.blocks, Propose: s.Apply}
		if _, damaged, err := v.Run(ctx); err != nil || damaged > 0 {
			return cmp.Or(err, fmt.Errorf("%d extents have no replica", damaged))
		}
	}
	return nil
}

// Level implements level.FormatLevelSource.
func (s *storageStack) Level() uint32 { return s.machine.Level() }

// runMaintenance runs the background work of a peer and its leader at a high rate: it marks synced extents as stable
// and deletes replaced ones. It also makes stripes, if the layout has parity, and says how many.
func (s *storageStack) runMaintenance(ctx context.Context, l *progressLog) {
	for ctx.Err() == nil {
		v, err := s.view()
		if err != nil {
			return
		}
		at := v.Index()
		v.Close()

		var watermarks []repair.PeerSyncWatermarks
		for _, h := range s.peers {
			if h.blocks.Sync(ctx) == nil {
				h.synced = at
			}
			watermarks = append(watermarks, repair.PeerSyncWatermarks{
				Peer:    h.ID,
				Acked:   at,
				Synced:  h.synced,
				Dropped: h.dropped,
			})
		}

		watermarks[0].Session = s.session
		_ = s.repairer.Settle(ctx, watermarks, nil)
		_ = s.repairer.ReapOrphans(ctx, watermarks, []uint64{s.session})
		for _, h := range s.peers {
			deletable, _ := h.storer.StorePending(ctx)
			if d, err := h.dropper.DeleteFreed(ctx, min(at, deletable)); err == nil {
				h.dropped = d
			}
		}

		if len(s.peers) > 1 {
			if n := s.convertToStripes(ctx); n > 0 {
				l.printf("striped %d", n)
			}
		}
		s.machine.SetFloor(at)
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
	for _, d := range list {
		inos = append(inos, d.Inode.Ino)
	}
	if err != nil || len(inos) == 0 {
		return 0
	}
	done, _ := rewrite.New(s.repairer).Convert(ctx,
		rewrite.ConvertOptions{Before: time.Now(), Rate: 1 << 40, Files: inos})
	return done.Stripes
}

func sleepContext(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// poolAdapter adapts the pool for the file system.
type poolAdapter struct{ *pool.Pool }

func (d poolAdapter) Write(
	ctx context.Context, p []byte, n blockstore.ExtentOwner, w placement.Layout, hard bool,
) ([]extent.Extent,
	error) {
	write := d.Pool.Write
	if hard {
		write = d.WriteSynced
	}
	pieces, err := write(ctx, p, n, w)
	out := make([]extent.Extent, len(pieces))
	for i, x := range pieces {
		out[i] = extent.Extent{Off: x.Off, Span: x.Span, Location: x.Location}
	}
	return out, err
}

func (d poolAdapter) WriteAll(
	ctx context.Context, p [][]byte, n []blockstore.ExtentOwner, w placement.Layout,
) ([][]extent.Extent, error) {
	all, err := d.Pool.WriteAll(ctx, p, n, w)
	out := make([][]extent.Extent, len(all))
	for i, pieces := range all {
		for _, x := range pieces {
			out[i] = append(out[i], extent.Extent{Off: x.Off, Span: x.Span, Location: x.Location})
		}
	}
	return out, err
}

func (d poolAdapter) Read(ctx context.Context, s blockstore.Span, l placement.ExtentLocation, p []byte) error {
	return d.Pool.Read(ctx, s, l, p)
}

func (d poolAdapter) Sync(ctx context.Context, at []placement.ExtentLocation, _ bool) ([]cluster.PeerID, error) {
	return d.SyncLocations(ctx, at)
}

// Seal implements vfs.InlineLogWriter. Every second size is stored at the peers first, so that the cuts meet both ways.
func (d poolAdapter) Seal(p []byte, n blockstore.ExtentOwner, w placement.Layout) (*blockstore.Extent, extent.Extent) {
	if len(p)/blockstore.Size%2 == 1 {
		return nil, extent.Extent{}
	}
	x, piece := d.Pool.SealForLog(p, n, w)
	return x, extent.Extent{Span: piece.Span, Location: piece.Location}
}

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
