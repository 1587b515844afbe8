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
	"dfs/cmd/dfsd/supervisor"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
)

// swapCheck returns the check that keeps a machine with swapped people from joining, or nil if it needs none. Root's
// peer needs it even without a mount, because it answers the dfsctl of every user.
func swapCheck(cfg supervisor.DaemonConfig) func(doc []byte) error {
	servesOthers := os.Geteuid() == 0 || (cfg.AllowOther && cfg.Mount != "")
	if !servesOthers {
		return nil
	}

	return func(doc []byte) error {
		err := people.FindSwap(doc, people.IDs{}.Local(true).Undecided(cfg.MapUser, cfg.MapGroup))
		var swap *people.Swap
		if errors.As(err, &swap) {
			return cli.Hint(err, "%s", swapAdvice(swap, cfg.JoinCommand))
		}
		return err
	}
}

// swapAdvice lists the ways to join. Each command has a line of its own, so that it can be copied as a whole.
func swapAdvice(swap *people.Swap, joinCommand string) string {
	advice := "this machine has not joined; type one of these commands, with the same token"
	addChoice := func(condition string, settings ...string) {
		advice += fmt.Sprintf("\n  %s:\n    %s %s", condition, joinCommand, strings.Join(people.AsFlags(settings), " "))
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
