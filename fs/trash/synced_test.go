package trash

import (
	"context"
	"strings"
	"testing"
	"time"

	"dfs/fs/meta"
)

func TestDisplacedFilesHaveTheirOwnNames(t *testing.T) {
	const marker = "/p/.dfs-sync-0123abcd"
	staged := func(successor, name string) string {
		return marker + strings.Repeat("1", 20) + strings.Repeat(successor, 12) + "." + name
	}
	names := []string{staged("0", "a.txt"), staged("2", "b"), marker, staged("0", "..")}
	r := newDriveFixture(t)
	r.create(0, 0o755, append([]string{"/p/", "/p/b"}, names...)...)
	r.removeAs(1, names...)
	r.checkTrashPaths(root, "/p/a.txt", "/p/a.txt")

	if plan, err := r.restore(root, RestoreRequest{Path: "/p"}); err != nil || len(plan.Steps) != 1 ||
		len(plan.Left) != 0 {
		t.Errorf("only the removed file should come back: %+v, %v", plan, err)
	}
	r.stat("/p/a.txt")
	_, err := r.restore(root, RestoreRequest{Path: "/p/b", To: "/earlier"})
	r.must(err)
}

func TestDisplacedFileThatIsWrittenGetsAName(t *testing.T) {
	staged := "/p/.dfs-sync-" + strings.Repeat("1", 40) + ".a.txt"
	for name, c := range map[string]struct {
		meanwhile func(*purgerFixture)
		want      string
	}{
		"name taken": {func(r *purgerFixture) {
			r.create(7, 0o644, "/p/a.conflict-1.txt")
		}, "/p/a.conflict-2.txt"},
		"new leader": {func(r *purgerFixture) { r.purger.Begin() }, "/p/a.conflict-1.txt"},
		"open for long": {func(r *purgerFixture) {
			r.checkTrashAfter(time.Hour, "/p/a.txt")
		}, "/p/a.conflict-1.txt"},
		"directory removed": {func(r *purgerFixture) { r.remove("/p") }, "/lost+found-7/a.txt"},
		"directory opened": {func(r *purgerFixture) {
			r.mustApply(meta.SetAttr{Ino: r.stat("/p").Ino, Mask: meta.SetMode, Mode: 0o755})
		}, "/lost+found-7/a.txt"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newPurgerFixture(t)
			r.create(7, 0o700, "/p/", staged, "/p/temporary")
			file, temporary := r.stat(staged).Ino, r.stat("/p/temporary").Ino
			r.remove(staged, "/p/temporary")
			r.growFile(temporary, 1)
			r.checkTrashAfter(time.Second, "/p/a.txt /p/temporary")

			r.open = map[meta.Ino]bool{file: true}
			c.meanwhile(r)
			r.growFile(file, 1)
			r.checkTrashAfter(time.Hour, "")
			if r.stat(c.want).Ino != file || r.events != 1 {
				t.Errorf("%s is %+v, after %d events", c.want, r.stat(c.want), r.events)
			}
		})
	}
}

func TestRescuedFileWaitsForRoomInItsQuota(t *testing.T) {
	staged := "/q/p/.dfs-sync-" + strings.Repeat("1", 40) + ".a.txt"
	r := newPurgerFixture(t)
	r.create(7, 0o700, "/q/")
	limit := func(files int64) {
		r.mustApply(meta.SetQuota{Dir: r.stat("/q").Ino, MaxBytes: meta.NoLimit, MaxFiles: files})
	}

	limit(10)
	r.create(7, 0o700, "/q/p/", staged)
	file := r.stat(staged).Ino
	r.growFile(file, 1)
	r.remove(staged)

	r.mustApply(meta.SetAttr{Ino: r.stat("/q/p").Ino, Mask: meta.SetMode, Mode: 0o755})
	limit(1)
	r.growFile(file, 1)
	r.checkTrashAfter(time.Hour, "/q/p/a.txt")
	r.checkTrashAfter(time.Hour, "/q/p/a.txt")

	limit(10)
	r.checkTrashAfter(time.Hour, "")
	if r.stat("/q/lost+found-7/a.txt").Ino != file || r.events != 2 {
		t.Errorf("%d events", r.events)
	}
}

func TestFileThatWasDeletedByAnotherNameIsNotRescued(t *testing.T) {
	staged := "/p/.dfs-sync-" + strings.Repeat("1", 40) + ".a.txt"
	r := newPurgerFixture(t)
	r.create(7, 0o700, "/p/", staged)
	file := r.stat(staged).Ino
	r.growFile(file, 1)
	r.mustApply(meta.Link{Ino: file, Dir: meta.Root, Name: "other"})

	r.remove(staged)
	r.growFile(file, 1)
	r.remove("/other")
	r.checkTrashAfter(time.Hour, "")
	if r.events != 0 {
		t.Errorf("%d events", r.events)
	}
}

func TestDisplacedFileWrittenBeforeRemovalIsRescued(t *testing.T) {
	prefix := ".dfs-sync-" + strings.Repeat("1", 40) + "."
	r := newPurgerFixture(t)
	r.create(7, 0o700, "/late", "/quiet")
	file := r.stat("/late").Ino
	for _, name := range []string{"late", "quiet"} {
		r.growFile(r.stat("/"+name).Ino, 1)
		r.mustApply(meta.Rename{OldDir: meta.Root, OldName: name, NewDir: meta.Root, NewName: prefix + name})
	}

	r.growFile(file, 1)
	r.checkTrashAfter(time.Second, "")
	r.remove("/"+prefix+"late", "/"+prefix+"quiet")
	r.checkTrashAfter(time.Second, "/quiet")
	if r.stat("/late.conflict-1").Ino != file {
		t.Error("the conflict copy is another file")
	}
}

func TestDisplacedFileWrittenDuringExpiryIsRescued(t *testing.T) {
	staged := "/.dfs-sync-" + strings.Repeat("1", 40) + ".late"
	r := newPurgerFixture(t)
	r.create(7, 0o700, staged)
	file := r.stat(staged).Ino
	r.remove(staged)
	r.checkTrashAfter(time.Second, "/late")

	r.purger.Propose = func(ctx context.Context, op meta.Op) (meta.Result, error) {
		if drop, _ := op.(meta.DropTrash); len(drop.Keys) > 0 {
			r.growFile(file, 1)
		}
		return r.Apply(ctx, op)
	}
	r.checkTrashAfter(365*24*time.Hour, "")
	if r.stat("/late.conflict-1").Ino != file {
		t.Error("the conflict copy is another file")
	}
}
