package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cluster/people"
	"dfs/cmd/dfsd/setup"
	"dfs/cmd/dfsd/supervisor"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/fault"
)

// swapCheck returns the check that keeps a machine with swapped people from joining, or nil if it has no accounts to
// compare.
func swapCheck(cfg supervisor.DaemonConfig) (func(doc []byte) error, error) {
	if cfg.Token == "" {
		return nil, nil
	}
	own, err := people.JoinerLogins(cfg.MapUser, cfg.MapGroup, cfg.AllowOther)
	if err != nil || own.IsEmpty() {
		return nil, err
	}

	return func(doc []byte) error {
		err := people.FindSwap(doc, own)
		var swap *people.Swap
		if errors.As(err, &swap) {
			return cli.Hint(err, "%s", swapAdvice(swap, cfg))
		}
		return err
	}, nil
}

// mapSettings returns the values of the two ID mappings by name. A mapping that is not set is "".
func mapSettings(cfg peerconf.Config) map[string]string {
	return map[string]string{people.User.Setting(): cfg.MapUser, people.Group.Setting(): cfg.MapGroup}
}

// askForMapping asks on a terminal about accounts that have other people's IDs on the token's drive, and adds the
// resulting ID mapping to the flags of c. It never replaces a mapping that the user has set. Whatever it leaves open,
// swapCheck refuses.
func askForMapping(c *cobra.Command, cfg peerconf.Config, token string) error {
	if cli.TerminalOf(c.InOrStdin()) == nil || cli.TerminalOf(c.ErrOrStderr()) == nil {
		return nil
	}

	swap := setup.FetchSwap(c.Context(), token, cfg.MapUser, cfg.MapGroup, cfg.AllowOther)
	given := mapSettings(cfg)
	if swap == nil || slices.ContainsFunc(swap.Fixes, func(f people.Fix) bool { return given[f.Setting] != "" }) {
		return nil
	}

	settings := chooseMapping(c, swap)
	if c.Context().Err() != nil {
		return cli.Hint(fault.New("join", fault.Canceled, "interrupted; this machine has not joined"),
			"the same command, with the same token")
	}
	for setting := range slices.Chunk(settings, 2) {
		if err := c.Flags().Set(setting[0], setting[1]); err != nil {
			return fault.WrapKind("join", fault.Invalid, err)
		}
	}
	return nil
}

// chooseMapping returns the names and values of the settings that end a swap, or nil if the user wants none. The
// default answers give nobody access to more files.
func chooseMapping(c *cobra.Command, swap *people.Swap) []string {
	out := c.ErrOrStderr()
	fmt.Fprintf(out, "%s.\n", cli.PrintableText("On a drive, "+people.Describe(swap.Conflicts)))
	asFlags := func(settings []string) string { return strings.Join(people.AsFlags(settings), " ") }

	settings, _, guess := people.Settings(swap.Fixes)
	if guess == "" {
		if !cli.Confirm(c, "Map this machine's IDs to the drive's with "+asFlags(settings)+"?") {
			return nil
		}
		return settings
	}

	fmt.Fprintln(out, "Two names of one person share all their files, also private ones.")
	settings = people.ChooseSettings(swap.Fixes, func(guess string) bool {
		return c.Context().Err() == nil && cli.Confirm(c, "Is it true that "+guess+" under another name?")
	})
	if c.Context().Err() == nil {
		fmt.Fprintf(out, "joining with %s\n", asFlags(settings))
	}
	return settings
}

// swapAdvice lists the ways to join. Each command has a line of its own, so that it can be copied as a whole.
func swapAdvice(swap *people.Swap, cfg supervisor.DaemonConfig) string {
	advice := "this machine has not joined; type one of these commands, with the same token"
	addChoice := func(condition string, settings ...string) {
		values := mapSettings(cfg.Config)
		for setting := range slices.Chunk(settings, 2) {
			values[setting[0]] = setting[1]
		}

		advice += fmt.Sprintf("\n  %s:\n    %s", condition, cfg.JoinCommand)
		for _, name := range []string{people.User.Setting(), people.Group.Setting()} {
			if values[name] != "" {
				advice += " --" + name + " " + values[name]
			}
		}
	}

	ifDistinct, ifSame, guess := people.Settings(swap.Fixes)
	if guess != "" {
		addChoice("if "+guess+" under another name", ifSame...)
	}
	addChoice("if they are different people", ifDistinct...)
	addChoice("to let them use each other's files", swap.OffSetting()...)
	return advice
}

// repeatedJoinCommand returns the command that joins again with the same settings. It has placeholders for the secrets,
// because a service prints it into the system's journal.
func repeatedJoinCommand(c *cobra.Command, dataDir string, settings map[string]string) string {
	words := []string{"dfsd", "join", "TOKEN"}
	isDefaultData := peerconf.IsDefaultData(dataDir)
	if c.Name() == "up" && strings.Contains(peerconf.StartCommand(dataDir), "systemctl") {
		words = []string{"dfsd", "service", "install", "TOKEN"}
		isDefaultData = dataDir == admin.MachineData
	}
	if os.Geteuid() == 0 {
		words = slices.Insert(words, 0, "sudo")
	}

	if !isDefaultData {
		words = append(words, "--data", cli.ShellQuote(dataDir))
	}
	if c.Flags().Changed("unlock") {
		words = append(words, "--unlock="+c.Flag("unlock").Value.String())
	}
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		values := []string{settings[name]}
		switch name {
		case people.User.Setting(), people.Group.Setting(): // swapAdvice adds them
			continue
		case "on-event":
			values = []string{"COMMAND"}
		case "disk":
			values = strings.Split(settings[name], "\n")
		}
		for _, value := range values {
			words = append(words, "--"+name+"="+cli.ShellQuote(value))
		}
	}
	return strings.Join(words, " ")
}
