package setup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/cmd/internal/copying/backup"
	"dfs/net/cluster"
	"dfs/net/mountinfo"
	"dfs/net/testenv"
)

// planWithInput returns the screen and the first plan of a person who types some lines, and then only Enter.
func planWithInput(t *testing.T, s machineState, flags map[*question]string, typed ...string) (*planner, string) {
	var out strings.Builder
	p := newPlanner(&dialogue{
		ctx:         t.Context(),
		out:         &out,
		flagAnswers: flags,
		usedFlags:   map[*question]bool{},
		tty:         newScriptedTerminal(t, typed),
	})
	steps, err := p.plan(s)
	return p, fmt.Sprint(&out, steps, err)
}

// expectDefaultsHarmless plans for a state with Enter alone. No step may give up files, copies, members or protection.
func expectDefaultsHarmless(t *testing.T, name string, s machineState) {
	t.Helper()
	p, screen := planWithInput(t, s, nil)
	for _, harmful := range []string{" remove", " recover", " leave", " unset", " off", "no-store", "--keep", "chown"} {
		if strings.Contains(fmt.Sprint(p.steps), harmful) {
			t.Errorf("%s: Enter leads to %q:\n%s", name, harmful, screen)
		}
	}
}

func TestEnterContinuesAStoppedBackup(t *testing.T) {
	ownerLeft := func(s *machineState) { s.backups[0].Peer = "1a2b3c" }
	ownerAway := func(vote, backup string) func(*machineState) {
		return func(s *machineState) {
			peer := &s.status.Peers[0]
			peer.Role = "admin"
			peer.Vote = vote
			peer.State = cluster.Dead.String()
			s.backups[0].State = backup
		}
	}

	noRuns := func(string) (bool, error) { return false, nil }
	const runCommand = "dfsctl backup run /dfs --to /usb --every 24h --at 03:00 --keep 30"
	for name, c := range map[string]struct {
		change func(*machineState)
		want   string
	}{
		"its machine runs": {func(*machineState) {}, ""},
		"it has left":      {ownerLeft, runCommand + " dfsctl backup remove 7"},
		"it may be lost":   {ownerAway(yes, admin.BackupGood), runCommand},
		"a desktop is off": {ownerAway(no, admin.BackupGood), ""},
		"for too long":     {ownerAway(no, admin.BackupOverdue), runCommand},
		"it was reinstalled": {func(s *machineState) { ownerAway(no, admin.BackupGood)(s); s.host = "server.home" },
			runCommand},
		"the disk is empty": {func(s *machineState) { ownerLeft(s); s.repositoryInUse = noRuns }, ""},
		"on a laptop":       {func(s *machineState) { ownerLeft(s); s.settings["no-store"] = yes }, ""},
	} {
		for _, joinAnswer := range []string{"", yes} {
			s := configuredDesktop()
			s.backups = []admin.Backup{{BackupStatus: admin.BackupStatus{ID: "7", Peer: "server"}, Repository: "/usb"}}
			s.backupRestorePreconditions = backupRestorePreconditions{backup.SomeFiles, func(string) (bool, error) {
				return true, nil
			}}
			c.change(&s)

			p, screen := planWithInput(t, s, map[*question]string{joinQuestion: joinAnswer, backupKeepQuestion: "30"})
			if p.err != nil || fmt.Sprint(p.steps) != "["+c.want+"]" {
				t.Errorf("%s, --join %q: want %q in\n%s", name, joinAnswer, c.want, screen)
			}
		}
	}
}

func TestEnterAdoptsOnlyUnambiguousOldDataDir(t *testing.T) {
	for _, c := range []struct{ oldDirs, typed, want string }{
		{"/srv/a", "", "/srv/a"},
		{"/srv/a", "none", "new"},
		{"/srv/a /srv/b", "", "nothing"},
		{"/srv/a /srv/b", "/srv/c /srv/b/", "/srv/b"},
		{"/media/ann/disk/a", "", "nothing"},
	} {
		s := configuredDesktop()
		s.isMember = false
		s.running = false
		s.dataDir = "nothing"
		s.oldDataDirs = strings.Fields(c.oldDirs)

		p, screen := planWithInput(t, s, nil, strings.Fields(c.typed)...)
		got := p.dataDir
		if p.createsDrive {
			got = "new"
		}
		if got != c.want {
			t.Errorf("%+v: %s\n%s", c, got, screen)
		}
	}
}

func TestFindOldDataDirs(t *testing.T) {
	disk := t.TempDir()
	for name, mode := range map[string]os.FileMode{"peer": 0o700, "open": 0o777, "nfs": 0o700} {
		identityDir := filepath.Join(disk, name, "identity")
		for _, err := range []error{
			os.MkdirAll(identityDir, 0o700),
			os.WriteFile(identityDir+"/cluster.json", nil, 0o600),
			os.Chmod(filepath.Dir(identityDir), mode),
			os.Symlink(name, disk+"/link-"+name),
		} {
			if err != nil {
				t.Fatal(err)
			}
		}
	}

	mounts := []mountinfo.Mount{{Point: disk, Type: "ext4"}, {Point: disk + "/nfs", Type: "nfs"}}
	for _, extraDisks := range [][]string{nil, {disk}} {
		if got := findOldDataDirs(mounts, extraDisks...); !slices.Equal(got, []string{disk + "/peer"}) {
			t.Error(got)
		}
	}
}

func TestEnterDoesNotAdoptUntrustedDataDir(t *testing.T) {
	for _, c := range []struct {
		options   string
		parent    os.FileMode
		untrusted bool
	}{
		{"rw", 0o755, false},
		{"rw,nosuid,nodev", 0o755, true},
		{"rw", 0o777, true},
	} {
		disk := t.TempDir()
		data := filepath.Join(disk, "peer")
		if err := errors.Join(os.Mkdir(data, 0o700), os.Chmod(disk, c.parent)); err != nil {
			t.Fatal(err)
		}
		if got := isUntrustedDir([]mountinfo.Mount{{Point: "/", Options: c.options}}, data); got != c.untrusted {
			t.Errorf("%+v: %v", c, got)
		}
	}

	s := configuredDesktop()
	s.isMember = false
	s.running = false
	s.dataDir = ""
	s.oldDataDirs = []string{"/media/ann/stick"}
	s.untrustedDirs = s.oldDataDirs

	for _, typed := range []string{"", s.oldDataDirs[0]} {
		if p, screen := planWithInput(t, s, nil, strings.Fields(typed)...); p.dataDir != typed || p.createsDrive {
			t.Errorf("after %q:\n%s", typed, screen)
		}
	}
}

func TestDataDirBelowAnotherUsersFolderIsUntrusted(t *testing.T) {
	testenv.Need(t, testenv.OtherUsers)
	for _, foreignDir := range []string{"ann", "ann/old"} {
		disk := t.TempDir()
		data := filepath.Join(disk, "ann/old/peer")
		if err := errors.Join(os.MkdirAll(data, 0o700),
			os.Chown(filepath.Join(disk, foreignDir), 1000, 1000)); err != nil {
			t.Fatal(err)
		}
		if !isUntrustedDir([]mountinfo.Mount{{Point: "/", Options: "rw"}}, data) {
			t.Errorf("the data is trusted, although another user owns %s", foreignDir)
		}
	}
}

func TestOnlyANewDesktopIsAskedToStayReadable(t *testing.T) {
	type flags = map[*question]string
	const question = "outdated or missing.\nShould the drive stay readable while the server is off? [no]"
	for i, c := range []struct {
		flags      flags
		asks, sets bool
	}{
		{nil, false, false},
		{flags{joinQuestion: yes}, true, false},
		{flags{joinQuestion: yes, kindQuestion: laptop}, false, false},
		{flags{joinQuestion: yes, kindQuestion: alwaysOn}, false, false},
		{flags{readableQuestion: yes}, false, true},
	} {
		_, screen := planWithInput(t, configuredDesktop(), c.flags)
		if strings.Contains(screen, question) != c.asks || strings.Contains(screen, "when-cut-off read") != c.sets {
			t.Errorf("case %d:\n%s", i, screen)
		}
	}
}
