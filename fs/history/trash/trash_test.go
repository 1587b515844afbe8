package trash

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"dfs/fs/meta"
	"dfs/net/fault"
)

func TestTreeRestoreKeepsLinksOwnersAndModes(t *testing.T) {
	drive := newDriveFixture(t)
	drive.create(7, 0o750, "/a/", "/a/b/", "/a/b/f", "/a/g", "/ab")
	drive.remove("/a/g")
	drive.create(7, 0o600, "/a/g")
	drive.mustApply(meta.Link{Ino: drive.stat("/a/g").Ino, Dir: drive.stat("/a/b").Ino, Name: "link"})
	g := drive.stat("/a/g")
	drive.remove("/a", "/ab")
	drive.checkTrashPaths(root, "/a", "/a /a/b /a/b/f /a/b/link /a/g /a/g")

	_, err := drive.restore(root, RestoreRequest{Path: "/a/b/f"})
	drive.must(err)
	drive.checkTrashPaths(root, "/", "/a/b/link /a/g /a/g /ab")
	_, err = drive.restore(root, RestoreRequest{Path: "/a"})
	drive.must(err)
	if a, b := drive.stat("/a/g"), drive.stat("/a/b/link"); a.Ino != g.Ino || b.Ino != g.Ino || a.Nlink != 2 {
		t.Errorf("%+v and %+v, want %+v", a, b, g)
	}
	if st := drive.stat("/a/b"); st.UID != 7 || st.Mode != 0o750 {
		t.Errorf("%+v", st)
	}

	drive.mustApply(meta.Rename{OldDir: meta.Root, OldName: "a", NewDir: meta.Root, NewName: "moved"})
	drive.checkTrashPaths(root, "/moved", "/moved/g")
}

func TestRestoringNeverOverwrites(t *testing.T) {
	drive := newDriveFixture(t)
	drive.create(0, 0o755, "/d/", "/d/f", "/d/g", "/into/")
	firstIno := drive.stat("/d/f").Ino
	drive.remove("/d")
	drive.create(0, 0o755, "/d/", "/d/f")

	for _, c := range []struct {
		request RestoreRequest
		kind    fault.Kind
		path    string
	}{
		{RestoreRequest{Path: "/d"}, fault.Exist, ""},
		{RestoreRequest{Path: "/d/f"}, fault.Exist, ""},
		{RestoreRequest{Path: "/d/g", To: "/d/f"}, fault.Exist, ""},
		{RestoreRequest{Path: "/d/g", To: "/no/g"}, fault.NotExist, ""},
		{RestoreRequest{Path: "/d/g", ID: "1.1"}, fault.NotExist, ""},
		{RestoreRequest{Path: "/d/g", Since: drive.metaTime() + 1}, fault.NotExist, ""},
		{RestoreRequest{Path: "/d/h"}, fault.NotExist, ""},
		{RestoreRequest{Path: "/d/g"}, 0, "/d/g"},
		{RestoreRequest{Path: "/d", To: "/into"}, 0, "/into/d"},
	} {
		plan, err := drive.restore(root, c.request)
		if (c.kind == 0 && (err != nil || plan.Path != c.path || drive.stat(c.path).Ino == 0)) ||
			(c.kind != 0 && !errors.Is(err, c.kind)) {
			t.Errorf("%+v: %+v, %v", c.request, plan, err)
		}
	}
	if drive.stat("/into/d/f").Ino != firstIno {
		t.Error("the directory came without its file")
	}

	drive.remove("/d/f")
	drive.create(0, 0o644, "/d/f")
	if plan, err := drive.restore(root, RestoreRequest{Path: "/d"}); err != nil ||
		!slices.Equal(plan.Left, []SkippedEntry{{"/d/f", fault.Exist}}) {
		t.Errorf("%+v, %v", plan, err)
	}
}

func TestListRestoreAndEmptyRespectPermissions(t *testing.T) {
	drive := newDriveFixture(t)
	drive.create(0, 0o1777, "/tmp/")
	drive.create(0, 0o1733, "/box/")
	drive.create(7, 0o700, "/private/", "/opened/")
	drive.create(7, 0o755, "/public/", "/private/in/", "/private/in/f", "/opened/f", "/public/f", "/tmp/7", "/box/7")
	drive.create(8, 0o755, "/tmp/8", "/box/8", "/eight/")
	drive.create(8, 0o1777, "/tmp/both/", "/tmp/both/8")
	drive.create(0, 0o700, "/tmp/both/root/", "/tmp/both/root/f")
	drive.remove("/private/in", "/opened/f", "/public/f", "/tmp/7", "/tmp/8", "/box/7", "/box/8", "/tmp/both")
	drive.mustApply(meta.SetAttr{Ino: drive.stat("/opened").Ino, Mask: meta.SetMode, Mode: 0o777})
	drive.checkTrashPaths(user(8), "/", "/box/8 /public/f /tmp/7 /tmp/8 /tmp/both /tmp/both/8 /tmp/both/root")

	for request, kind := range map[RestoreRequest]fault.Kind{
		{Path: "/private/in/f"}:            fault.NotExist,
		{Path: "/opened/f"}:                fault.NotExist,
		{Path: "/box/7"}:                   fault.NotExist,
		{Path: "/public/f"}:                fault.Permission,
		{Path: "/public/f", To: "/eight"}:  fault.Permission,
		{Path: "/tmp/7", To: "/eight"}:     fault.Permission,
		{Path: "/tmp/8", To: "/public"}:    fault.Permission,
		{Path: "/tmp/8", To: "/private/x"}: fault.Permission,
	} {
		if _, err := drive.restore(user(8), request); !errors.Is(err, kind) {
			t.Errorf("%+v: %v, want %v", request, err, kind)
		}
	}
	_, err := drive.restore(user(8), RestoreRequest{Path: "/tmp/8", To: "/eight"})
	drive.must(err)

	plan, err := drive.trashOf(user(8)).PlanEmpty(t.Context(), "/")
	drive.must(errors.Join(err, ProposeFunc(drive.Apply).Drop(t.Context(), plan.Drop, meta.Emptied, drive.metaTime())))
	if plan.Left != 4 {
		t.Errorf("%d entries are left", plan.Left)
	}
	drive.checkTrashPaths(root, "/tmp", "/tmp/7 /tmp/both /tmp/both/root /tmp/both/root/f")
	drive.checkTrashPaths(root, "/box", "/box/7")
}

func TestEntriesComeInTheOrderOfTheirRemoval(t *testing.T) {
	drive := newDriveFixture(t)
	var want, got []string
	for i := range 3 * pageSize {
		want = append(want, fmt.Sprint("/", i))
		drive.create(0, 0o644, want[i])
		drive.now = drive.now.Add(time.Duration(i%2) * time.Hour)
		drive.remove(want[i])
	}

	drive.must(drive.trashOf(root).Each(t.Context(), "/", func(entry PathEntry) error {
		key, err := ParseID(ID(entry.Key))
		got = append(got, entry.Path)
		if key.Compare(entry.Key) != 0 {
			t.Errorf("%+v became %+v", entry.Key, key)
		}
		return err
	}))
	if !slices.Equal(got, want) {
		t.Error(got)
	}
}

func TestCutRule(t *testing.T) {
	for text, want := range map[string]string{
		"trash=30d":                   "30d ",
		"trash = 1 Week":              "7d ",
		"trash=OFF":                   "off ",
		"trash=0":                     "off ",
		"trash=90s":                   "90s ",
		"copies=3, trash=36h,unit=4K": "36h copies=3,unit=4K",

		"trash":             "",
		"trash=7":           "",
		"trash=-1d":         "",
		"trash=9999w":       "",
		"trash=1d,trash=2d": "",
		"trash=inherit":     "",
	} {
		set, rest, err := CutRule(meta.Root, text)
		if (want == "" && !errors.Is(err, fault.Invalid)) ||
			(want != "" && (err != nil || FormatRetention(set.Keep)+" "+rest != want)) {
			t.Errorf("%q: %+v, %q, %v", text, set, rest, err)
		}
	}
}
