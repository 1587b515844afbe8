package supervisor

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"dfs/cluster/level"
	"dfs/cmd/dfsd/upsocket"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/fs/drive"
	"dfs/fs/ledger"
	"dfs/net/fault"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// newSupervisor returns a supervisor with stored settings, which has started no process.
func newSupervisor(t *testing.T) *Supervisor {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	cmd := &cobra.Command{}
	data := t.TempDir()
	peerconf.AddFlags(cmd.Flags())
	must(t, peerconf.RememberFlags(data, map[string]string{"mount": t.TempDir(), "plane": "off", "capacity": "10G"}))
	cfg, _, err := peerconf.Resolve(data, cmd.Flags(), os.LookupEnv)
	must(t, err)

	store :=
		func(
			sources *peerconf.SettingSources, change peerconf.SettingsChange,
		) (upsocket.SettingsChangeOutcome, peerconf.FileEdits, error) {
			edits, err := sources.Apply(change)
			must(t, err, edits.Write())
			var outcome upsocket.SettingsChangeOutcome
			outcome.Values = sources.Values()
			return outcome, edits, nil
		}

	s, err := New(cmd, cfg, store, slog.New(slog.DiscardHandler))
	must(t, err)
	return s
}

// After this check the old daemon ends, so a later refusal would cost programs their open files.
func TestReloadCheckRefusesIncompatibleChanges(t *testing.T) {
	busyPort, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer busyPort.Close()
	s := newSupervisor(t)
	protocol := drive.Protocol()

	for _, c := range []struct {
		flag             string
		ledger           int
		protocol         string
		refused, restart bool
	}{
		{"--capacity=20G", ledger.Format, protocol, false, false},
		{"--capacity=20G", 1000, protocol, true, true},
		{"--capacity=20G", ledger.Format, "unknown", true, true},
		{"--mount=" + t.TempDir(), ledger.Format, protocol, true, true},
		{fmt.Sprint("--allow-other=", !s.cfg.AllowOther), ledger.Format, protocol, true, true},
		{"--read-only", ledger.Format, protocol, true, true},
		{"--listen=" + busyPort.Addr().String(), ledger.Format, protocol, true, false},
	} {
		query, err := json.Marshal(reloadCompatibilityQuery{s.cfg, c.ledger, c.protocol, cli.Version})
		check := ReloadCheckCommands()[0]
		answer := new(bytes.Buffer)
		check.SetArgs([]string{c.flag})
		check.SetIn(bytes.NewReader(query))
		check.SetOut(answer)
		var verdict reloadVerdict
		must(t, err, check.Execute(), json.NewDecoder(answer).Decode(&verdict))

		if (verdict.Refusal != "") != c.refused || verdict.Restart != c.restart {
			t.Errorf("%+v: the verdict is %+v", c, verdict)
		}
	}
}

// A restart could leave the peer waiting for all others, so an unknown level must not ask for one.
func TestReloadCheckRefusesAnotherVersionAtAnUnknownLevel(t *testing.T) {
	s := newSupervisor(t)
	query, err := json.Marshal(reloadCompatibilityQuery{Config: s.cfg, Ledger: 1000})
	check := ReloadCheckCommands()[0]
	answer := new(bytes.Buffer)
	check.SetArgs([]string{})
	check.SetIn(bytes.NewReader(query))
	check.SetOut(answer)

	var verdict reloadVerdict
	must(t, err, check.Execute(), json.NewDecoder(answer).Decode(&verdict))

	if !strings.Contains(verdict.Refusal, "format level") || verdict.Restart {
		t.Errorf("the verdict is %+v, want a refusal that names the format level", verdict)
	}
}

func TestRefusedSettingIsKeptOnlyIfRestartAppliesIt(t *testing.T) {
	refusal := func(restart bool) string {
		return fmt.Sprintf(`echo '{"Refusal": "no", "Restart": %t, "Level": %d}'`, restart, level.Newest)
	}
	for program, wantKept := range map[string]bool{
		refusal(true):                  true,
		refusal(false):                 false,
		fmt.Sprint("exit ", cli.Usage): false, // a version without reloads is too old for the cluster
		"echo nonsense":                false,
		"echo {}; exit 1":              false,
	} {
		s := newSupervisor(t)
		s.reloader.invokedPath = t.TempDir() + "/dfsd"
		before, err := peerconf.RememberedFlags(s.cfg.Data)
		must(t, err, os.WriteFile(s.reloader.invokedPath, []byte("#!/bin/sh\n"+program), 0o700))

		change := peerconf.SettingsChange{Set: map[string]string{"zone": "attic"}}
		outcome, refusalErr := s.changeSettings(t.Context(), upsocket.SettingsChangeRequest{Change: change})
		after, err := peerconf.RememberedFlags(s.cfg.Data)
		must(t, err)

		if maps.Equal(before, after) == wantKept || (refusalErr == nil) != wantKept ||
			(outcome.Restart != "") != wantKept {
			t.Errorf("%s: the settings are %v, the restart is for %q: %v", program, after, outcome.Restart, refusalErr)
		}
		if s.reloader.isPending() {
			t.Errorf("%s: the peer reloads", program)
		}
	}
}

func TestReloadIsRefusedWhileJoiningOrReloading(t *testing.T) {
	joining, reloading := newSupervisor(t), newSupervisor(t)
	joining.isNewPeer = true // a reload would lose its token
	reloading.reloader.pendingReload.Store(&upsocket.ReloadRequest{})
	for name, s := range map[string]*Supervisor{"joining": joining, "reloading": reloading} {
		if err := s.checkCanReload(t.Context()); !errors.Is(err, fault.Busy) {
			t.Errorf("a %s peer: %v", name, err)
		}
	}
}
