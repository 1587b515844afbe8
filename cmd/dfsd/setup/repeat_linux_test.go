package setup

import (
	"fmt"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/cmd/internal/copying/backup"
	"dfs/net/cluster"
)

func TestRepeatedSetupAppliesChangedAnswersOnce(t *testing.T) {
	type flags = map[*question]string
	const restorePlan = "[dfsctl backup restore /dfs --from /usb --confirm --replace-empty]"
	for _, c := range []struct {
		flags flags
		want  string
	}{
		{nil, "[]"},
		{flags{restoreQuestion: yes}, restorePlan}, // it was declined at first
		{flags{spareQuestion: no}, "[dfsd config set vote auto]"},
		{flags{spareQuestion: no, kindQuestion: sometimesOff}, "[dfsd config set vote no]"},
		{flags{spareQuestion: no, kindQuestion: laptop}, "[dfsd config set vote no]"},
	} {
		s := configuredDesktop()
		s.status.Peers[1].Vote = "spare"
		s.backupRestorePreconditions = backupRestorePreconditions{backup.NoFiles, func(string) (bool, error) {
			return true, nil
		}}

		var out strings.Builder
		d := &dialogue{
			ctx:         t.Context(),
			out:         &out,
			usedFlags:   map[*question]bool{},
			flagAnswers: c.flags,
			tty:         newScriptedTerminal(t, nil),
		}
		p := newPlanner(d)
		if steps, err := p.plan(s); err != nil || fmt.Sprint(steps) != c.want {
			t.Errorf("%v, %v; want %s", steps, err, c.want)
		}

		s.targetState = backup.SomeFiles
		if steps, err := p.plan(s); err != nil || len(steps) > 0 {
			t.Errorf("after %s: %v, %v", c.want, steps, err)
		}
	}
}

func TestAbsentPeerMayBeLostUnlessNonVoting(t *testing.T) {
	for vote, want := range map[string]bool{yes: true, "auto": true, "spare": true, no: false} {
		if mayBeLost(admin.PeerStatus{Role: "admin", Vote: vote, State: cluster.Dead.String()}) != want {
			t.Errorf("vote %s: want %v", vote, want)
		}
	}
}

// The server's system was installed anew, and its data disk is whole.
func TestDiskChoiceNotesExistingPeer(t *testing.T) {
	var out strings.Builder
	p := newPlanner(&dialogue{
		ctx:       t.Context(),
		out:       &out,
		usedFlags: map[*question]bool{},
		tty:       newScriptedTerminal(t, nil),
	})
	p.dataDir = "/var/lib/dfs"
	p.dataDirChoices = []dataDirCandidate{{"/var/lib/dfs", 3e9}, {"/srv/disk/dfs-data", 40e9}}
	p.checkData = func(data string, _ bool) error {
		if data != "/var/lib/dfs" {
			return invalidError("%s has a peer already", data)
		}
		return nil
	}

	p.chooseDisk()
	if p.err != nil || !strings.Contains(out.String(), "/srv/disk/dfs-data has a peer") {
		t.Error(p.err, &out)
	}
}
