package trash

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"dfs/fs/acl"
	"dfs/fs/meta"
)

// listAllPages reads a list in pages of a size. It returns the names with their older versions, and the counts.
func (f *driveFixture) listAllPages(subject acl.Subject, query ListQuery, size int) string {
	var text strings.Builder
	for {
		page, err := f.trashOf(subject).List(f.t.Context(), query)
		f.must(err)
		rows := 0
		f.must(page.EachRow(f.t.Context(), func(row ListRow) (bool, error) {
			fmt.Fprintf(&text, "%s%s ", row.Name, strings.Repeat("+", row.Older))
			query.Before = row.Key
			rows++
			return rows < size, nil
		}))

		if rows != min(size, page.Rows) {
			f.t.Fatalf("%+v: %d of %d rows in a page of %d", query, rows, page.Rows, size)
		}
		if rows == page.Rows {
			return fmt.Sprintf("%s(%d rows, %d temporary, %d older)", &text, page.Total, page.Temporary, page.Older)
		}
	}
}

func TestBriefListHidesTemporaryFilesAndOlderVersions(t *testing.T) {
	drive := newDriveFixture(t)
	drive.create(0, 0o700, "/d/")
	dir := drive.stat("/d").Ino
	createAndUnlink := func(name string, mib int, kind meta.RemovalKind) {
		drive.createWithSize("/d/"+name, mib)
		drive.mustApply(meta.Unlink{
			Dir:    dir,
			Name:   name,
			Time:   drive.metaTime(),
			Origin: meta.RemovalOrigin{Removal: 1, Kind: kind},
		})
	}
	saveBusyFile := func() {
		drive.createWithSize("/d/new", 1)
		drive.mustApply(meta.Rename{OldDir: dir, OldName: "new", NewDir: dir, NewName: "busy", Time: drive.metaTime()})
	}

	createAndUnlink("photo", 1, meta.Deliberate)
	saveBusyFile()
	saveBusyFile()
	createAndUnlink("photo", 0, meta.Deliberate)
	saveBusyFile()
	createAndUnlink("lock", 0, meta.OwnFile)
	saveBusyFile()
	createAndUnlink("draft", 1, meta.OwnFile)
	createAndUnlink("journal", 1, meta.SideFile)

	for _, c := range []struct {
		subject acl.Subject
		query   ListQuery
		want    string
	}{
		{root, ListQuery{Path: "/"}, "journal draft busy lock busy photo busy photo (8 rows, 0 temporary, 0 older)"},
		{root, ListQuery{Path: "/", Brief: true}, "draft busy++ photo photo (4 rows, 2 temporary, 2 older)"},
		{root, ListQuery{Path: "/d/busy", Brief: true}, "busy busy busy (3 rows, 0 temporary, 0 older)"},
		{root, ListQuery{Path: "/d/journal", Brief: true}, "journal (1 rows, 0 temporary, 0 older)"},
		{root, ListQuery{Path: "/", Brief: true, Shallow: true}, "(0 rows, 0 temporary, 0 older)"},
		{user(7), ListQuery{Path: "/", Brief: true}, "(0 rows, 0 temporary, 0 older)"},
	} {
		for _, size := range []int{1, 3, 100} {
			if got := drive.listAllPages(c.subject, c.query, size); got != c.want {
				t.Errorf("user %d, %+v: %s, want %s", c.subject.UID, c.query, got, c.want)
			}
		}
	}
}

func TestBriefListShowsOldFileRemovedAsSideFile(t *testing.T) {
	drive := newDriveFixture(t)
	drive.createWithSize("/doc", 1)
	drive.now = drive.now.Add(time.Hour)
	drive.mustApply(meta.Unlink{
		Dir:    meta.Root,
		Name:   "doc",
		Time:   drive.metaTime(),
		Origin: meta.RemovalOrigin{Kind: meta.SideFile},
	})
	if got := drive.listAllPages(root,
		ListQuery{Path: "/", Brief: true}, 1); got != "doc (1 rows, 0 temporary, 0 older)" {
		t.Error(got)
	}
}
