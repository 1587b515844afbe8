package badger

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"dfs/blockstore/disk"
	"dfs/blockstore/kv"
	"dfs/blockstore/kv/kvtest"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// fixedMountID makes a store treat its directory as one that lies on the given mount.
func fixedMountID(id disk.MountID) func(string) disk.MountID {
	return func(string) disk.MountID { return id }
}

func openStore(t *testing.T, dir string, opts Options) *Store {
	t.Helper()
	s, err := Open(dir, opts)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// reopenableStore is a kvtest.Reopener.
type reopenableStore struct {
	*Store
	dir          string
	deadRangeMin int // deadRanges.minEntries of the store
}

func (r reopenableStore) Reopen(t *testing.T) kv.Store {
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	return openReopenable(t, r.dir, r.deadRangeMin)
}

func openReopenable(t *testing.T, dir string, deadRangeMin int) reopenableStore {
	opts := Options{}
	if deadRangeMin == 1 {
		opts = encryptedOptions
	}
	s := openStore(t, dir, opts)
	s.generation.deadRanges.minEntries = deadRangeMin
	return reopenableStore{s, dir, deadRangeMin}
}

func TestStoreMeetsContract(t *testing.T) {
	kvtest.Run(t, func(t *testing.T) kv.Store { return openReopenable(t, t.TempDir(), gapMin) })
}

// Scans must find every key even if a single dead entry is remembered as a gap. This store is encrypted, too.
func TestEncryptedStoreWithDeadRangesMeetsContract(t *testing.T) {
	kvtest.Run(t, func(t *testing.T) kv.Store { return openReopenable(t, t.TempDir(), 1) })
}

func TestSecondOpenIsBusy(t *testing.T) {
	dir := t.TempDir()
	openStore(t, dir, Options{})
	if _, err := Open(dir, Options{}); fault.KindOf(err) != fault.Busy {
		t.Fatalf("%v, want busy", err)
	}
	if _, err := PutAside(dir); fault.KindOf(err) != fault.Busy {
		t.Fatalf("put aside: %v, want busy", err)
	}
}

func TestOversizedCommitFailsAndChangesNothing(t *testing.T) {
	s := openStore(t, t.TempDir(), Options{MemtableBytes: 1 << 20})
	txn := s.Begin(1)
	for i := range 10 {
		if err := txn.Set(fmt.Append(nil, i), make([]byte, kv.MaxValue)); err != nil {
			t.Fatal(err)
		}
	}

	if err := txn.Commit(); fault.KindOf(err) != fault.TooBig {
		t.Fatalf("%v, want too big", err)
	}

	txn.Close()
	commitVersion(t, s, 1) // the failed commit has left the store usable and changed nothing
	if v, found := getAt(t, s, 1, "0"); found {
		t.Fatalf("left behind: %d bytes", len(v))
	}
}

// commitVersion writes "applied" with the version, and 20 larger keys that later versions overwrite.
func commitVersion(t *testing.T, s *Store, version uint64) {
	t.Helper()
	txn := s.Begin(version)
	defer txn.Close()
	value := fmt.Appendf(make([]byte, 400), "%d", version)
	for i := range 20 {
		if err := txn.Set(fmt.Appendf(nil, "%d/%d", i, version%50), value); err != nil {
			t.Fatal(err)
		}
	}
	if err := txn.Set([]byte("applied"), fmt.Append(nil, version)); err != nil {
		t.Fatal(err)
	}
	if err := txn.Commit(); err != nil {
		t.Fatal(err)
	}
}

func getAt(t *testing.T, s *Store, version uint64, key string) (string, bool) {
	t.Helper()
	r := s.At(version)
	defer r.Close()
	v, found, err := r.Get([]byte(key))
	if err != nil {
		t.Fatal(err)
	}
	return string(v), found
}

// copyDir copies a directory except LOCK. It returns false when a file vanished meanwhile.
func copyDir(t *testing.T, from string) (string, bool) {
	t.Helper()
	to := filepath.Join(t.TempDir(), "copy")

	var manifestPaths, otherPaths []string
	err := filepath.WalkDir(from, func(path string, d os.DirEntry, err error) error {
		switch {
		case err != nil || d.Name() == "LOCK":
		case d.IsDir():
			rel, _ := filepath.Rel(from, path)
			return os.MkdirAll(filepath.Join(to, rel), 0o700)
		case d.Name() == "MANIFEST":
			manifestPaths = append(manifestPaths, path)
		default:
			otherPaths = append(otherPaths, path)
		}
		return err
	})
	// the manifest first: the tables it names then exist, or copying fails
	for _, path := range append(manifestPaths, otherPaths...) {
		rel, _ := filepath.Rel(from, path)
		b, readErr := readShared(path)
		if err == nil && readErr == nil {
			err = os.WriteFile(filepath.Join(to, rel), b, 0o600)
		} else if err == nil {
			err = readErr
		}
	}

	if errors.Is(err, os.ErrNotExist) {
		return "", false
	}
	if err != nil {
		t.Fatal(err)
	}
	return to, true
}

// readShared reads a file that badger may delete meanwhile. On Windows, os.ReadFile would make that fail.
func readShared(path string) ([]byte, error) {
	f, err := disk.OpenShared(path)
	if runtime.GOOS == "windows" && errors.Is(err, os.ErrPermission) { // it is being deleted
		return nil, os.ErrNotExist
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var b bytes.Buffer
	if info, err := f.Stat(); err == nil {
		b.Grow(int(info.Size()) + bytes.MinRead)
	}
	_, err = b.ReadFrom(f)
	return b.Bytes(), err
}

func mustCopy(t *testing.T, from string) string {
	t.Helper()
	to, complete := copyDir(t, from)
	if !complete {
		t.Fatal("files vanished")
	}
	return to
}

// copyAsKilled copies an open store as a kill would leave it: it retries until no flush or compaction ended during the
// copy.
func copyAsKilled(t *testing.T, s *Store) string {
	t.Helper()
	for range 1000 {
		before := fmt.Sprint(s.generation.db.Tables())
		to, complete := copyDir(t, s.dir)
		if complete && fmt.Sprint(s.generation.db.Tables()) == before {
			return to
		}
	}
	t.Fatal("the tables never stand still")
	return ""
}

// A killed process loses no commit. A crash of the machine leaves one whole version, at or above Durable.
func TestKillKeepsAllCommitsAndCrashKeepsDurableOnes(t *testing.T) {
	killedDir, last, durable := commitAndKill(t, "one")
	afterKill := openStore(t, mustCopy(t, killedDir), Options{MemtableBytes: 2 << 20, Boot: fixedMountID("one")})
	if n := afterKill.Newest(); n != last {
		t.Errorf("after a kill: newest %d, want %d", n, last)
	}
	if v, _ := getAt(t, afterKill, last, "applied"); v != fmt.Sprint(last) {
		t.Errorf("after a kill: applied %s, want %d", v, last)
	}
	checkCrashRecovery(t, killedDir, "two", last, durable)
}

// Without an id of the mount every unclean stop counts as a crash.
func TestUncleanStopOnUnknownMountCountsAsCrash(t *testing.T) {
	killedDir, last, durable := commitAndKill(t, disk.UnknownMount)
	checkCrashRecovery(t, killedDir, disk.UnknownMount, last, durable)
}

// commitAndKill returns the files that a killed process left on a boot, its last committed version and its last durable
// one.
func commitAndKill(t *testing.T, boot disk.MountID) (killedDir string, last, durable uint64) {
	t.Helper()
	s := openStore(t, t.TempDir(), Options{MemtableBytes: 2 << 20, Boot: fixedMountID(boot)})
	for last < 200 || s.Durable() == 0 {
		last++
		commitVersion(t, s, last)
		if last > 5000 {
			t.Fatal("no memtable was ever flushed")
		}
	}
	durable = s.Durable()
	return copyAsKilled(t, s), last, durable
}

// checkCrashRecovery opens the files left on boot and checks that the store recovers as after a power cut.
func checkCrashRecovery(t *testing.T, killedDir string, boot disk.MountID, last, durable uint64) {
	t.Helper()
	recovered := openStore(t, mustCopy(t, killedDir), Options{MemtableBytes: 2 << 20, Boot: fixedMountID(boot)})
	newest := recovered.Newest()
	if newest < durable || newest >= last {
		t.Errorf("after a power cut: newest %d, durable was %d of %d", newest, durable, last)
	}
	if recovered.Durable() != newest {
		t.Errorf("after a power cut: durable %d, newest %d", recovered.Durable(), newest)
	}
	if v, _ := getAt(t, recovered, newest, "applied"); v != fmt.Sprint(newest) {
		t.Errorf("after a power cut: applied %s at %d", v, newest)
	}
	commitVersion(t, recovered, newest+1)
}

// Opening finds damage to any file. A discarded store starts empty.
func TestOpenReportsDamageAndPutAsideKeepsFiles(t *testing.T) {
	dir := t.TempDir()
	s := openStore(t, dir, Options{})
	for v := range uint64(100) {
		commitVersion(t, s, v+1)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}

	tables, _ := filepath.Glob(filepath.Join(dir, "*", "*.sst"))
	if len(tables) == 0 {
		t.Fatal("no tables")
	}

	for _, damage := range []string{"first block", "index", "missing", "manifest"} {
		t.Run(damage, func(t *testing.T) {
			dir := mustCopy(t, dir)
			tables, _ := filepath.Glob(filepath.Join(dir, "*", "*.sst"))
			b, err := os.ReadFile(tables[0])
			if err != nil {
				t.Fatal(err)
			}

			switch damage {
			case "first block":
				b[100] ^= 1
				err = os.WriteFile(tables[0], b, 0o600)
			case "index":
				b[len(b)-200] ^= 1
				err = os.WriteFile(tables[0], b, 0o600)
			case "missing":
				err = os.Remove(tables[0])
			case "manifest":
				err = os.WriteFile(filepath.Join(filepath.Dir(tables[0]), "MANIFEST"), []byte("rubbish"), 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}

			_, err = Open(dir, Options{})
			if fault.KindOf(err) != fault.Corrupt {
				t.Fatalf("%v, want corrupt", err)
			}

			before := imageOf(t, dir)
			asideDir, err := PutAside(dir)
			if err != nil || !maps.EqualFunc(imageOf(t, asideDir), before, bytes.Equal) {
				t.Fatalf("the files in %q differ: %v", asideDir, err)
			}
			if n := openStore(t, dir, Options{}).Newest(); n != 0 {
				t.Fatalf("newest %d in the new store", n)
			}
		})
	}
}

// Verify finds rot that sets in while the store is open.
func TestVerifyFindsRotInOpenStore(t *testing.T) {
	t.Run("plain", func(t *testing.T) { checkVerifyFindsRot(t, Options{}) })
	t.Run("encrypted", func(t *testing.T) { checkVerifyFindsRot(t, encryptedOptions) })
}

func checkVerifyFindsRot(t *testing.T, opts Options) {
	dir := t.TempDir()
	s := openStore(t, dir, opts)
	random := testenv.Rand(t)
	for v := range uint64(100) { // random bytes: in others, damage to a compressed block may change nothing
		txn := s.Begin(v + 1)
		value := make([]byte, 1000)
		random.Read(value)
		txn.Set(fmt.Append(nil, v), value)
		if err := txn.Commit(); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}

	s = openStore(t, dir, opts)
	if err := s.Verify(); err != nil {
		t.Fatal(err)
	}

	tables, _ := filepath.Glob(filepath.Join(dir, "*", "*.sst"))
	f, err := os.OpenFile(tables[0], os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	original, err := os.ReadFile(tables[0])
	if err != nil {
		t.Fatal(err)
	}

	for off := 0; off < len(original); off += 1 + min(len(original)/200, max(0, len(original)-off-100)) {
		if _, err := f.WriteAt([]byte{^original[off]}, int64(off)); err != nil {
			t.Fatal(err)
		}
		if err := s.Verify(); fault.KindOf(err) != fault.Corrupt {
			t.Errorf("byte %d of %d: %v, want corrupt", off, len(original), err)
		}
		if _, err := f.WriteAt(original[off:off+1], int64(off)); err != nil {
			t.Fatal(err)
		}
	}

	// This destroys the offsets in the table's index, which badger has mapped into memory.
	if _, err := f.WriteAt(bytes.Repeat([]byte{0x7f}, len(original)), 0); err != nil {
		t.Fatal(err)
	}
	if err := s.Verify(); fault.KindOf(err) != fault.Corrupt {
		t.Errorf("overwritten table: %v, want corrupt", err)
	}
	if _, err := f.WriteAt(original, 0); err != nil {
		t.Fatal(err)
	}
}

// A reader stays usable after a wipe and after a close.
func TestOpenReaderSurvivesWipeAndClose(t *testing.T) {
	s := openStore(t, t.TempDir(), Options{})
	commitVersion(t, s, 7)
	r := s.At(7)

	if err := s.Wipe(); err != nil {
		t.Fatal(err)
	}
	if v, found, err := r.Get([]byte("applied")); err != nil || !found || string(v) != "7" {
		t.Fatalf("after wipe: %q, %v, %v", v, found, err)
	}
	r.Close()

	commitVersion(t, s, 1)
	r = s.At(1)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if v, found, err := r.Get([]byte("applied")); err != nil || !found || string(v) != "1" {
		t.Fatalf("after close: %q, %v, %v", v, found, err)
	}
	r.Close()
	if _, _, err := s.At(1).Get([]byte("applied")); fault.KindOf(err) != fault.Closed {
		t.Fatalf("a reader of a closed store: %v", err)
	}
}

// Once the floor has passed old versions, compaction removes them and frees their space.
func TestCompactionFreesVersionsBelowFloor(t *testing.T) {
	s := openStore(t, t.TempDir(), Options{MemtableBytes: 1 << 20})
	for v := uint64(1); v <= 1500; v++ {
		commitVersion(t, s, v)
		s.SetFloor(v)
	}

	if err := s.generation.db.Flatten(1); err != nil {
		t.Fatal(err)
	}

	var tableBytes int64
	for _, table := range s.generation.db.Tables() {
		tableBytes += int64(table.OnDiskSize)
	}
	if written := int64(1500 * 20 * 400); tableBytes > written/2 {
		t.Fatalf("%d of %d bytes are still there", tableBytes, written)
	}
	if v, _ := getAt(t, s, 1500, "applied"); v != "1500" {
		t.Fatalf("applied %s", v)
	}
}
