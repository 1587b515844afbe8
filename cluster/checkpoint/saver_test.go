package checkpoint

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
	"dfs/blockstore/kv/mem"
	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/net/fault"
)

// rig is a saver whose surroundings a test can change.
type rig struct {
	*Saver
	t        *testing.T
	part     string
	rot      error
	unsynced error
	free     int64
	starting bool
	problems int
}

func newRig(t *testing.T, dir string) *rig {
	m, err := state.New(mem.New(), state.Options{})
	must(t, err)
	r := &rig{t: t, part: t.TempDir(), free: 1 << 30}
	r.Saver = NewSaver(m, Options{
		Dir: dir, Owner: "me", Cipher: crypt.NewLocalCipher(crypt.Key{1}), Log: slog.New(slog.DiscardHandler),
		Verify: func() error { return r.rot }, Free: func() (int64, error) { return r.free, nil }, Spare: 1 << 20,
		Serves: func() bool { return !r.starting }, Alone: func() bool { return true }, Parts: []string{r.part},
		SyncLog: func(uint64) error { return r.unsynced },
		OnChunk: func() {}, OnProblem: func(error) { r.problems++ }, OnRollback: func(string) { r.problems++ },
	})
	return r
}

func (r *rig) apply(index uint64) {
	r.t.Helper()
	_, err := r.Apply(index, []raft.Proposal{{Session: index, Seq: 1, Low: 1, Body: state.Encode(state.OpenSession{})}})
	must(r.t, err)
}

// has fails unless the file is a whole checkpoint of index.
func (r *rig) has(index uint64) Header {
	r.t.Helper()
	head, err := Verify(Path(r.opts.Dir), r.opts.Cipher)
	if err != nil || head.Index != index || r.Index() != index {
		r.t.Fatalf("want a checkpoint of %d, have %+v and %d: %v", index, head, r.Index(), err)
	}
	return head
}

func TestRottenStateNeverReplacesTheCheckpoint(t *testing.T) {
	r := newRig(t, t.TempDir())
	r.apply(1)
	must(t, r.renew(t.Context(), true))

	r.apply(2)
	r.rot = fault.Corrupt
	for _, r.free = range []int64{1 << 30, 0} {
		if r.renew(t.Context(), true) == nil || r.Checkpointed() != 1 {
			t.Fatalf("the log may be cut up to %d", r.Checkpointed())
		}
		r.has(1)
	}
}

func TestCheckpointIsNeverAheadOfTheLog(t *testing.T) {
	r := newRig(t, t.TempDir())
	r.apply(1)
	must(t, r.renew(t.Context(), true))

	r.apply(2)
	r.unsynced = errors.New("the sync has failed")
	if err := r.renew(t.Context(), true); !errors.Is(err, r.unsynced) {
		t.Fatal(err)
	}
	r.has(1)
}

func TestFullDiskLetsTheLogBeCutAndSaysSo(t *testing.T) {
	r := newRig(t, t.TempDir())
	r.apply(1)
	must(t, r.renew(t.Context(), true))

	r.apply(2)
	r.free = 1000
	r.renew(t.Context(), true)
	r.has(1)
	if r.Checkpointed() != 2 || !errors.Is(r.Problem(), fault.NoSpace) || r.problems != 1 {
		t.Fatalf("cut up to %d, problem %v, told %d times", r.Checkpointed(), r.Problem(), r.problems)
	}

	r.free = 1 << 30
	must(t, r.Scrub(t.Context()))
	r.has(2)
	must(t, r.Problem())
}

func TestStateStaysUntilTheWholeSnapshotIsHere(t *testing.T) {
	from, r := newRig(t, t.TempDir()), newRig(t, t.TempDir())
	from.apply(9)
	r.apply(1)
	must(t, r.renew(t.Context(), true))

	for _, end := range []error{fault.Unreachable, nil} {
		s, err := from.Snapshot()
		must(t, err)
		err = r.Restore(9, func() ([]byte, error) {
			if r.Applied() != 1 {
				t.Error("the state was wiped before the end of the snapshot")
			}
			if b, err := s.Next(); b != nil {
				return b, err
			}
			return nil, end
		})
		s.Close()
		if !errors.Is(err, end) {
			t.Fatal(err)
		}
		r.has(r.Applied())
	}
	r.has(9)
}

func TestDamagedPartGoesOnlyAfterItsReplacement(t *testing.T) {
	r := newRig(t, t.TempDir())
	moves := map[string]func(string, ...string) (string, error){"a": disk.Quarantine, "b": disk.QuarantineForGood}
	for name, move := range moves {
		must(t, os.WriteFile(filepath.Join(r.part, name), nil, 0o600))
		_, err := move(r.part, name)
		must(t, err)
	}

	must(t, r.Open(0))
	r.apply(1)
	r.starting = true
	must(t, r.renew(t.Context(), true))

	r.starting = false
	r.rot = fault.Corrupt
	if r.Scrub(t.Context()) == nil || len(disk.QuarantineDirs(r.part)) != 2 {
		t.Fatalf("only %v are left", disk.QuarantineDirs(r.part))
	}

	r.rot = nil
	must(t, r.Scrub(t.Context()))
	if disk.HasDamaged(r.part) || len(disk.QuarantineDirs(r.part)) != 1 {
		t.Fatalf("%v are left", disk.QuarantineDirs(r.part))
	}
}

func TestDamagedOrPlainCheckpointIsReplaced(t *testing.T) {
	r := newRig(t, t.TempDir())
	r.apply(1)
	must(t, r.Scrub(t.Context()))
	must(t, os.Truncate(Path(r.opts.Dir), 40))
	must(t, r.Scrub(t.Context()))
	if r.has(1).Encrypted || r.Encrypted() {
		t.Fatal("encrypted too early")
	}

	r.opts.Cipher.Enable()
	must(t, r.Scrub(t.Context()))
	if !r.has(1).Encrypted || !r.Encrypted() {
		t.Fatal("still plain")
	}
}

func TestCheckpointBeyondTheLogIsKeptAside(t *testing.T) {
	dir := t.TempDir()
	r := newRig(t, dir)
	r.apply(9)
	must(t, r.Scrub(t.Context()))

	r = newRig(t, dir)
	must(t, r.Open(5))
	r.apply(5)
	must(t, r.Scrub(t.Context()))
	r.has(5)
	if head, err := Verify(Path(disk.QuarantineDirs(dir)[0]), nil); err != nil || head.Index != 9 {
		t.Fatalf("%+v, %v", head, err)
	}
}
