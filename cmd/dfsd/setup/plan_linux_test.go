package setup

import (
	"io"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/cluster/people"
	"dfs/cmd/internal/copying/backup"
)

// configuredDesktop is the desktop of a family whose setup is complete, with other values than the usual ones.
func configuredDesktop() machineState {
	s := machineState{
		isRoot:            true,
		mount:             "/dfs",
		isMember:          true,
		running:           true,
		hasPassword:       true,
		snapshotSchedule:  "weekly=9",
		settings:          map[string]string{"vote": "spare", "on-event": "tell SECRET", "task-group": "3000"},
		sharedFolderGroup: &sharedGroup{"home", 3000},
		folders: map[string]folderAccess{
			"ann":         {true, 1000, 1000, false},
			sharedFolder:  {true, 0, 3000, false},
			trashFolder:   {isDir: true},
			".Trash/1000": {uid: 1000},
		},
		backups: []admin.Backup{{Here: true, Repository: "/usb"}},
	}
	s.checkMount = func(_, _ string) error { return nil }
	s.findSwap = func(string) *people.Swap { return nil }
	s.checkBackup = func(backup.Repository, ...string) error { return nil }
	s.backups[0].Keep = 90
	s.accounts, s.groups = parseAccounts(
		[]people.Login{{Name: "ann", Pair: people.Pair{Here: 1000}}, {Name: "bob", Pair: people.Pair{Here: 1001}}},
		"ann:x:1000:1000::/:/bin/sh\nbob:x:1001:100::/:/bin/sh\n", "sudo:x:27:\nhome:x:3000:ann\n")
	s.status.Self = admin.SelfStatus{ID: "2", Name: "desktop", ByRoot: true}
	s.status.Peers = []admin.PeerStatus{{ID: "1", Name: "server", Voter: true}, {ID: "2", Role: "admin"}}
	return s
}

func TestPlanCommandsFollowStateAndFlags(t *testing.T) {
	type flags = map[*question]string
	swappedIDs := func(s *machineState) {
		s.logins.Fixes = []people.Fix{
			{Peer: "laptop", Setting: "map-group", Value: "x=7"},
			{Peer: "desktop", Setting: "map-user", Value: "ann=20000", If: "ann is anna", Instead: "ann=anna:1000"},
		}
	}
	withoutGroup := func(s *machineState) { s.groups = map[string]uint32{"other": 3000} }

	for name, c := range map[string]struct {
		change func(*machineState)
		flags  flags
		want   string // the commands, or the error
	}{
		"defaults change nothing": {},
		"nor do present values": {nil, flags{
			snapshotsQuestion:  yes,
			backupKeepQuestion: "90",
			alertQuestion:      "tell SECRET",
		}, ""},
		"a new person": {nil, flags{peopleQuestion: "Bob,bob"},
			"gpasswd -a bob home; install -d -m 700 -o bob -g 100 /dfs/bob; " +
				"runuser -u bob -- mkdir -m 700 /dfs/.Trash/1001"},
		"a taken trash": {func(s *machineState) {
			s.folders[".Trash/1000"] = folderAccess{uid: 1001}
		}, flags{peopleQuestion: "ann"},
			"install -d -m 700 -o ann -g 1000 /dfs/.Trash-1000"},
		"a former member stays out": {func(s *machineState) { s.accounts[0].groups = nil }, nil, ""},
		"a link is no folder": {func(s *machineState) { s.folders["ann"] = folderAccess{} },
			flags{peopleQuestion: "ann", ownersQuestion: yes}, ""},
		"no folders with wrong numbers": {swappedIDs, flags{peopleQuestion: "bob"}, ""},
		"a map":                         {swappedIDs, flags{mapQuestion: yes}, "dfsd config set map-user ann=20000"},
		"an alias": {swappedIDs, flags{mapQuestion: yes, samePersonQuestion: yes},
			"dfsd config set map-user ann=anna:1000"},
		"joining needs an answer": {swappedIDs, flags{joinQuestion: yes}, "error: --map-accounts is needed"},
		"a taken number": {withoutGroup, flags{joinQuestion: yes},
			"groupadd -g 3001 home; gpasswd -a ann home"},
		"another peer's group gives no rights here": {func(s *machineState) { s.sharedFolderGroup.name = "sudo" },
			flags{joinQuestion: yes}, ""},
		"another time keeps the retention": {nil, flags{backupTimeQuestion: "04:00"},
			"dfsctl backup run /dfs --to /usb --at 04:00 --keep 90"},
		"a new backup removes nothing": {nil, flags{backupQuestion: "/my disk"},
			"dfsctl backup run /dfs --to '/my disk' --every 24h --at 03:00 --keep forever"},
		"no restic": {func(s *machineState) {
			s.missingPrograms = []string{"restic"}
		}, flags{backupQuestion: "/b"}, "error: restic"},
		"a new alert": {nil, flags{alertQuestion: "call SECRET"}, "dfsd config set on-event -; dfsctl events test"},
		"switching off": {nil, flags{spareQuestion: no, tasksQuestion: no, alertQuestion: none, backupQuestion: none},
			"dfsd config set vote auto; dfsd config unset task-group; dfsd config unset on-event"},
		"a machine without tasks": {nil, flags{runTasksQuestion: no}, "dfsd config set task-cpus 0"},
		"tasks again": {func(s *machineState) { s.settings["task-cpus"] = "0" }, flags{runTasksQuestion: yes},
			"dfsd config set task-cpus all"},
		"a limit for tasks stays": {func(s *machineState) { s.settings["task-cpus"] = "2" },
			flags{runTasksQuestion: yes}, ""},
		"a token": {func(s *machineState) {
			s.isMember = false
			s.running = false
			s.lingerEnabled = true
		},
			flags{tokenQuestion: "SECRET"}, "dfsd service install - --mount /dfs"},
	} {
		s := configuredDesktop()
		if c.change != nil {
			c.change(&s)
		}
		expectDefaultsHarmless(t, name, s)

		p := newPlanner(&dialogue{out: io.Discard, flagAnswers: c.flags, usedFlags: map[*question]bool{}})
		steps, err := p.plan(s)
		var commands []string
		for _, s := range steps {
			commands = append(commands, s.String())
		}

		got := strings.Join(commands, "; ")
		if cause, fails := strings.CutPrefix(c.want, "error: "); fails != (err != nil) ||
			(fails && !strings.Contains(err.Error(), cause)) || (!fails && got != c.want) {
			t.Errorf("%s: %q, %v; want %q", name, got, err, c.want)
		}
		if strings.Contains(p.resumeCommand(), "SECRET") {
			t.Errorf("%s: a secret is in %s", name, p.resumeCommand())
		}
	}
}

func TestPlanWarnsOfOpenFoldersAndDeletedBackups(t *testing.T) {
	var out strings.Builder
	s := configuredDesktop()
	d := &dialogue{
		out:         &out,
		flagAnswers: map[*question]string{backupKeepQuestion: "3"},
		usedFlags:   map[*question]bool{},
	}
	s.folders["ann"] = folderAccess{true, 1000, 1000, true}

	steps, err := newPlanner(d).plan(s)
	d.showPlan(steps, true)
	for _, want := range []string{"/dfs/ann is not private", "deletes its backups except the last 3"} {
		if err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("no %q in %q, %v", want, &out, err)
		}
	}
}

func TestParseAlertRejectsUnusableTargets(t *testing.T) {
	for text, works := range map[string]bool{
		"ann@example.org":      false,
		"dfs-topic":            false,
		"example.org/topic":    false,
		"ntfy.sh/topic":        true,
		"cat":                  true,
		"~/alert":              true,
		"mail ann@example.org": true,
	} {
		if _, err := parseAlert(text); (err == nil) != works {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// The command that resumes a run gives parsed answers to the flags, so parsing must not change them again.
func FuzzAnswers(f *testing.F) {
	for _, text := range []string{"Yes", "none", "Ann and Bob", "11pm", "daily=7 hourly=2", "30", "ntfy.sh/it's"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, q := range []*question{joinQuestion, peopleQuestion, groupQuestion, snapshotsQuestion, alertQuestion,
			backupTimeQuestion, backupKeepQuestion} {
			if parsed, err := q.parse(text); err == nil {
				if reparsed, err := q.parse(parsed); err != nil || reparsed != parsed {
					t.Errorf("--%s %q is %q, and then %q, %v", q.flag, text, parsed, reparsed, err)
				}
			}
		}
	})
}

func TestSetupAsksAboutEachPairOfNames(t *testing.T) {
	p := newPlanner(&dialogue{
		ctx:         t.Context(),
		out:         io.Discard,
		flagAnswers: map[*question]string{mapQuestion: yes},
		usedFlags:   map[*question]bool{},
		tty:         newScriptedTerminal(t, []string{"yes", "no"}),
	})

	settings := p.chooseMaps(nil, []people.Fix{{
		Setting: "map-user",
		Value:   "pi=20000,bob=20001",
		If:      "pi is ann and bob is cy",
		Instead: "pi=ann:1000,bob=cy:1001",
	}})

	if got, want := strings.Join(settings, " "), "map-user pi=ann:1000,bob=20001"; got != want {
		t.Errorf("got %q (%v), want %q", got, p.err, want)
	}
	if resume := p.resumeCommand(); strings.Contains(resume, samePersonQuestion.flag) {
		t.Errorf("%q repeats one answer for both pairs", resume)
	}
}
