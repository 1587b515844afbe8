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

// saverFixture is a saver whose surroundings a test can change.
type saverFixture struct {
	*Saver
	t         *testing.T
	partDir   string
	verifyErr error
	syncErr   error
	freeBytes int64
	starting  bool
	problems  int
}

func newFixture(t *testing.T, dir string) *saverFixture {
	m, err := state.New(mem.New(), state.Options{})
	must(t, err)
	r := &saverFixture{t: t, partDir: t.TempDir(), freeBytes: 1 << 30}
	r.Saver = NewSaver(m, Options{
		Dir:        dir,
		Owner:      "me",
		Cipher:     crypt.NewLocalCipher(crypt.Key{1}),
		Log:        slog.New(slog.DiscardHandler),
		Verify:     func() error { return r.verifyErr },
		Free:       func() (int64, error) { return r.freeBytes, nil },
		Spare:      1 << 20,
		Serves:     func() bool { return !r.starting },
		Alone:      func() bool { return true },
		Parts:      []string{r.partDir},
		SyncLog:    func(uint64) error { return r.syncErr },
		OnChunk:    func() {},
		OnProblem:  func(error) { r.problems++ },
		OnRollback: func(string) { r.problems++ },
	})
	return r
}

func (f *saverFixture) applyEntry(index uint64) {
	f.t.Helper()
	_, err := f.Apply(index, []raft.Proposal{{Session: index, Seq: 1, Low: 1, Body: state.Encode(state.OpenSession{})}})
	must(f.t, err)
}

// requireCheckpoint fails unless the file is a whole checkpoint of index.
func (f *saverFixture) requireCheckpoint(index uint64) Header {
	f.t.Helper()
	head, err := Verify(Path(f.opts.Dir), f.opts.Cipher)
	if err != nil || head.Index != index || f.Index() != index {
		f.t.Fatalf("want a checkpoint of %d, have %+v and %d: %v", index, head, f.Index(), err)
	}
	return head
}

func TestCorruptStateNeverReplacesCheckpoint(t *testing.T) {
	r := newFixture(t, t.TempDir())
	r.applyEntry(1)
	must(t, r.renew(t.Context(), true))

	r.applyEntry(2)
	r.verifyErr = fault.Corrupt
	for _, r.freeBytes = range []int64{1 << 30, 0} {
		if r.renew(t.Context(), true) == nil || r.Checkpointed() != 1 {
			t.Fatalf("the log may be cut up to %d", r.Checkpointed())
		}
		r.requireCheckpoint(1)
	}
}

func TestCheckpointIsNeverAheadOfTheLog(t *testing.T) {
	r := newFixture(t, t.TempDir())
	r.applyEntry(1)
	must(t, r.renew(t.Context(), true))

	r.applyEntry(2)
	r.syncErr = errors.New("the sync has failed")
	if err := r.renew(t.Context(), true); !errors.Is(err, r.syncErr) {
		t.Fatal(err)
	}
	r.requireCheckpoint(1)
}

func TestFullDiskAllowsLogCompactionAndIsReported(t *testing.T) {
	r := newFixture(t, t.TempDir())
	r.applyEntry(1)
	must(t, r.renew(t.Context(), true))

	r.applyEntry(2)
	r.freeBytes = 1000
	r.renew(t.Context(), true)
	r.requireCheckpoint(1)
	if r.Checkpointed() != 2 || !errors.Is(r.Problem(), fault.NoSpace) || r.problems != 1 {
		t.Fatalf("cut up to %d, problem %v, told %d times", r.Checkpointed(), r.Problem(), r.problems)
	}

	r.freeBytes = 1 << 30
	must(t, r.Scrub(t.Context()))
	r.requireCheckpoint(2)
	must(t, r.Problem())
}

func TestRestoreKeepsStateUntilSnapshotIsComplete(t *testing.T) {
	from, r := newFixture(t, t.TempDir()), newFixture(t, t.TempDir())
	from.applyEntry(9)
	r.applyEntry(1)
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
		r.requireCheckpoint(r.Applied())
	}
	r.requireCheckpoint(9)
}

func TestDamagedPartIsDeletedOnlyAfterReplacement(t *testing.T) {
	r := newFixture(t, t.TempDir())
	moves := map[string]func(string, ...string) (string, error){"a": disk.Quarantine, "b": disk.QuarantineForGood}
	for name, move := range moves {
		must(t, os.WriteFile(filepath.Join(r.partDir, name), nil, 0o600))
		_, err := move(r.partDir, name)
		must(t, err)
	}

	must(t, r.Open(0))
	r.applyEntry(1)
	r.starting = true
	must(t, r.renew(t.Context(), true))

	r.starting = false
	r.verifyErr = fault.Corrupt
	if r.Scrub(t.Context()) == nil || len(disk.QuarantineDirs(r.partDir)) != 2 {
		t.Fatalf("only %v are left", disk.QuarantineDirs(r.partDir))
	}

	r.verifyErr = nil
	must(t, r.Scrub(t.Context()))
	if disk.HasDamaged(r.partDir) || len(disk.QuarantineDirs(r.partDir)) != 1 {
		t.Fatalf("%v are left", disk.QuarantineDirs(r.partDir))
	}
}

func TestDamagedOrPlainCheckpointIsReplaced(t *testing.T) {
	r := newFixture(t, t.TempDir())
	r.applyEntry(1)
	must(t, r.Scrub(t.Context()))
	must(t, os.Truncate(Path(r.opts.Dir), 40))
	must(t, r.Scrub(t.Context()))
	if r.requireCheckpoint(1).Encrypted || r.Encrypted() {
		t.Fatal("encrypted too early")
	}

	r.opts.Cipher.Enable()
	must(t, r.Scrub(t.Context()))
	if !r.requireCheckpoint(1).Encrypted || !r.Encrypted() {
		t.Fatal("still plain")
	}
}

func TestCheckpointBeyondTheLogIsKeptAside(t *testing.T) {
	dir := t.TempDir()
	r := newFixture(t, dir)
	r.applyEntry(9)
	must(t, r.Scrub(t.Context()))

	r = newFixture(t, dir)
	must(t, r.Open(5))
	r.applyEntry(5)
	must(t, r.Scrub(t.Context()))
	r.requireCheckpoint(5)
	if head, err := Verify(Path(disk.QuarantineDirs(dir)[0]), nil); err != nil || head.Index != 9 {
		t.Fatalf("%+v, %v", head, err)
	}
}
