// Package setup is the command `dfsd setup`. It changes nothing itself, and only runs other commands that it has shown.
//
// A round has three parts: readState reads the state, a planner turns the state and the answers into steps, and execute
// runs them. The planner does no input or output. A new drive needs one round. A machine that joins needs more, because
// it learns the drive's state only as a member. Nothing is stored between runs, so a run may end at any point.
package setup

import (
	"context"
	"os"
	"runtime"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/cmd/internal/host/systemd"
	"dfs/net/fault"
)

// TaskCheck says why the running peer in dataDir cannot run tasks, or returns "".
type TaskCheck func(ctx context.Context, dataDir string, hasTaskGroup bool) string

// Command returns `dfsd setup`. findData returns the data directory of the peer that service runs, or would run.
func Command(service systemd.Service, findData func(*cobra.Command) (string, error), check TaskCheck) *cobra.Command {
	c := &cobra.Command{
		Use:   "setup",
		Short: "set up the drive on this machine interactively",
		Long: `Set up the drive on this machine by answering a few questions. Setup shows the commands that it plans,
and runs them once you agree.

It covers the service, joining, the disk, voting, users and their directories, snapshots, an alert and a backup. Start
on the machine that is always on. The command needs Linux; without root, it creates a drive for one user.

If the server is permanently lost, run setup on a surviving machine and then on the new one. It abandons a machine
only after you type its name. Other survivors rejoin automatically, or setup offers to rejoin them.

You can run setup again at any time. It then defaults to the current values, but offers directories to new accounts,
and offers to take over a backup whose machine is gone. Each flag answers one question, and --yes accepts the defaults
for the rest.`,
		Example: `  sudo dfsd setup
  sudo dfsd setup --yes --people ann,bob --backup /mnt/usb/backup --keep 30 --password-file FILE
  sudo dfsd setup --yes --token-file FILE --map-accounts yes`,
		Args: cobra.NoArgs,
	}

	c.Flags().String("data", "", "the peer's data directory (default: that of dfsd service install)")
	c.Flags().Bool("yes", false, "accept the defaults and run the plan, without prompting")
	c.Flags().Bool("dry-run", false, "show the plan, and change nothing")
	for _, q := range questions {
		c.Flags().String(q.flag, "", q.usage)
	}
	human.TimeOfDay.OrOff(off).ApplyTo(c.Flags(), backupTimeQuestion.flag)
	cli.GroupFlags(c.Flags(), []cli.FlagGroup{
		{Title: "General", Names: "yes dry-run data"},
		{Title: "This machine", Names: "machine mount store spare stay-readable file-managers run-tasks"},
		{Title: "Joining", Names: "join token-file invite map-accounts same-person"},
		{Title: "Users", Names: "people change-owners group share-existing tasks"},
		{Title: "Backups and alerts", Names: "snapshots backup at keep password-file restore alert-file test-alert"},
	})

	c.RunE = func(c *cobra.Command, _ []string) error {
		if runtime.GOOS != "linux" {
			return cli.Hint(fault.New("setup", fault.Unsupported, "it needs Linux"), "dfsd service install --help")
		}
		d, err := newDialogue(c)
		if err != nil {
			return err
		}
		data, err := findData(c)
		if err != nil {
			return err
		}
		return run(c.Context(), d, machineStateReader{service, data,
			c.Flags().Changed("data") || os.Getenv("DFS_DATA") != ""}, check)
	}
	return c
}

func run(ctx context.Context, d *dialogue, reader machineStateReader, checkTasks TaskCheck) error {
	p := newPlanner(d)
	changed := false
	if d.isInteractive() {
		d.printLine("Press Enter to accept the answer in brackets. Nothing changes before you have agreed to a plan.")
	}

	for {
		state, err := reader.readState(ctx)
		if err != nil {
			return err
		}
		if state.recovery != nil && changed { // the voters were there a moment ago
			return cli.Hint(fault.New("setup", fault.Unreachable, "the drive has stopped: %s",
				state.status.Self.Reason),
				"dfsctl status; when the drive works: %s", p.resumeCommand())
		}
		if p.isDone() && state.recovery == nil {
			if state.running && state.settings["plane"] != off {
				state.taskNote = checkTasks(ctx, state.dataDir, state.settings["task-group"] != "")
			}
			d.printSummary(state, changed)
			return nil
		}

		steps, err := p.plan(state)
		reader.dataDir = p.dataDir
		if err == nil && len(steps) > 0 {
			d.showPlan(steps, p.isDone())
			if d.dryRun {
				return nil
			}
			if err = d.confirm(); err == nil {
				changed = true
				err = execute(ctx, d, steps)
			}
		}

		if err != nil && changed {
			return cli.Hint(err, "to continue with the same answers: %s", p.resumeCommand())
		} else if err != nil {
			return err
		}

		reader.awaitSurvivors(ctx, d, p.rejoiningPeers)
		p.rejoiningPeers = nil
	}
}
