package supervisor

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/level"
	"dfs/cmd/dfsd/upsocket"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/fs/drive"
	"dfs/fs/ledger"
	"dfs/net/fault"
)

const (
	checkCommandName = "check-reload"
	checkTimeout     = 20 * time.Second
)

// reloadCompatibilityQuery is the question of `dfsd up` to the installed program, which may be another version.
type reloadCompatibilityQuery struct {
	Config   peerconf.Config // of the running daemon
	Ledger   int             // the format of its ledger
	Protocol string          // its drive.Protocol
	Version  string          // of `dfsd up`
}

// reloadVerdict is the answer.
type reloadVerdict struct {
	Refusal, Next string
	Restart       bool   // the settings are valid, but need a restart
	Level         uint32 // the newest format level of the installed program; 0 if it is too old to name one
}

// check asks the installed program whether it could continue this peer.
func (r *reloader) check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	question, err := json.Marshal(reloadCompatibilityQuery{
		Config:   r.supervisor.daemonSettings(),
		Ledger:   r.supervisor.holder.Format(),
		Protocol: drive.Protocol(),
		Version:  cli.Version,
	})
	if err != nil {
		return err
	}

	cmd := exec.CommandContext(ctx, r.program(), append([]string{checkCommandName}, r.flags...)...)
	cmd.Stdin = bytes.NewReader(question)
	answer, err := cmd.Output()

	var verdict reloadVerdict
	lacksCommand := cmd.ProcessState.ExitCode() == cli.Usage
	if !lacksCommand && (err != nil || json.Unmarshal(answer, &verdict) != nil) {
		return cli.Hint(fault.New("reload", fault.Other, "%s does not work (%v)", r.program(), err),
			"install dfs again")
	}

	// This check comes first, because the verdict may ask for a restart.
	if err := upsocket.CheckDowngrade(ctx, r.supervisor.cfg.Data, verdict.Level); err != nil {
		return err
	}

	switch {
	case verdict.Restart:
		return fault.New("reload", fault.Unsupported, "%s", verdict.Refusal)
	case verdict.Refusal != "":
		return cli.Hint(fault.New("reload", fault.Invalid, "%s", verdict.Refusal), "%s", verdict.Next)
	}
	return nil
}

// ReloadCheckCommands returns the hidden commands by which the running version asks this one before a reload.
func ReloadCheckCommands() []*cobra.Command {
	c := &cobra.Command{Use: checkCommandName, Short: "the first step of a reload; dfsd up starts it", Hidden: true}
	peerconf.AddFlags(c.Flags())
	c.RunE = func(c *cobra.Command, _ []string) error {
		var running reloadCompatibilityQuery
		if err := json.NewDecoder(c.InOrStdin()).Decode(&running); err != nil {
			return fault.WrapKind(checkCommandName, fault.Invalid, err)
		}
		verdict := reloadVerdict{Level: level.Newest}
		if err := running.evaluate(c); err != nil {
			verdict.Refusal = upsocket.Cause(err)
			verdict.Next = fault.NextStep(err)
			verdict.Restart = errors.Is(err, fault.Unsupported)
		}
		return json.NewEncoder(c.OutOrStdout()).Encode(verdict)
	}
	return []*cobra.Command{c}
}

func (r reloadCompatibilityQuery) evaluate(c *cobra.Command) error {
	old := r.Config

	// This check comes first, because the others may ask for a restart.
	if r.Version != cli.Version {
		if err := upsocket.CheckFloor(c.Context(), old.Data); err != nil {
			return err
		}
	}

	cfg, err := reloadedSettings(c, old)
	if err != nil {
		return err
	}

	compatible := ledger.CanReadFormat(r.Ledger) && r.Protocol == drive.Protocol()
	if !compatible && old.Mount != "" {
		return fault.New("reload", fault.Unsupported, "the installed version cannot take over this version's mount")
	}
	if _, err := New(c, cfg, nil, slog.New(slog.DiscardHandler)); err != nil {
		return err
	}
	for _, addr := range [][2]string{{old.Listen, cfg.Listen}, {old.HTTP, cfg.HTTP}, {old.Plane, cfg.Plane}} {
		if err := checkNewAddress(addr[0], addr[1]); err != nil {
			return err
		}
	}
	return peerdir.CheckNewDisks(cfg)
}

// reloadedSettings returns the current settings of a peer that runs with the old ones. The error is fault.Unsupported
// if they need another mount.
func reloadedSettings(c *cobra.Command, old peerconf.Config) (peerconf.Config, error) {
	cfg, _, err := peerconf.Resolve(old.Data, c.Flags(), os.LookupEnv)
	if strings.HasSuffix(cfg.Listen, ":0") { // the others know the port that was chosen
		cfg.Listen = old.Listen
	}
	if err == nil && needsNewMount(old, cfg) {
		err = fault.New("reload", fault.Unsupported,
			"the settings mount, no-mount, read-only and allow-other need a new mount")
	}
	return cfg, err
}

func needsNewMount(old, cfg peerconf.Config) bool {
	hasOtherOptions := cfg.AllowOther != old.AllowOther || cfg.ReadOnly != old.ReadOnly
	return cfg.Mount != old.Mount || (hasOtherOptions && cfg.Mount != "")
}

// checkNewAddress checks that a server can move from one address to another.
func checkNewAddress(from, to string) error {
	if to == from || to == "off" {
		return nil
	}
	l, err := net.Listen("tcp", to)
	if err == nil {
		return l.Close()
	}
	if _, port, _ := net.SplitHostPort(from); errors.Is(err, syscall.EADDRINUSE) && strings.HasSuffix(to, ":"+port) {
		return nil // the server itself has the port
	}
	return fault.WrapKind("reload", fault.Invalid, err)
}
