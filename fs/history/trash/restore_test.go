package trash

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/blockstore/kv"
	"dfs/blockstore/kv/mem"
	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// checkRestoreRefused checks that a restore is refused with the advice to give another path.
func (f *driveFixture) checkRestoreRefused(request RestoreRequest) {
	f.t.Helper()
	_, err := f.restore(root, request)
	if fault.KindOf(err) != fault.Exist || !strings.Contains(fault.NextStep(err), "--to") {
		f.t.Errorf("restoring %s: %v", request.Path, err)
	}
}

func TestRestoreAvoidsAMoreOpenDirectory(t *testing.T) {
	drive := newDriveFixture(t)
	drive.create(1, 0o750, "/stranger/", "/wider/", "/narrower/", "/stranger/f", "/wider/f", "/narrower/f")
	drive.remove("/stranger", "/wider", "/narrower")
	drive.create(2, 0o750, "/stranger/")
	drive.create(1, 0o755, "/wider/")
	drive.create(1, 0o700, "/narrower/")

	drive.checkRestoreRefused(RestoreRequest{Path: "/stranger/f"})
	drive.checkRestoreRefused(RestoreRequest{Path: "/wider/f"})
	_, err := drive.restore(user(1), RestoreRequest{Path: "/narrower/f"})
	drive.must(err)
}

func TestRestoreToAnotherPathAddsNoReaders(t *testing.T) {
	drive := newDriveFixture(t)
	drive.create(1, 0o700, "/home/", "/private/")
	drive.create(1, 0o750, "/team/")
	drive.create(1, 0o755, "/pub/", "/home/d/", "/team/sub/")
	drive.create(1, 0o664, "/home/f", "/home/g", "/home/d/f", "/team/sub/f", "/pub/open", "/home/linked")
	drive.create(2, 0o644, "/home/foreign")
	drive.mustApply(meta.Link{Ino: drive.stat("/home/linked").Ino, Dir: drive.stat("/home").Ino, Name: "second"})
	drive.remove("/home/f", "/home/g", "/home/d", "/team", "/pub/open", "/home/linked", "/home/foreign")
	drive.create(1, 0o755, "/team/", "/team/sub/")

	for _, c := range []struct {
		from, to string
		mode     uint32 // 0: refused
	}{
		{"/home/f", "/pub/f", 0o600},
		{"/home/g", "/private/g", 0o664},
		{"/home/d", "/pub/d", 0o700},
		{"/team/sub/f", "/team/sub/g", 0o660},
		{"/pub/open", "/pub/other", 0o664},
		{"/home/linked", "/pub/linked", 0},
		{"/home/foreign", "/pub/foreign", 0},
	} {
		_, err := drive.restore(user(1), RestoreRequest{Path: c.from, To: c.to})
		mode := drive.stat(c.to).Mode
		if mode != c.mode || (fault.KindOf(err) == fault.Permission) != (c.mode == 0) {
			t.Errorf("%s has the mode %o, want %o: %v", c.to, mode, c.mode, err)
		}
	}
}

func TestRestoreOfARecreatedDirectoryIsRefused(t *testing.T) {
	drive := newDriveFixture(t)
	drive.create(0, 0o755, "/p/", "/p/work")
	drive.remove("/p")
	drive.now = drive.now.Add(time.Hour)
	drive.create(0, 0o755, "/p/", "/p/index.lock")
	drive.remove("/p/index.lock")

	drive.checkRestoreRefused(RestoreRequest{Path: "/p"})
	_, err := drive.restore(root, RestoreRequest{Path: "/p", Since: drive.metaTime()})
	drive.must(err)
	drive.checkTrashPaths(root, "/", "/p /p/work")
}

func TestVisibilityFollowsPresentModeOfAncestor(t *testing.T) {
	drive := newDriveFixture(t)
	drive.create(1, 0o700, "/home/")
	drive.create(1, 0o777, "/home/sub/")
	drive.create(1, 0o644, "/home/sub/secret")
	drive.remove("/home/sub/secret")
	drive.checkTrashPaths(user(2), "/", "")
	drive.mustApply(meta.SetAttr{Ino: drive.stat("/home").Ino, Mask: meta.SetMode, Mode: 0o755})
	drive.checkTrashPaths(user(2), "/", "/home/sub/secret")
}

func TestOverlongPathIsListedUnderLostDirectory(t *testing.T) {
	drive := newDriveFixture(t)
	deepDir := ""
	for len(deepDir) < pathMax {
		deepDir += "/" + strings.Repeat("d", 250)
		drive.create(0, 0o755, deepDir+"/")
	}
	drive.create(0, 0o755, deepDir+"/f")
	dir := drive.stat(deepDir).Ino
	drive.remove(deepDir + "/f")
	drive.checkTrashPaths(root, "/", fmt.Sprintf("/(lost directory %d)/f", dir))
	drive.checkTrashPaths(user(1), "/", "")
}

func TestTreeRestoreSkipsStagedNames(t *testing.T) {
	drive := newDriveFixture(t)
	drive.create(0, 0o755, "/p/", "/p/work", "/p/.dfs-restore-X/", "/p/.dfs-restore-X/half")
	drive.remove("/p")
	_, err := drive.restore(root, RestoreRequest{Path: "/p"})
	drive.must(err)
	drive.checkTrashPaths(root, "/", "/p/.dfs-restore-X /p/.dfs-restore-X/half")
}

// A look-up costs as much as ten steps of a scan, and more in a large drive. So neither the plan nor its ops may need
// one for each file.
func TestLargeRestoreReadsWithScans(t *testing.T) {
	const files = 16 * meta.RestoreMax
	store := &getCountingStore{Store: mem.New()}
	drive := &driveFixture{t: t, now: time.Unix(1e9, 0)}
	var err error
	drive.Local, err = metatest.NewLocal(store, metatest.LocalOptions{})
	drive.must(err)
	drive.mustApply(meta.SetTrashRetention{Dir: meta.Root, Keep: DefaultRetention})
	drive.create(1, 0o755, "/d/")
	dir := drive.stat("/d").Ino
	for _, i := range testenv.PCG(t, 1, 2).Perm(files) {
		drive.mustApply(meta.Create{Dir: dir, Name: fmt.Sprint(i), Type: meta.File, UID: 1})
		drive.mustApply(meta.Unlink{Dir: dir, Name: fmt.Sprint(i), Time: drive.metaTime()})
	}

	store.gets = 0
	plan, err := drive.trashOf(user(1)).PlanRestore(t.Context(), RestoreRequest{Path: "/d", All: true})
	drive.must(err)
	for steps := range slices.Chunk(plan.Steps, meta.RestoreMax) {
		var op meta.RestoreFromTrash
		for _, s := range steps {
			op.Names = append(op.Names, meta.RestoreTarget{Key: s.Key, To: s.To})
		}
		drive.mustApply(op)
	}

	if store.gets > files/10 {
		t.Errorf("%d look-ups of inodes and entries for %d files", store.gets, files)
	}
	if restored := drive.stat("/d").Size; restored != files {
		t.Errorf("%d files are back, want %d", restored, files)
	}
}

// getCountingStore counts the look-ups of single inodes and entries of the trash.
type getCountingStore struct {
	kv.Store
	gets int
}

func (s *getCountingStore) count(key []byte) {
	if len(key) > 2 && key[0] == state.TagMeta && (key[1] == 'i' || key[1] == 'T') {
		s.gets++
	}
}

func (s *getCountingStore) At(version uint64) kv.Reader {
	return getCountingReader{s.Store.At(version), s}
}

func (s *getCountingStore) Begin(version uint64) kv.Txn {
	return getCountingTxn{s.Store.Begin(version), s}
}

type getCountingReader struct {
	kv.Reader
	store *getCountingStore
}

func (r getCountingReader) Get(key []byte) ([]byte, bool, error) {
	r.store.count(key)
	return r.Reader.Get(key)
}

type getCountingTxn struct {
	kv.Txn
	store *getCountingStore
}

func (t getCountingTxn) Get(key []byte) ([]byte, bool, error) {
	t.store.count(key)
	return t.Txn.Get(key)
}
