package versions

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"testing"

	"dfs/blockstore/kv"
	"dfs/fs/meta"
	"dfs/net/fault"
)

func (s *scenario) move(from, to string) {
	s.mustApply(meta.Rename{
		OldDir:  s.stat(path.Dir(from)).Ino,
		OldName: path.Base(from),
		NewDir:  s.stat(path.Dir(to)).Ino,
		NewName: path.Base(to),
		Time:    s.tick(),
	})
}

// requirePlan compares a plan with a text that has PATH for an inode of the tree or of the trash, PATH@N for a
// snapshot, and PATH:CAUSE.
func (s *scenario) requirePlan(uid uint32, request RestoreRequest, want string) *RestorePlan {
	s.t.Helper()
	plan, err := s.historyFor(uid).PlanRestore(s.t.Context(), request)
	s.must(err)

	var got []string
	for _, step := range plan.Steps {
		if step.From.Snapshot != nil {
			got = append(got, step.Path+step.From.ID())
		} else {
			got = append(got, step.Path)
		}
	}

	if s.ignoresDoubts {
		plan.doubts = nil
	}
	for _, skip := range plan.Shortfalls() {
		got = append(got, fmt.Sprint(skip.Path, ":", string(skip.Cause)))
	}
	if strings.Join(got, " ") != want {
		s.t.Fatalf("%s to %q: got %q, want %q", request.Path, request.To, strings.Join(got, " "), want)
	}
	return plan
}

func TestSnapshotsFollowAFolderWithTheRightsOfItsOldPath(t *testing.T) {
	for mode, want := range map[uint32]bool{0o755: true, 0o700: false} {
		runWithSaveAndRemoval(t, func(s *scenario, discard func(string)) {
			s.mustApply(meta.SetTrashRetention{Dir: meta.Root})
			s.create("/home", meta.Dir, mode)
			s.create("/home/exam", meta.Dir, 0o755)
			s.save("/home/exam/f", "answers")
			s.snapshot()
			restoreTime := s.tick()

			discard("/home/exam/f")
			s.move("/home/exam", "/out/final")
			s.chmod("/home", 0o755)

			s.expectVersionAccess(teacher, "/out/final/f", restoreTime, true)
			plan := s.requirePlan(teacher, RestoreRequest{Path: "/out/final", At: restoreTime},
				"/out/final/f@1 /out/final:other-folder /out/final/f:other-time")
			if plan.Steps[0].Narrowed == want {
				s.t.Errorf("a version from a home with the mode %o gets %o", mode, plan.Steps[0].attributes.Mode)
			}
			if _, err := s.historyFor(pupil).Find(s.t.Context(), "/out/final/f", "@1"); (err == nil) != want {
				s.t.Errorf("a pupil asks for a version from a home with the mode %o: %v", mode, err)
			}

			confined := s.historyFor(teacher)
			confined.Within = "/out"
			if _, err := confined.Find(s.t.Context(), "/out/final/f", "@1"); !errors.Is(err, fault.NotExist) {
				s.t.Errorf("a version from outside of the scope: %v", err)
			}
		})
	}
}

func TestMovedFoldersAreReported(t *testing.T) {
	s := newScenario(t)
	s.createTree("/a/ /a/sub/ /a/sub/f /a/g /home/")
	s.chmod("/home", 0o711)
	s.snapshot()
	restoreTime := s.tick()

	s.move("/a/sub", "/home/secret")
	for uid, want := range map[uint32]string{teacher: "/home/secret", pupil: ""} {
		if plan := s.requirePlan(uid, RestoreRequest{Path: "/a", At: restoreTime},
			"/a/sub:moved"); plan.Skips[0].Move.To != want {
			t.Errorf("user %d: %+v", uid, plan.Skips)
		}
	}
	s.requirePlan(teacher, RestoreRequest{Path: "/a", At: s.tick()}, "")

	s.move("/a", "/b")
	s.requirePlan(teacher, RestoreRequest{Path: "/a", At: restoreTime}, "/a:moved")
	s.requirePlan(teacher, RestoreRequest{Path: "/a/g", At: restoreTime}, "/a:moved")
	s.requirePlan(teacher, RestoreRequest{Path: "/b", At: restoreTime}, "/b/sub:moved")
}

func TestRestoreHandlesFolderRenamedToUsedName(t *testing.T) {
	for removed, want := range map[bool]string{
		true:  "/a/f@1 /a/g@1 /a:other-folder /a/f:other-time /a/g:other-time",
		false: "/a/g@1 /a:moved /a/g:other-time",
	} {
		s := newScenario(t)
		s.mustApply(meta.SetTrashRetention{Dir: meta.Root})
		s.createTree("/a/ /a/f /b/ /b/g")
		s.snapshot()
		restoreTime := s.tick()

		if removed {
			s.removeTree("/a/ /a/f")
		} else {
			s.move("/a", "/old")
		}
		s.move("/b", "/a")
		s.remove("/a/g")

		s.requirePlan(teacher, RestoreRequest{Path: "/a", At: restoreTime}, want)
	}
}

func TestSnapshotsFollowARemovedFolder(t *testing.T) {
	s := newScenario(t)
	s.createTree("/a/ /a/f")
	s.snapshot()
	s.move("/a", "/b")
	s.removeTree("/b/ /b/f")
	s.dropFromTrash("/b/f")

	s.requirePlan(teacher, RestoreRequest{Path: "/b/f", ID: "@1"}, "/b/f@1")
	s.requirePlan(teacher, RestoreRequest{Path: "/b/f", Newest: true}, "/b/f@1")
}

// countingReader counts the reads of a state.
type countingReader struct {
	kv.Reader
	reads int
}

func (r *countingReader) Get(key []byte) ([]byte, bool, error) {
	r.reads++
	return r.Reader.Get(key)
}

func (r *countingReader) Scan(prefix, from []byte, fn func(key, value []byte) bool) error {
	r.reads++
	return r.Reader.Scan(prefix, from, fn)
}

func TestUnrelatedSnapshotsCostFewReadsForEachDirectory(t *testing.T) {
	const depth, snapshots = 100, 10
	s := newScenario(t)
	dir := ""
	for range depth {
		dir += "/d"
		s.create(dir, meta.Dir, 0o755)
	}
	s.save(dir+"/f", "first")
	for i := range snapshots {
		s.mustApply(meta.TakeSnapshot{Dir: s.stat("/out").Ino, Name: fmt.Sprint(i), Path: "/out", Time: s.tick()})
	}
	h := s.historyFor(teacher)
	state, index := s.Machine().At(0)
	counter := &countingReader{Reader: state}
	h.View = meta.NewView(counter, index)
	defer h.View.Close()

	_, _, err := h.List(t.Context(), dir+"/f")
	s.must(err)

	if limit := 20 * depth * snapshots; counter.reads > limit {
		t.Errorf("%d reads, want at most %d", counter.reads, limit)
	}
}

func TestCanceledQuestionEndsItsWalk(t *testing.T) {
	s := newScenario(t)
	s.createTree("/f")
	s.snapshot()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	if _, err := s.historyFor(teacher).Find(ctx, "/f", "@1"); !errors.Is(err, fault.Canceled) {
		t.Errorf("got %v, want fault.Canceled", err)
	}
}
