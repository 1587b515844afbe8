package trash

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// checkRestoreRefused checks that a restore is refused with the advice to give another path.
func (r *driveFixture) checkRestoreRefused(ask RestoreRequest) {
	r.t.Helper()
	_, err := r.restore(root, ask)
	if fault.KindOf(err) != fault.Exist || !strings.Contains(fault.NextStep(err), "--to") {
		r.t.Errorf("restoring %s: %v", ask.Path, err)
	}
}

func TestRestoreAvoidsAMoreOpenDirectory(t *testing.T) {
	r := newDriveFixture(t)
	r.create(1, 0o750, "/stranger/", "/wider/", "/narrower/", "/stranger/f", "/wider/f", "/narrower/f")
	r.remove("/stranger", "/wider", "/narrower")
	r.create(2, 0o750, "/stranger/")
	r.create(1, 0o755, "/wider/")
	r.create(1, 0o700, "/narrower/")

	r.checkRestoreRefused(RestoreRequest{Path: "/stranger/f"})
	r.checkRestoreRefused(RestoreRequest{Path: "/wider/f"})
	_, err := r.restore(user(1), RestoreRequest{Path: "/narrower/f"})
	r.must(err)
}

func TestRestoreToAnotherPathAddsNoReaders(t *testing.T) {
	r := newDriveFixture(t)
	r.create(1, 0o700, "/home/", "/private/")
	r.create(1, 0o750, "/team/")
	r.create(1, 0o755, "/pub/", "/home/d/", "/team/sub/")
	r.create(1, 0o664, "/home/f", "/home/g", "/home/d/f", "/team/sub/f", "/pub/open", "/home/linked")
	r.create(2, 0o644, "/home/foreign")
	r.mustApply(meta.Link{Ino: r.stat("/home/linked").Ino, Dir: r.stat("/home").Ino, Name: "second"})
	r.remove("/home/f", "/home/g", "/home/d", "/team", "/pub/open", "/home/linked", "/home/foreign")
	r.create(1, 0o755, "/team/", "/team/sub/")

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
		_, err := r.restore(user(1), RestoreRequest{Path: c.from, To: c.to})
		mode := r.stat(c.to).Mode
		if mode != c.mode || (fault.KindOf(err) == fault.Permission) != (c.mode == 0) {
			t.Errorf("%s has the mode %o, want %o: %v", c.to, mode, c.mode, err)
		}
	}
}

func TestRestoreOfARecreatedDirectoryIsRefused(t *testing.T) {
	r := newDriveFixture(t)
	r.create(0, 0o755, "/p/", "/p/work")
	r.remove("/p")
	r.now = r.now.Add(time.Hour)
	r.create(0, 0o755, "/p/", "/p/index.lock")
	r.remove("/p/index.lock")

	r.checkRestoreRefused(RestoreRequest{Path: "/p"})
	_, err := r.restore(root, RestoreRequest{Path: "/p", Since: r.metaTime()})
	r.must(err)
	r.checkTrashPaths(root, "/", "/p /p/work")
}

func TestVisibilityFollowsPresentModeOfAncestor(t *testing.T) {
	r := newDriveFixture(t)
	r.create(1, 0o700, "/home/")
	r.create(1, 0o777, "/home/sub/")
	r.create(1, 0o644, "/home/sub/secret")
	r.remove("/home/sub/secret")
	r.checkTrashPaths(user(2), "/", "")
	r.mustApply(meta.SetAttr{Ino: r.stat("/home").Ino, Mask: meta.SetMode, Mode: 0o755})
	r.checkTrashPaths(user(2), "/", "/home/sub/secret")
}

func TestOverlongPathIsListedUnderLostDirectory(t *testing.T) {
	r := newDriveFixture(t)
	at := ""
	for len(at) < pathMax {
		at += "/" + strings.Repeat("d", 250)
		r.create(0, 0o755, at+"/")
	}
	r.create(0, 0o755, at+"/f")
	dir := r.stat(at).Ino
	r.remove(at + "/f")
	r.checkTrashPaths(root, "/", fmt.Sprintf("/(lost directory %d)/f", dir))
	r.checkTrashPaths(user(1), "/", "")
}

func TestTreeRestoreSkipsStagedNames(t *testing.T) {
	r := newDriveFixture(t)
	r.create(0, 0o755, "/p/", "/p/work", "/p/.dfs-restore-X/", "/p/.dfs-restore-X/half")
	r.remove("/p")
	_, err := r.restore(root, RestoreRequest{Path: "/p"})
	r.must(err)
	r.checkTrashPaths(root, "/", "/p/.dfs-restore-X /p/.dfs-restore-X/half")
}
