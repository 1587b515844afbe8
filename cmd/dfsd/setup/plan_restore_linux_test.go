package setup

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"dfs/cmd/internal/copying/backup"
)

func TestScriptsDoNotBackUpBeforeARestoreIsDeclined(t *testing.T) {
	const backupCommand = "dfsctl backup run"
	for _, c := range []struct {
		content      backup.RestoreTargetState
		repoInUse    bool
		err          error
		answer, want string
	}{
		{backup.NoFiles, false, nil, "", backupCommand},
		{backup.NoFiles, false, nil, yes, "no backup to restore"},
		{backup.NoFiles, false, io.EOF, "", "--restore is needed"},
		{backup.NoFiles, true, nil, "", "--restore is needed"},
		{backup.NoFiles, true, nil, no, backupCommand},
		{backup.NoFiles, true, nil, yes, "a person must confirm"},
		{backup.SomeFiles, true, nil, "", backupCommand},
		{backup.SomeFiles, true, nil, yes, "the drive has files"},
		{backup.Unfinished, true, nil, "", "a person must confirm"},
		{backup.Unfinished, true, nil, no, "[]"},
	} {
		s := configuredDesktop()
		s.backups = nil
		s.backupRestorePreconditions = backupRestorePreconditions{c.content, func(string) (bool, error) {
			return c.repoInUse, c.err
		}}

		steps, err := newPlanner(&dialogue{
			out:       io.Discard,
			usedFlags: map[*question]bool{},
			flagAnswers: map[*question]string{
				backupQuestion:  "/old",
				restoreQuestion: c.answer,
				peopleQuestion:  "bob",
			},
		}).plan(s)
		got := fmt.Sprint(steps)
		if err != nil {
			got = err.Error()
		}

		if !strings.Contains(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestScriptsRestoreMissingFilesUnlessTheyDecline(t *testing.T) {
	for answer, want := range map[string]string{"": "-missing]", yes: "-missing]", no: "-missing=false]"} {
		s := configuredDesktop()
		s.status.Cluster.Epoch = "1-abc"
		s.backups = nil
		s.backupRestorePreconditions = backupRestorePreconditions{backup.SomeFiles, func(string) (bool, error) {
			return true, nil
		}}

		steps, err := newPlanner(&dialogue{
			out:         io.Discard,
			usedFlags:   map[*question]bool{},
			flagAnswers: map[*question]string{backupQuestion: "/old", restoreQuestion: answer},
		}).plan(s)
		if err != nil || !strings.HasSuffix(fmt.Sprint(steps), want) {
			t.Errorf("--restore %q: %v, %v", answer, steps, err)
		}
	}
}
