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
	saver := &saverFixture{t: t, partDir: t.TempDir(), freeBytes: 1 << 30}
	saver.Saver = NewSaver(m, Options{
		Dir:        dir,
		Owner:      "me",
		Cipher:     crypt.NewLocalCipher(crypt.Key{1}),
		Log:        slog.New(slog.DiscardHandler),
		Verify:     func() error { return saver.verifyErr },
		Free:       func() (int64, error) { return saver.freeBytes, nil },
		Spare:      1 << 20,
		Serves:     func() bool { return !saver.starting },
		Alone:      func() bool { return true },
		Parts:      []string{saver.partDir},
		SyncLog:    func(uint64) error { return saver.syncErr },
		OnChunk:    func() {},
		OnProblem:  func(error) { saver.problems++ },
		OnRollback: func(string) { saver.problems++ },
	})
	return saver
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
	saver := newFixture(t, t.TempDir())
	saver.applyEntry(1)
	must(t, saver.renew(t.Context(), true))

	saver.applyEntry(2)
	saver.verifyErr = fault.Corrupt
	for _, saver.freeBytes = range []int64{1 << 30, 0} {
		if saver.renew(t.Context(), true) == nil || saver.Checkpointed() != 1 {
			t.Fatalf("the log may be cut up to %d", saver.Checkpointed())
		}
		saver.requireCheckpoint(1)
	}
}

func TestCheckpointIsNeverAheadOfTheLog(t *testing.T) {
	saver := newFixture(t, t.TempDir())
	saver.applyEntry(1)
	must(t, saver.renew(t.Context(), true))

	saver.applyEntry(2)
	saver.syncErr = errors.New("the sync has failed")
	if err := saver.renew(t.Context(), true); !errors.Is(err, saver.syncErr) {
		t.Fatal(err)
	}
	saver.requireCheckpoint(1)
}

func TestFullDiskAllowsLogCompactionAndIsReported(t *testing.T) {
	saver := newFixture(t, t.TempDir())
	saver.applyEntry(1)
	must(t, saver.renew(t.Context(), true))

	saver.applyEntry(2)
	saver.freeBytes = 1000
	saver.renew(t.Context(), true)
	saver.requireCheckpoint(1)
	if saver.Checkpointed() != 2 || !errors.Is(saver.Problem(), fault.NoSpace) || saver.problems != 1 {
		t.Fatalf("cut up to %d, problem %v, told %d times", saver.Checkpointed(), saver.Problem(), saver.problems)
	}

	saver.freeBytes = 1 << 30
	must(t, saver.Scrub(t.Context()))
	saver.requireCheckpoint(2)
	must(t, saver.Problem())
}

func TestRestoreKeepsStateUntilSnapshotIsComplete(t *testing.T) {
	source, saver := newFixture(t, t.TempDir()), newFixture(t, t.TempDir())
	source.applyEntry(9)
	saver.applyEntry(1)
	must(t, saver.renew(t.Context(), true))

	for _, endErr := range []error{fault.Unreachable, nil} {
		snapshot, err := source.Snapshot()
		must(t, err)
		err = saver.Restore(9, func() ([]byte, error) {
			if saver.Applied() != 1 {
				t.Error("the state was wiped before the end of the snapshot")
			}
			if b, err := snapshot.Next(); b != nil {
				return b, err
			}
			return nil, endErr
		})
		snapshot.Close()
		if !errors.Is(err, endErr) {
			t.Fatal(err)
		}
		saver.requireCheckpoint(saver.Applied())
	}
	saver.requireCheckpoint(9)
}

func TestDamagedPartIsDeletedOnlyAfterReplacement(t *testing.T) {
	saver := newFixture(t, t.TempDir())
	quarantineFuncs := map[string]func(string, ...string) (string, error){
		"a": disk.Quarantine,
		"b": disk.QuarantineForGood,
	}
	for name, quarantine := range quarantineFuncs {
		must(t, os.WriteFile(filepath.Join(saver.partDir, name), nil, 0o600))
		_, err := quarantine(saver.partDir, name)
		must(t, err)
	}

	must(t, saver.Open(0))
	saver.applyEntry(1)
	saver.starting = true
	must(t, saver.renew(t.Context(), true))

	saver.starting = false
	saver.verifyErr = fault.Corrupt
	if saver.Scrub(t.Context()) == nil || len(disk.QuarantineDirs(saver.partDir)) != 2 {
		t.Fatalf("only %v are left", disk.QuarantineDirs(saver.partDir))
	}

	saver.verifyErr = nil
	must(t, saver.Scrub(t.Context()))
	if disk.HasDamaged(saver.partDir) || len(disk.QuarantineDirs(saver.partDir)) != 1 {
		t.Fatalf("%v are left", disk.QuarantineDirs(saver.partDir))
	}
}

func TestDamagedOrPlainCheckpointIsReplaced(t *testing.T) {
	saver := newFixture(t, t.TempDir())
	saver.applyEntry(1)
	must(t, saver.Scrub(t.Context()))
	must(t, os.Truncate(Path(saver.opts.Dir), 40))
	must(t, saver.Scrub(t.Context()))
	if saver.requireCheckpoint(1).Encrypted || saver.Encrypted() {
		t.Fatal("encrypted too early")
	}

	saver.opts.Cipher.Enable()
	must(t, saver.Scrub(t.Context()))
	if !saver.requireCheckpoint(1).Encrypted || !saver.Encrypted() {
		t.Fatal("still plain")
	}
}

func TestCheckpointBeyondTheLogIsKeptAside(t *testing.T) {
	dir := t.TempDir()
	saver := newFixture(t, dir)
	saver.applyEntry(9)
	must(t, saver.Scrub(t.Context()))

	saver = newFixture(t, dir)
	must(t, saver.Open(5))
	saver.applyEntry(5)
	must(t, saver.Scrub(t.Context()))
	saver.requireCheckpoint(5)
	if head, err := Verify(Path(disk.QuarantineDirs(dir)[0]), nil); err != nil || head.Index != 9 {
		t.Fatalf("%+v, %v", head, err)
	}
}
