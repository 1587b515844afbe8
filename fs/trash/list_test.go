package trash

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"dfs/fs/acl"
	"dfs/fs/meta"
)

// listAllPages reads all pages of a list. It returns the names with their older versions, and the counts.
func (r *driveFixture) listAllPages(who acl.Subject, q ListQuery) string {
	var text strings.Builder
	for {
		l, err := r.trashOf(who).List(r.t.Context(), q)
		r.must(err)
		if len(l.Rows) > q.Limit {
			r.t.Errorf("%+v: %d rows", q, len(l.Rows))
		}
		for _, row := range l.Rows {
			fmt.Fprintf(&text, "%s%s ", row.Name, strings.Repeat("+", row.Older))
			q.Before = row.Key
		}
		if !l.More {
			return fmt.Sprintf("%s(%d rows, %d temporary, %d older)", &text, l.Total, l.Temporary, l.Older)
		}
	}
}

func TestBriefListHidesTemporaryFilesAndOlderVersions(t *testing.T) {
	r := newDriveFixture(t)
	r.create(0, 0o700, "/d/")
	dir := r.stat("/d").Ino
	remove := func(name string, mib int, kind meta.RemovalCause) {
		r.createWithSize("/d/"+name, mib)
		r.mustApply(meta.Unlink{
			Dir:    dir,
			Name:   name,
			Time:   r.metaTime(),
			Origin: meta.RemovalOrigin{Removal: 1, Kind: kind},
		})
	}
	save := func() {
		r.createWithSize("/d/new", 1)
		r.mustApply(meta.Rename{OldDir: dir, OldName: "new", NewDir: dir, NewName: "busy", Time: r.metaTime()})
	}

	remove("photo", 1, meta.Deliberate)
	save()
	save()
	remove("photo", 0, meta.Deliberate)
	save()
	remove("lock", 0, meta.OwnFile)
	save()
	remove("draft", 1, meta.OwnFile)
	remove("journal", 1, meta.SideFile)

	for _, c := range []struct {
		who  acl.Subject
		q    ListQuery
		want string
	}{
		{root, ListQuery{Path: "/"}, "journal draft busy lock busy photo busy photo (8 rows, 0 temporary, 0 older)"},
		{root, ListQuery{Path: "/", Brief: true}, "draft busy++ photo photo (4 rows, 2 temporary, 2 older)"},
		{root, ListQuery{Path: "/d/busy", Brief: true}, "busy busy busy (3 rows, 0 temporary, 0 older)"},
		{root, ListQuery{Path: "/d/journal", Brief: true}, "journal (1 rows, 0 temporary, 0 older)"},
		{root, ListQuery{Path: "/", Brief: true, Shallow: true}, "(0 rows, 0 temporary, 0 older)"},
		{user(7), ListQuery{Path: "/", Brief: true}, "(0 rows, 0 temporary, 0 older)"},
	} {
		for _, c.q.Limit = range []int{1, 3, 100} {
			if got := r.listAllPages(c.who, c.q); got != c.want {
				t.Errorf("user %d, %+v: %s, want %s", c.who.UID, c.q, got, c.want)
			}
		}
	}
}

func TestBriefListShowsOldFileRemovedAsSideFile(t *testing.T) {
	r := newDriveFixture(t)
	r.createWithSize("/doc", 1)
	r.now = r.now.Add(time.Hour)
	r.mustApply(meta.Unlink{
		Dir:    meta.Root,
		Name:   "doc",
		Time:   r.metaTime(),
		Origin: meta.RemovalOrigin{Kind: meta.SideFile},
	})
	if got := r.listAllPages(root,
		ListQuery{Path: "/", Brief: true, Limit: 1}); got != "doc (1 rows, 0 temporary, 0 older)" {
		t.Error(got)
	}
}
