package versions

import (
	"context"
	"strings"
	"testing"

	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// restore carries out a plan, and calls beforeOp ahead of each op.
func (s *scenario) restore(plan *RestorePlan, beforeOp func(meta.Op)) {
	s.t.Helper()
	restorer := Restorer{
		FS: fstest.NewFS(s.Machine(), s.Local, fstest.NewBlocks(), coherencetest.SingleMount{Store: s.Local},
			vfs.Options{Session: s.Session()}),
		View: func() (*meta.StateView, error) { return meta.NewView(s.Machine().At(0)), nil },
		Apply: func(ctx context.Context, op meta.Op) (meta.Result, error) {
			beforeOp(op)
			return s.Apply(ctx, op)
		},
		Now:        func() meta.Time { return s.now },
		Undelegate: func(context.Context, ...meta.Ino) error { return nil },
		Writers: func(context.Context, []meta.Ino) (map[meta.Ino]bool, map[meta.Ino]string, error) {
			return nil, nil, nil
		},
	}
	s.must(restorer.Run(s.t.Context(), plan))
}

// planDatabaseRestore removes a database with its journal, and plans their restore.
func (s *scenario) planDatabaseRestore() *RestorePlan {
	const files = "/a.db /a.db-wal"
	s.createTree(files)
	request := RestoreRequest{Path: "/a.db", At: s.tick()}
	s.removeTree(files)
	return s.requirePlan(teacher, request, files)
}

func (s *scenario) expectAllSkipped(plan *RestorePlan, want SkipCause) {
	s.t.Helper()
	if len(plan.Steps) > 0 || len(plan.Skips) != 1 || plan.Skips[0].Cause != want {
		s.t.Errorf("%d steps are done, and the skips are %+v", len(plan.Steps), plan.Skips)
	}
}

func (s *scenario) expectNoJournal() {
	s.t.Helper()
	if s.stat("/a.db-wal").Ino != 0 {
		s.t.Error("the old journal lies beside the new database")
	}
}

func isRenameToDatabase(op meta.Op) bool {
	rename, ok := op.(meta.Rename)
	return ok && rename.NewName == "a.db"
}

func TestDatabaseIsRestoredAfterItsJournal(t *testing.T) {
	s := newScenario(t)
	plan := s.planDatabaseRestore()
	var journal meta.Inode

	s.restore(plan, func(op meta.Op) {
		if isRenameToDatabase(op) {
			journal = s.stat("/a.db-wal")
		}
	})

	if journal.Size == 0 || s.stat("/a.db").Size == 0 || len(plan.Skips) > 0 {
		t.Errorf("the journal had %d bytes, and the skips are %+v", journal.Size, plan.Skips)
	}
}

func TestDatabaseRestoreNeverReplacesNewFile(t *testing.T) {
	s := newScenario(t)
	plan := s.planDatabaseRestore()
	var created meta.Ino

	s.restore(plan, func(op meta.Op) {
		if isRenameToDatabase(op) {
			s.save("/a.db", "new")
			created = s.stat("/a.db").Ino
		}
	})

	if s.stat("/a.db").Ino != created {
		t.Error("the new database is gone")
	}
	s.expectNoJournal()
	s.expectAllSkipped(plan, Changed)
}

// SQLite removes a log that lies beside an empty database, and makes its own.
func TestDatabaseRestoreKeepsNewJournalAndNoDraft(t *testing.T) {
	s := newScenario(t)
	plan := s.planDatabaseRestore()
	var newJournal meta.Ino

	s.restore(plan, func(op meta.Op) {
		if isRenameToDatabase(op) {
			s.save("/a.db", "new")
			s.removeTree("/a.db-wal")
			s.save("/a.db-wal", "own")
			newJournal = s.stat("/a.db-wal").Ino
		}
	})

	if s.stat("/a.db-wal").Ino != newJournal {
		t.Error("the new journal is gone")
	}

	v := meta.NewView(s.Machine().At(0))
	defer v.Close()
	var start meta.DirCursor
	entries, err := v.List(meta.Root, start, 100)
	s.must(err)
	for _, e := range entries {
		if strings.HasPrefix(e.Name, ".dfs-restore-") {
			t.Errorf("the copy %s stays", e.Name)
		}
	}
	s.expectAllSkipped(plan, Changed)
}

func TestNewDatabaseGetsNoOldJournal(t *testing.T) {
	s := newScenario(t)
	plan := s.planDatabaseRestore()
	s.save("/a.db", "new")

	s.restore(plan, func(meta.Op) { s.expectNoJournal() })
	s.expectNoJournal()
	s.expectAllSkipped(plan, Changed)
}
