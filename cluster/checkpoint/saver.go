package checkpoint

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/net/clock"
	"dfs/net/fault"
)

const (
	pollInterval = time.Second
	retryPolls   = 30 // between two attempts to write a checkpoint
	flushPolls   = 30 // between two flushes of the state of a cluster's only member
)

// Options of a Saver. All but Disks and Burst are required.
type Options struct {
	Dir    string
	Owner  string // see Header
	Cipher *crypt.LocalCipher
	Log    *slog.Logger

	// Verify checks the files of the state. A state that has rotted may still be read, so a checkpoint counts only if
	// Verify succeeds after it was written.
	Verify func() error
	// Free returns the bytes left on the disk. A checkpoint leaves Spare of them, and a snapshot from another peer,
	// without which this peer cannot go on, leaves SpareLeast.
	Free              func() (int64, error)
	Spare, SpareLeast int64

	// Serves reports whether this peer has caught up with its cluster since it started.
	Serves func() bool
	// Alone reports whether the cluster has no other member that is expected to be there.
	Alone func() bool
	// Drain writes the changes that the state has only in memory to its files, without a sync.
	Drain func() error
	// SyncLog is raft.Group.SyncUpTo. A checkpoint must not be ahead of the log.
	SyncLog func(index uint64) error
	// Parts are directories with files that disk.Quarantine has moved. These go once the peer serves, and its state and
	// a new checkpoint are synced and verified.
	Parts []string
	// Disks returns the further disks that get a copy of the checkpoint. It is called only while the peer serves.
	Disks func() []CopyTargetDisk
	// Burst returns the beginning of the latest daily burst, and whether it still lasts. Only then is an unused disk
	// woken for a copy. Disks needs it.
	Burst func() (began time.Time, open bool)

	OnChunk   func()          // after each chunk that Restore has installed
	OnProblem func(err error) // when Problem or CopyProblem begins to return an error
	OnReplace func()          // before Restore replaces the state; may be nil
	// OnRollback gets a directory with metadata that the data directory has lost, and that no other peer has.
	OnRollback func(kept string)
}

// Saver is a state machine with its checkpoint. Give it to raft.Open in place of the machine, call Open, and then Run.
type Saver struct {
	*state.Machine
	opts               Options
	checkpointRequests chan struct{} // one slot

	index atomic.Uint64 // of the checkpoint; 0: there is none that can be used
	// the log may be cut up to here without a checkpoint, because the disk has no room for one
	waivedIndex     atomic.Uint64
	mayBePlaintext  atomic.Bool // the file is not known to be encrypted
	hasDamagedParts atomic.Bool // Parts have files to remove
	problem         atomic.Pointer[error]
	copies          extraDiskCopyTracker

	logEndAtOpen    uint64 // the end of the log at Open
	lastPolledIndex uint64 // used only by Run: the index at the last poll

	mu clock.Mutex // held while files are read or written, and while the state is replaced
}

var (
	_ raft.Machine      = (*Saver)(nil)
	_ raft.Checkpointer = (*Saver)(nil)
)

// NewSaver returns the saver of m's checkpoint. It does not look at the disk.
func NewSaver(m *state.Machine, opts Options) *Saver {
	opts.Parts = append(slices.Clone(opts.Parts), opts.Dir)
	return &Saver{
		Machine:            m,
		opts:               opts,
		checkpointRequests: make(chan struct{}, 1),
		copies:             extraDiskCopyTracker{byDisk: map[CopyTargetDisk]*extraDiskCopyStatus{}},
	}
}

// Open finds the checkpoint of an earlier run. One beyond the log's last entry is from before a backup of log and state
// was put back, and must never be joined with that log. It moves aside.
func (sv *Saver) Open(lastLogIndex uint64) error {
	sv.logEndAtOpen = lastLogIndex
	defer func() { sv.hasDamagedParts.Store(slices.ContainsFunc(sv.opts.Parts, disk.HasDamaged)) }()

	r, err := Open(Path(sv.opts.Dir), sv.opts.Cipher)
	if err != nil { // Run reports that, and writes a new one
		sv.mayBePlaintext.Store(!errors.Is(err, fault.NotExist))
		return nil
	}
	r.Close()

	if r.Owner == sv.opts.Owner && r.Index > lastLogIndex {
		move := disk.Quarantine
		onlyMember := sv.opts.Alone()
		if onlyMember { // nothing else has the later changes
			move = disk.QuarantineForGood
		}
		to, err := move(sv.opts.Dir, fileName)
		if err == nil {
			sv.opts.Log.Warn("the checkpoint is newer than the log, and was put aside", "index", r.Index, "to", to)
		}
		if err == nil && onlyMember {
			sv.opts.OnRollback(to)
		}
		return err
	}

	sv.mayBePlaintext.Store(!r.Encrypted)
	if r.Owner == sv.opts.Owner {
		sv.index.Store(r.Index)
	}
	return nil
}

// Checkpointed implements raft.Checkpointer.
func (sv *Saver) Checkpointed() uint64 { return max(sv.index.Load(), sv.waivedIndex.Load()) }

// RequestCheckpoint implements raft.Checkpointer.
func (sv *Saver) RequestCheckpoint() { clock.Wake(sv.checkpointRequests) }

// Index returns the index of the checkpoint, or 0 if there is none that can be used.
func (sv *Saver) Index() uint64 { return sv.index.Load() }

// Problem returns the error of the last attempt to write a checkpoint.
func (sv *Saver) Problem() error {
	if err := sv.problem.Load(); err != nil {
		return *err
	}
	return nil
}

// Encrypted reports whether neither the checkpoint nor a damaged part that waits for its removal can be plain.
func (sv *Saver) Encrypted() bool { return !sv.mayBePlaintext.Load() && !sv.hasDamagedParts.Load() }

// Run verifies the checkpoint, and then writes new ones as they are needed, until ctx ends. A failure is no reason to
// stop the peer: see Problem.
func (sv *Saver) Run(ctx context.Context) error {
	sv.verifyFile(ctx)
	var copier sync.WaitGroup
	defer copier.Wait()
	copier.Go(func() { sv.runCopies(ctx) })

	tick := clock.NewAlignedTicker(ctx, pollInterval)
	defer tick.Stop()
	for polls, pausePolls, requested := 0, 0, false; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-sv.checkpointRequests:
			requested = true
		case <-tick.C:
			polls++
			pausePolls--
			sv.followLog(ctx, polls%flushPolls == 0)
		}
		if pausePolls <= 0 && (requested || sv.needsCheckpoint()) {
			if sv.renew(ctx, requested) != nil {
				pausePolls = retryPolls
			}
			requested = false
		}
	}
}

// followLog keeps the files of the state close to the log if the cluster has no other member. An entry that they lack
// has its only copy in the log.
func (sv *Saver) followLog(ctx context.Context, flush bool) {
	applied := sv.Applied()
	if applied == sv.lastPolledIndex && (!flush || sv.Durable() >= applied) {
		return
	}
	sv.lastPolledIndex = applied
	if !sv.opts.Alone() {
		return
	}
	err := sv.opts.Drain()
	if err == nil && flush {
		err = sv.Flush(ctx)
	}
	if err != nil && flush && ctx.Err() == nil {
		sv.opts.Log.Warn("cannot flush the state", "err", err)
	}
}

// Scrub reads the whole checkpoint, and replaces it if it is missing or cannot be read.
func (sv *Saver) Scrub(ctx context.Context) error {
	sv.verifyFile(ctx)
	if !sv.needsCheckpoint() {
		return nil
	}
	return sv.renew(ctx, false)
}

// verifyFile gives up a checkpoint that cannot be read. The file stays until a new one replaces it.
func (sv *Saver) verifyFile(ctx context.Context) {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	r, err := Open(Path(sv.opts.Dir), sv.opts.Cipher)
	if err == nil {
		defer r.Close()
		for b := []byte{}; b != nil && ctx.Err() == nil; {
			b, err = r.Next()
		}
	}
	if err != nil && (sv.index.Swap(0) > 0 || !errors.Is(err, fault.NotExist)) {
		sv.opts.Log.Warn("the checkpoint cannot be used; a new one is written", "err", err)
	}
}

// needsCheckpoint reports whether a new checkpoint is needed although the log has not asked for one.
func (sv *Saver) needsCheckpoint() bool {
	return sv.opts.Serves() &&
		(sv.index.Load() == 0 || sv.needsEncryption() || sv.hasDamagedParts.Load() || sv.Problem() != nil)
}

func (sv *Saver) needsEncryption() bool { return sv.mayBePlaintext.Load() && sv.opts.Cipher.Enabled() }

// renew writes a checkpoint of the newest state, and then removes the damaged parts that it replaces.
func (sv *Saver) renew(ctx context.Context, requested bool) error {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	replacesDamaged := sv.hasDamagedParts.Load() && sv.opts.Serves()
	applied := sv.Applied()
	if applied == 0 || (applied == sv.index.Load() && !sv.needsCheckpoint()) {
		return nil
	}

	var err error

	// The damaged parts may go only once the state that replaces them is on the disk.
	if replacesDamaged {
		err = sv.Flush(ctx)
	}
	if err == nil {
		err = sv.writeCheckpoint(ctx)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}

	// Deleting files needs room in the log, so a full disk must not keep the log from being cut.
	if requested && errors.Is(err, fault.NoSpace) && sv.opts.Verify() == nil {
		sv.waivedIndex.Store(applied)
	}

	sv.reportProblem(err)
	if err == nil && replacesDamaged {
		sv.dropDamagedParts()
	}
	return err
}

func (sv *Saver) writeCheckpoint(ctx context.Context) error {
	if err := sv.roomCheck(sv.opts.Spare)(sv.Size() / 2); err != nil { // the size includes dead entries
		return err
	}

	s, err := sv.Snapshot()
	if err != nil {
		return err
	}
	head := sv.newHeader(s.Index())
	err = writeTemp(sv.opts.Dir, head, sv.opts.Cipher, func() ([]byte, error) {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		return s.Next()
	}, sv.roomCheck(sv.opts.Spare))
	s.Close()

	// A checkpoint must not be ahead of the log on the disk.
	if err == nil {
		err = sv.opts.SyncLog(head.Index)
	}

	// A rotten state may still be readable, so the copy counts only if the state's files are sound.
	if err == nil {
		err = sv.opts.Verify()
	}
	if err != nil {
		removeTemp(sv.opts.Dir)
		return err
	}

	return sv.commitCheckpoint(head)
}

func (sv *Saver) newHeader(index uint64) Header {
	return Header{Owner: sv.opts.Owner, Index: index, Encrypted: sv.opts.Cipher.Enabled()}
}

func (sv *Saver) commitCheckpoint(h Header) error {
	if r := sv.copies.source.Load(); r != nil && runtime.GOOS == "windows" {
		r.Close() // an open file cannot be replaced there; the copy fails, and is tried again
	}
	if err := commitTemp(sv.opts.Dir); err != nil {
		return err
	}
	sv.index.Store(h.Index)
	sv.mayBePlaintext.Store(!h.Encrypted)
	return nil
}

// roomCheck returns a function that refuses to use the last spare bytes of the disk.
func (sv *Saver) roomCheck(spare int64) func(more int64) error {
	return func(more int64) error {
		free, err := sv.opts.Free()
		if err == nil && free < spare+more {
			return fault.New("checkpoint", fault.NoSpace, "the disk of %s has %d MiB left, and more than %d are needed",
				sv.opts.Dir, free>>20, (spare+more)>>20)
		}
		return err
	}
}

func (sv *Saver) reportProblem(err error) {
	if err == nil {
		if sv.problem.Swap(nil) != nil {
			sv.opts.Log.Info("the metadata has its second copy again")
		}
	} else if sv.problem.Swap(&err) == nil {
		sv.opts.Log.Error("cannot write a checkpoint; the metadata may have no second copy on this peer", "err", err)
		sv.opts.OnProblem(err)
	}
}

func (sv *Saver) dropDamagedParts() {
	sv.hasDamagedParts.Store(false)
	for _, dir := range sv.opts.Parts {
		if !disk.HasDamaged(dir) {
			continue
		}
		if err := disk.DropQuarantined(dir); err != nil { // the next start tries again
			sv.opts.Log.Warn("cannot remove damaged files that were replaced", "dir", dir, "err", err)
		} else {
			sv.opts.Log.Info("damaged files are replaced, and were removed", "dir", dir)
		}
	}
}

// Restore implements raft.Machine. The old state stays until the whole snapshot is on this disk. The snapshot then
// becomes the checkpoint.
func (sv *Saver) Restore(index uint64, next func() ([]byte, error)) error {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	head := sv.newHeader(index)
	if err := writeTemp(sv.opts.Dir, head, sv.opts.Cipher, next, sv.roomCheck(sv.opts.SpareLeast)); err != nil {
		return err
	}
	if sv.opts.OnReplace != nil {
		sv.opts.OnReplace()
	}
	if err := Install(filepath.Join(sv.opts.Dir, tempName), sv.opts.Cipher, sv.Machine, sv.opts.OnChunk); err != nil {
		return err
	}
	return sv.commitCheckpoint(head)
}

// Install replaces the state of m with the checkpoint at path. It calls onChunk for each chunk.
func Install(path string, cipher *crypt.LocalCipher, m *state.Machine, onChunk func()) error {
	r, err := Open(path, cipher)
	if err != nil {
		return err
	}
	defer r.Close()
	return m.Restore(r.Index, func() ([]byte, error) {
		onChunk()
		return r.Next()
	})
}
