package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"dfs/cmd/dfsd/upsocket"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/net/fault"
)

func configCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "config [NAME]",
		Short: "show or change this peer's settings",
		Long: `Show each setting with its value and source, and any stored values that are not yet in effect. "dfsd
up --help" explains the settings.

The flags and variables shown are those of the running peer. Because on-event may contain a secret, its value is shown
only if you name it.`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 1 || (len(args) == 1 && slices.Contains([]string{"list", "ls", "show", "get"}, args[0])) {
				return cli.Hint(fault.New("config", fault.Invalid, "there is no command %q", args[0]),
					"dfsd config [NAME], dfsd config set NAME VALUE, or dfsd config unset NAME")
			}
			return nil
		},
		RunE: showConfig,
	}
	c.PersistentFlags().String("data", "", "the peer's data directory (default: the service's or the user's)")
	c.Flags().Bool("json", false, "print JSON")
	c.AddCommand(configSetCommand(), configUnsetCommand())
	return c
}

// findPeerToConfigure returns the data directory, and whether `dfsd up` answers there. That process has the peer's
// flags, variables and rights. Without it, this process becomes the peer's user.
func findPeerToConfigure(c *cobra.Command) (dataDir string, isAnswering bool, err error) {
	if dataDir, err = peerconf.ExistingData(c.Flags(), os.LookupEnv); err != nil {
		return "", false, err
	}
	if err := checkCanControl("config", dataDir); err != nil {
		return "", false, cli.Hint(err, "the same command with sudo and --data %s", dataDir)
	}
	if peerconf.HasNoPeer(dataDir) {
		return "", false, cli.Hint(fault.New("config", fault.NotExist, "there is no peer in %s", dataDir),
			"name its directory with --data; a new peer takes its settings as flags of dfsd up or dfsd join")
	}
	if peerdir.IsRunning(dataDir) && upsocket.IsListening(c.Context(), dataDir) {
		return dataDir, true, nil
	}
	return dataDir, false, becomeOwner(dataDir)
}

// storedSources returns the settings of a start without flags and variables.
func storedSources(dataDir string) (*peerconf.SettingSources, error) {
	return peerconf.ReadSources(dataDir, new(pflag.FlagSet), func(string) (string, bool) { return "", false })
}

func showConfig(c *cobra.Command, names []string) error {
	for _, name := range names {
		if err := peerconf.CheckSettingName(name); err != nil {
			return err
		}
	}

	dataDir, isAnswering, err := findPeerToConfigure(c)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(c.Context(), upsocket.RequestTimeout)
	defer cancel()
	var settings upsocket.Settings
	var sources *peerconf.SettingSources
	if isAnswering {
		err = peerconf.UpClient(dataDir).PostJSON(ctx, "config", struct{}{}, &settings)
	} else if sources, err = storedSources(dataDir); err == nil {
		settings = upsocket.DescribeSettings(sources.Values(), sources, nil)
	}
	if err != nil {
		return err
	}

	settings.InEffect = isAnswering
	if len(names) > 0 {
		maps.DeleteFunc(settings.Settings, func(name string, _ upsocket.Setting) bool { return name != names[0] })
	} else {
		secret := settings.Settings[peerconf.SecretSetting]
		hideSecret(&secret.SettingValue)
		hideSecret(secret.Pending)
		settings.Settings[peerconf.SecretSetting] = secret
	}
	return cli.PrintResult(c, settings, func(w io.Writer) { printSettings(w, settings) })
}

func hideSecret(v *peerconf.SettingValue) {
	if v != nil && peerconf.HookTarget(v.Text) != "" {
		v.Text = "(hidden)"
	}
}

func printSettings(w io.Writer, settings upsocket.Settings) {
	fmt.Fprintln(w, "NAME\tVALUE\tSOURCE")
	hasPending := false
	for _, name := range slices.Sorted(maps.Keys(settings.Settings)) {
		s := settings.Settings[name]
		remark := ""
		if peerconf.OnlyAtCreation(name) {
			remark = "; only for a new cluster"
		} else if s.Pending != nil {
			hasPending = true
			remark = "; not yet in effect: " + valueAndSource(*s.Pending)
		}
		fmt.Fprintf(w, "%s\t%s\t%s%s\n", name, valueText(s.SettingValue), sourceText(s.SettingValue), remark)
	}

	switch {
	case settings.Problem != "":
		fmt.Fprintf(w, "warning: the next start would fail: %s\n", settings.Problem)
	case !settings.InEffect:
		fmt.Fprintln(w, "note: no running peer has answered; these are the settings of its next start")
	case hasPending:
		fmt.Fprintln(w, "next: dfsd reload")
	}
}

func valueText(v peerconf.SettingValue) string {
	return cli.Printable(cmp.Or(strings.ReplaceAll(strings.TrimSpace(v.Text), "\n", ", "), "-"))
}

func sourceText(v peerconf.SettingValue) string {
	if v.Source == peerconf.FromFile || v.Source == peerconf.FromVariable {
		return cli.Printable(v.Where)
	}
	return v.Source
}

func valueAndSource(v peerconf.SettingValue) string { return valueText(v) + " (" + sourceText(v) + ")" }
