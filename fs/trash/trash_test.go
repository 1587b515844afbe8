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
	r := newDriveFixture(t)
	r.create(7, 0o750, "/a/", "/a/b/", "/a/b/f", "/a/g", "/ab")
	r.remove("/a/g")
	r.create(7, 0o600, "/a/g")
	r.mustApply(meta.Link{Ino: r.stat("/a/g").Ino, Dir: r.stat("/a/b").Ino, Name: "link"})
	g := r.stat("/a/g")
	r.remove("/a", "/ab")
	r.checkTrashPaths(root, "/a", "/a /a/b /a/b/f /a/b/link /a/g /a/g")

	_, err := r.restore(root, RestoreRequest{Path: "/a/b/f"})
	r.must(err)
	r.checkTrashPaths(root, "/", "/a/b/link /a/g /a/g /ab")
	_, err = r.restore(root, RestoreRequest{Path: "/a"})
	r.must(err)
	if a, b := r.stat("/a/g"), r.stat("/a/b/link"); a.Ino != g.Ino || b.Ino != g.Ino || a.Nlink != 2 {
		t.Errorf("%+v and %+v, want %+v", a, b, g)
	}
	if st := r.stat("/a/b"); st.UID != 7 || st.Mode != 0o750 {
		t.Errorf("%+v", st)
	}

	r.mustApply(meta.Rename{OldDir: meta.Root, OldName: "a", NewDir: meta.Root, NewName: "moved"})
	r.checkTrashPaths(root, "/moved", "/moved/g")
}

func TestRestoringNeverOverwrites(t *testing.T) {
	r := newDriveFixture(t)
	r.create(0, 0o755, "/d/", "/d/f", "/d/g", "/into/")
	first := r.stat("/d/f").Ino
	r.remove("/d")
	r.create(0, 0o755, "/d/", "/d/f")

	for _, c := range []struct {
		ask  RestoreRequest
		kind fault.Kind
		path string
	}{
		{RestoreRequest{Path: "/d"}, fault.Exist, ""},
		{RestoreRequest{Path: "/d/f"}, fault.Exist, ""},
		{RestoreRequest{Path: "/d/g", To: "/d/f"}, fault.Exist, ""},
		{RestoreRequest{Path: "/d/g", To: "/no/g"}, fault.NotExist, ""},
		{RestoreRequest{Path: "/d/g", ID: "1.1"}, fault.NotExist, ""},
		{RestoreRequest{Path: "/d/g", Since: r.metaTime() + 1}, fault.NotExist, ""},
		{RestoreRequest{Path: "/d/h"}, fault.NotExist, ""},
		{RestoreRequest{Path: "/d/g"}, 0, "/d/g"},
		{RestoreRequest{Path: "/d", To: "/into"}, 0, "/into/d"},
	} {
		p, err := r.restore(root, c.ask)
		if (c.kind == 0 && (err != nil || p.Path != c.path || r.stat(c.path).Ino == 0)) ||
			(c.kind != 0 && !errors.Is(err, c.kind)) {
			t.Errorf("%+v: %+v, %v", c.ask, p, err)
		}
	}
	if r.stat("/into/d/f").Ino != first {
		t.Error("the directory came without its file")
	}

	r.remove("/d/f")
	r.create(0, 0o644, "/d/f")
	if p, err := r.restore(root, RestoreRequest{Path: "/d"}); err != nil ||
		!slices.Equal(p.Left, []SkippedEntry{{"/d/f", fault.Exist}}) {
		t.Errorf("%+v, %v", p, err)
	}
}

func TestListRestoreAndEmptyRespectPermissions(t *testing.T) {
	r := newDriveFixture(t)
	r.create(0, 0o1777, "/tmp/")
	r.create(0, 0o1733, "/box/")
	r.create(7, 0o700, "/private/", "/opened/")
	r.create(7, 0o755, "/public/", "/private/in/", "/private/in/f", "/opened/f", "/public/f", "/tmp/7", "/box/7")
	r.create(8, 0o755, "/tmp/8", "/box/8", "/eight/")
	r.create(8, 0o1777, "/tmp/both/", "/tmp/both/8")
	r.create(0, 0o700, "/tmp/both/root/", "/tmp/both/root/f")
	r.remove("/private/in", "/opened/f", "/public/f", "/tmp/7", "/tmp/8", "/box/7", "/box/8", "/tmp/both")
	r.mustApply(meta.SetAttr{Ino: r.stat("/opened").Ino, Mask: meta.SetMode, Mode: 0o777})
	r.checkTrashPaths(user(8), "/", "/box/8 /public/f /tmp/7 /tmp/8 /tmp/both /tmp/both/8 /tmp/both/root")

	for ask, kind := range map[RestoreRequest]fault.Kind{
		{Path: "/private/in/f"}:            fault.NotExist,
		{Path: "/opened/f"}:                fault.NotExist,
		{Path: "/box/7"}:                   fault.NotExist,
		{Path: "/public/f"}:                fault.Permission,
		{Path: "/public/f", To: "/eight"}:  fault.Permission,
		{Path: "/tmp/7", To: "/eight"}:     fault.Permission,
		{Path: "/tmp/8", To: "/public"}:    fault.Permission,
		{Path: "/tmp/8", To: "/private/x"}: fault.Permission,
	} {
		if _, err := r.restore(user(8), ask); !errors.Is(err, kind) {
			t.Errorf("%+v: %v, want %v", ask, err, kind)
		}
	}
	_, err := r.restore(user(8), RestoreRequest{Path: "/tmp/8", To: "/eight"})
	r.must(err)

	plan, err := r.trashOf(user(8)).PlanEmpty(t.Context(), "/")
	r.must(errors.Join(err, ProposeFunc(r.Apply).Drop(t.Context(), plan.Drop, meta.Emptied, r.metaTime())))
	if plan.Left != 4 {
		t.Errorf("%d entries are left", plan.Left)
	}
	r.checkTrashPaths(root, "/tmp", "/tmp/7 /tmp/both /tmp/both/root /tmp/both/root/f")
	r.checkTrashPaths(root, "/box", "/box/7")
}

func TestEntriesComeInTheOrderOfTheirRemoval(t *testing.T) {
	r := newDriveFixture(t)
	var want, got []string
	for i := range 3 * pageSize {
		want = append(want, fmt.Sprint("/", i))
		r.create(0, 0o644, want[i])
		r.now = r.now.Add(time.Duration(i%2) * time.Hour)
		r.remove(want[i])
	}

	r.must(r.trashOf(root).Each(t.Context(), "/", func(it PathEntry) error {
		key, err := ParseID(ID(it.Key))
		got = append(got, it.Path)
		if key.Compare(it.Key) != 0 {
			t.Errorf("%+v became %+v", it.Key, key)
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
