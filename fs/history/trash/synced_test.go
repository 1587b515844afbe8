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
	stagedName := func(successor, name string) string {
		return marker + strings.Repeat("1", 20) + strings.Repeat(successor, 12) + "." + name
	}
	names := []string{stagedName("0", "a.txt"), stagedName("2", "b"), marker, stagedName("0", "..")}
	drive := newDriveFixture(t)
	drive.create(0, 0o755, append([]string{"/p/", "/p/b"}, names...)...)
	removed, replaced := drive.stat(names[0]).Ino, drive.stat(names[1]).Ino
	drive.removeAs(1, names...)
	drive.checkTrashPaths(root, "/p/a.txt", "/p/a.txt")

	if plan, err := drive.restore(root, RestoreRequest{Path: "/p"}); err != nil || len(plan.Steps) != 1 ||
		len(plan.Left) != 0 {
		t.Errorf("only the removed file should come back: %+v, %v", plan, err)
	}
	if got := drive.stat("/p/a.txt").Ino; got != removed {
		t.Errorf("/p/a.txt is inode %d, want %d", got, removed)
	}

	_, err := drive.restore(root, RestoreRequest{Path: "/p/b", To: "/earlier"})
	drive.must(err)
	if got := drive.stat("/earlier").Ino; got != replaced {
		t.Errorf("/earlier is inode %d, want %d", got, replaced)
	}
}

func TestDisplacedFileThatIsWrittenGetsAName(t *testing.T) {
	staged := "/p/.dfs-sync-" + strings.Repeat("1", 40) + ".a.txt"
	for name, c := range map[string]struct {
		beforeWrite func(*purgerFixture)
		want        string
	}{
		"name taken": {func(drive *purgerFixture) {
			drive.create(7, 0o644, "/p/a.conflict-1.txt")
		}, "/p/a.conflict-2.txt"},
		"new leader": {func(drive *purgerFixture) { drive.purger.Begin() }, "/p/a.conflict-1.txt"},
		"open for long": {func(drive *purgerFixture) {
			drive.checkTrashAfter(time.Hour, "/p/a.txt")
		}, "/p/a.conflict-1.txt"},
		"directory removed": {func(drive *purgerFixture) { drive.remove("/p") }, "/lost+found-7/a.txt"},
		"directory opened": {func(drive *purgerFixture) {
			drive.mustApply(meta.SetAttr{Ino: drive.stat("/p").Ino, Mask: meta.SetMode, Mode: 0o755})
		}, "/lost+found-7/a.txt"},
	} {
		t.Run(name, func(t *testing.T) {
			drive := newPurgerFixture(t)
			drive.create(7, 0o700, "/p/", staged, "/p/temporary")
			file, temporary := drive.stat(staged).Ino, drive.stat("/p/temporary").Ino
			drive.remove(staged, "/p/temporary")
			drive.growFile(temporary, 1)
			drive.checkTrashAfter(time.Second, "/p/a.txt /p/temporary")

			drive.open = map[meta.Ino]bool{file: true}
			c.beforeWrite(drive)
			drive.growFile(file, 1)
			drive.checkTrashAfter(time.Hour, "")
			if drive.stat(c.want).Ino != file || drive.events != 1 {
				t.Errorf("%s is %+v, after %d events", c.want, drive.stat(c.want), drive.events)
			}
		})
	}
}

func TestRescuedFileWaitsForRoomInItsQuota(t *testing.T) {
	staged := "/q/p/.dfs-sync-" + strings.Repeat("1", 40) + ".a.txt"
	drive := newPurgerFixture(t)
	drive.create(7, 0o700, "/q/")
	setFileLimit := func(files int64) {
		drive.mustApply(meta.SetQuota{Dir: drive.stat("/q").Ino, MaxBytes: meta.NoLimit, MaxFiles: files})
	}

	setFileLimit(10)
	drive.create(7, 0o700, "/q/p/", staged)
	file := drive.stat(staged).Ino
	drive.growFile(file, 1)
	drive.remove(staged)

	drive.mustApply(meta.SetAttr{Ino: drive.stat("/q/p").Ino, Mask: meta.SetMode, Mode: 0o755})
	setFileLimit(1)
	drive.growFile(file, 1)
	drive.checkTrashAfter(time.Hour, "/q/p/a.txt")
	drive.checkTrashAfter(time.Hour, "/q/p/a.txt")

	setFileLimit(10)
	drive.checkTrashAfter(time.Hour, "")
	if drive.stat("/q/lost+found-7/a.txt").Ino != file || drive.events != 2 {
		t.Errorf("%d events", drive.events)
	}
}

func TestFileThatWasDeletedByAnotherNameIsNotRescued(t *testing.T) {
	staged := "/p/.dfs-sync-" + strings.Repeat("1", 40) + ".a.txt"
	drive := newPurgerFixture(t)
	drive.create(7, 0o700, "/p/", staged)
	file := drive.stat(staged).Ino
	drive.growFile(file, 1)
	drive.mustApply(meta.Link{Ino: file, Dir: meta.Root, Name: "other"})

	drive.remove(staged)
	drive.growFile(file, 1)
	drive.remove("/other")
	drive.checkTrashAfter(time.Hour, "")
	if drive.events != 0 {
		t.Errorf("%d events", drive.events)
	}
}

func TestDisplacedFileWrittenBeforeRemovalIsRescued(t *testing.T) {
	prefix := ".dfs-sync-" + strings.Repeat("1", 40) + "."
	drive := newPurgerFixture(t)
	drive.create(7, 0o700, "/late", "/quiet")
	file := drive.stat("/late").Ino
	for _, name := range []string{"late", "quiet"} {
		drive.growFile(drive.stat("/"+name).Ino, 1)
		drive.mustApply(meta.Rename{OldDir: meta.Root, OldName: name, NewDir: meta.Root, NewName: prefix + name})
	}

	drive.growFile(file, 1)
	drive.checkTrashAfter(time.Second, "")
	drive.remove("/"+prefix+"late", "/"+prefix+"quiet")
	drive.checkTrashAfter(time.Second, "/quiet")
	if drive.stat("/late.conflict-1").Ino != file {
		t.Error("the conflict copy is another file")
	}
}

func TestDisplacedFileWrittenDuringExpiryIsRescued(t *testing.T) {
	staged := "/.dfs-sync-" + strings.Repeat("1", 40) + ".late"
	drive := newPurgerFixture(t)
	drive.create(7, 0o700, staged)
	file := drive.stat(staged).Ino
	drive.remove(staged)
	drive.checkTrashAfter(time.Second, "/late")

	drive.purger.Propose = func(ctx context.Context, op meta.Op) (meta.Result, error) {
		if drop, _ := op.(meta.DropTrash); len(drop.Keys) > 0 {
			drive.growFile(file, 1)
		}
		return drive.Apply(ctx, op)
	}
	drive.checkTrashAfter(365*24*time.Hour, "")
	if drive.stat("/late.conflict-1").Ino != file {
		t.Error("the conflict copy is another file")
	}
}
