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

	"dfs/cmd/dfsd/peerdir"
	"dfs/cmd/dfsd/upsocket"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/peerconf"
	"dfs/net/fault"
)

func configCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "config [NAME]",
		Short: "show or change the settings of the peer on this machine",
		Long: `config shows each setting with its value and its source, and stored values that are not in effect yet.
The flags and variables are those of the running peer. The value of on-event is shown only if you name it, because it
may contain a secret. "dfsd up --help" explains the settings.`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 1 || (len(args) == 1 && slices.Contains([]string{"list", "show", "get"}, args[0])) {
				return cli.Hint(fault.New("config", fault.Invalid, "there is no command %q", args[0]),
					"dfsd config [NAME], dfsd config set NAME VALUE, or dfsd config unset NAME")
			}
			return nil
		},
		RunE: showConfig,
	}
	c.PersistentFlags().String("data", "", "the peer's data directory (default: the user's)")
	c.Flags().Bool("json", false, "as JSON")
	c.AddCommand(configSetCommand(), configUnsetCommand())
	return c
}

// findPeerToConfigure returns the data directory, and whether `dfsd up` answers there. That process has the peer's
// flags, variables and rights. Without it, this process becomes the peer's user.
func findPeerToConfigure(c *cobra.Command) (data string, answers bool, err error) {
	if data, err = peerconf.ExistingData(c.Flags(), os.LookupEnv); err != nil {
		return "", false, err
	}
	if err := checkCanControl("config", data); err != nil {
		return "", false, cli.Hint(err, "the same command with sudo and --data %s", data)
	}
	if peerconf.HasNoPeer(data) {
		return "", false, cli.Hint(fault.New("config", fault.NotExist, "there is no peer in %s", data),
			"name its directory with --data; a new peer takes its settings as flags of dfsd up or dfsd join")
	}
	if peerdir.IsRunning(data) && upsocket.IsListening(c.Context(), data) {
		return data, true, nil
	}
	return data, false, becomeOwner(data)
}

// storedSources returns the settings of a start without flags and variables.
func storedSources(data string) (*peerconf.SettingSources, error) {
	return peerconf.ReadSources(data, new(pflag.FlagSet), func(string) (string, bool) { return "", false })
}

func showConfig(c *cobra.Command, names []string) error {
	for _, name := range names {
		if err := peerconf.CheckSettingName(name); err != nil {
			return err
		}
	}

	data, answers, err := findPeerToConfigure(c)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(c.Context(), upsocket.RequestTimeout)
	defer cancel()
	var doc upsocket.Settings
	var sources *peerconf.SettingSources
	if answers {
		err = peerconf.UpClient(data).PostJSON(ctx, "config", struct{}{}, &doc)
	} else if sources, err = storedSources(data); err == nil {
		doc = upsocket.DescribeSettings(sources.Values(), sources, nil)
	}
	if err != nil {
		return err
	}

	doc.InEffect = answers
	if len(names) > 0 {
		maps.DeleteFunc(doc.Settings, func(name string, _ upsocket.Setting) bool { return name != names[0] })
	} else {
		secret := doc.Settings[peerconf.SecretSetting]
		hideSecret(&secret.SettingValue)
		hideSecret(secret.Pending)
		doc.Settings[peerconf.SecretSetting] = secret
	}
	return cli.PrintResult(c, doc, func(w io.Writer) { printSettings(w, doc) })
}

func hideSecret(v *peerconf.SettingValue) {
	if v != nil && peerconf.HookTarget(v.Text) != "" {
		v.Text = "(hidden)"
	}
}

func printSettings(w io.Writer, doc upsocket.Settings) {
	fmt.Fprintln(w, "NAME\tVALUE\tSOURCE")
	pending := false
	for _, name := range slices.Sorted(maps.Keys(doc.Settings)) {
		s := doc.Settings[name]
		remark := ""
		if peerconf.OnlyAtCreation(name) {
			remark = "; only for a new cluster"
		} else if s.Pending != nil {
			pending = true
			remark = "; not yet in effect: " + valueAndSource(*s.Pending)
		}
		fmt.Fprintf(w, "%s\t%s\t%s%s\n", name, valueText(s.SettingValue), sourceText(s.SettingValue), remark)
	}

	switch {
	case doc.Problem != "":
		fmt.Fprintf(w, "warning: the next start would fail: %s\n", doc.Problem)
	case !doc.InEffect:
		fmt.Fprintln(w, "note: no running peer has answered; these are the settings of its next start")
	case pending:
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
