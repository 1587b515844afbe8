package versions

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"testing"
	"time"

	"dfs/blockstore/kv/mem"
	"dfs/cluster/level"
	"dfs/fs/acl"
	"dfs/fs/extent"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/net/fault"
)

const teacher, pupil = 1, 2

// scenario is a drive whose files are the teacher's. Everybody may write to /out. Each change takes a minute.
type scenario struct {
	*metatest.Local
	t   *testing.T
	now meta.Time

	fileThen      meta.Inode // /d/f at the command "then" of a script
	ignoresDoubts bool       // requirePlan leaves out the paths whose names are unknown
}

func newScenario(t *testing.T) *scenario { return newScenarioAtLevel(t, level.Newest) }

func newScenarioAtLevel(t *testing.T, format uint32) *scenario {
	clock := time.Unix(0, 0) // the root is older than all changes
	now := func() time.Time { return clock }
	local, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{Peers: 2, Level: format, Now: now})
	clock = time.Now()
	s := &scenario{Local: local, t: t}
	s.must(err)

	s.mustApply(meta.SetTrashRetention{Dir: meta.Root, Keep: trash.DefaultRetention})
	s.mustApply(meta.SetAttr{Ino: meta.Root, Mask: meta.SetUID, UID: teacher})
	s.create("/out", meta.Dir, 0o777)
	return s
}

func (s *scenario) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *scenario) mustApply(op meta.Op) {
	s.t.Helper()
	_, err := s.Apply(s.t.Context(), op)
	s.must(err)
}

func (s *scenario) tick() meta.Time {
	s.now += meta.Time(time.Minute)
	return s.now
}

func (s *scenario) historyFor(uid uint32) *FileHistory {
	h := &FileHistory{
		View:   meta.NewView(s.Machine().At(0)),
		GID:    uid,
		Within: "/",
		Who:    acl.Subject{UID: uid, In: func(gid uint32) bool { return gid == uid }},
	}
	s.t.Cleanup(h.View.Close)
	snapshots, err := h.View.Snapshots()
	s.must(err)
	for _, snapshot := range snapshots {
		h.Snapshots = append(h.Snapshots, SnapshotAtPath{Snapshot: snapshot, Top: snapshot.Path})
		if currentPath, err := h.View.Path(snapshot.Dir); err == nil && currentPath != snapshot.Path {
			h.Snapshots = append(h.Snapshots, SnapshotAtPath{Snapshot: snapshot, Top: currentPath})
		}
	}
	return h
}

func (s *scenario) stat(name string) meta.Inode {
	history, err := s.historyFor(0).historyOf(name)
	s.must(err)
	return history.current.Inode
}

func (s *scenario) create(name string, typ meta.InodeType, mode uint32) {
	s.mustApply(meta.Create{
		Dir:  s.stat(path.Dir(name)).Ino,
		Name: path.Base(name),
		Type: typ,
		Mode: mode,
		UID:  teacher,
		GID:  teacher,
		Time: s.tick(),
	})
}

// save truncates and writes a file, as the shell's > does.
func (s *scenario) save(name, text string) {
	if s.stat(name).Ino == 0 {
		s.create(name, meta.File, 0o644)
	}
	s.mustApply(meta.SetAttr{Ino: s.stat(name).Ino, Mask: meta.SetSize | meta.KeepOld, Time: s.tick()})
	file := s.stat(name)
	size := int64(len(text))
	s.mustApply(meta.Commit{
		Ino:      file.Ino,
		TruncGen: file.TruncGen,
		End:      size,
		Mtime:    s.now,
		Time:     s.now,
		Extents:  []extent.Extent{extent.NewInline(1, text)},
	})
}

func (s *scenario) chmod(name string, mode uint32) {
	s.mustApply(meta.SetAttr{Ino: s.stat(name).Ino, Mask: meta.SetMode, Mode: mode, Time: s.tick()})
}

func (s *scenario) remove(name string) {
	s.mustApply(meta.Unlink{Dir: s.stat(path.Dir(name)).Ino, Name: path.Base(name), Time: s.tick()})
}

func (s *scenario) snapshot() {
	now := s.tick()
	s.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: fmt.Sprint("s", now), Path: "/", Time: now})
}

// expectVersionAccess checks whether List, Find and PlanRestore give a user the only earlier version of a file. That
// version was current at the given time.
func (s *scenario) expectVersionAccess(uid uint32, file string, at meta.Time, want bool) {
	s.t.Helper()
	ctx := s.t.Context()
	_, rootVersions, err := s.historyFor(0).List(ctx, file)
	if err != nil || len(rootVersions) != 1 {
		s.t.Fatalf("root has %d versions: %v", len(rootVersions), err)
	}

	checkRoute := func(route any, got bool, err error) {
		s.t.Helper()
		if got != want || (err != nil && !errors.Is(err, fault.Permission)) {
			s.t.Errorf("user %d gets %s by %+v: %v, %v", uid, file, route, got, err)
		}
	}

	_, userVersions, err := s.historyFor(uid).List(ctx, file)
	checkRoute("List", len(userVersions) > 0, err)
	id := append(userVersions, rootVersions...)[0].ID()
	_, err = s.historyFor(uid).Find(ctx, file, id)
	checkRoute("Find", err == nil, err)

	for _, request := range []RestoreRequest{
		{Path: file, ID: id},
		{Path: file, At: at},
		{Path: path.Dir(file), At: at},
	} {
		request.To = "/out/copy"
		plan, err := s.historyFor(uid).PlanRestore(ctx, request)
		isFile := func(step *RestoreStep) bool { return step.From.Type == meta.File }
		checkRoute(request, err == nil && slices.ContainsFunc(plan.Steps, isFile), err)
	}
}

// runWithSaveAndRemoval runs a test with both ways in which contents get into the trash.
func runWithSaveAndRemoval(t *testing.T, test func(s *scenario, discard func(string))) {
	t.Run("save", func(t *testing.T) {
		s := newScenario(t)
		test(s, func(name string) { s.save(name, "questions") })
	})
	t.Run("removal", func(t *testing.T) {
		s := newScenario(t)
		test(s, s.remove)
	})
}

func TestPublishedFolderKeepsOldVersionsPrivate(t *testing.T) {
	runWithSaveAndRemoval(t, func(s *scenario, discard func(string)) {
		s.create("/home", meta.Dir, 0o700)
		s.create("/home/exam", meta.Dir, 0o755)
		s.save("/home/exam/f", "answers")
		s.snapshot()
		restoreTime := s.tick()

		discard("/home/exam/f")
		s.mustApply(meta.Rename{
			OldDir:  s.stat("/home").Ino,
			OldName: "exam",
			NewDir:  meta.Root,
			NewName: "exam",
			Time:    s.tick(),
		})

		s.expectVersionAccess(teacher, "/exam/f", restoreTime, true)
		s.expectVersionAccess(pupil, "/exam/f", restoreTime, false)
	})
}

func TestSnapshotVersionNeedsReadPermission(t *testing.T) {
	for mode, want := range map[uint32]bool{0o644: true, 0o640: false} {
		for _, trashEnabled := range []bool{true, false} {
			runWithSaveAndRemoval(t, func(s *scenario, discard func(string)) {
				if !trashEnabled {
					s.mustApply(meta.SetTrashRetention{Dir: meta.Root})
				}
				s.save("/f", "answers")
				s.chmod("/f", mode)
				s.snapshot()
				restoreTime := s.tick()
				discard("/f")

				s.expectVersionAccess(teacher, "/f", restoreTime, true)
				s.expectVersionAccess(pupil, "/f", restoreTime, want)
			})
		}
	}
}

func TestPlanRevealsNothingAboutUnreadableContents(t *testing.T) {
	s := newScenario(t)
	s.save("/guessed", "42")
	s.create("/pages", meta.File, 0o644)
	s.mustApply(meta.SetAttr{Ino: s.stat("/pages").Ino, Mask: meta.SetSize, Size: 4096, Time: s.tick()})

	restoreTime := s.tick()
	s.save("/guessed", "42")
	s.remove("/pages")

	h := s.historyFor(pupil)
	h.Read = func(context.Context, meta.Inode, int64, int64) ([]byte, error) { return []byte(sqliteMagic), nil }
	plan, err := h.PlanRestore(t.Context(), RestoreRequest{Path: "/", At: restoreTime})
	s.must(err)

	if len(plan.Skips) != 2 || plan.Skips[0].Cause != Denied || plan.Skips[1].Cause != Denied {
		t.Errorf("want two denied files: %+v", plan)
	}
}
