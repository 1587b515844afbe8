package setup

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// rejoinQuestion has no flag, because the daemon makes each rejoin that needs no person.
var rejoinQuestion = &question{parse: parseSwitch}

// planRejoin precedes all topics on a survivor that does not rejoin by itself.
func (p *planner) planRejoin() {
	rejoin := p.rejoin
	recoverers := strings.Join(p.rejoin.By, " and ")
	p.printLine("\nThe drive was recovered, and goes on with %s.", recoverers)
	p.printLine("This machine has not rejoined it, because %s.", rejoin.Obstacle)

	defaultAnswer := yes
	if rejoin.Doubt != "" {
		defaultAnswer = no
		if rejoin.Doubt != rejoin.Obstacle {
			p.printLine("Also, %s.", rejoin.Doubt)
		}
	}

	if rejoin.HasOwnChanges() || rejoin.HasUnsent() {
		defaultAnswer = no
		if rejoin.Since != nil {
			p.printLine("Its own changes begin at %s.", rejoin.Since.Local().Format(time.DateTime))
		}
		if len(rejoin.Open) > 0 {
			p.printLine("%s", rejoin.OpenWarning())
		}
		p.printLine(
			"Files that only this machine has will not be on the drive. To keep them, answer no, and first run:")
		p.printLine("  %s", planStep{args: slices.Concat([]string{"dfsd", "stop"}, p.dataFlag)})
		p.printLine("  dfsd salvage %s --to DIR", cli.ShellQuote(p.dataDir))
		p.printLine("  %s", peerconf.StartCommand(p.dataDir))
	} else {
		p.printLine("As far as it can tell, the recovered drive has all its changes.")
	}

	if p.status.Self.Ready {
		defaultAnswer = no
		p.printLine("The old drive still works here. To keep that one, run \"dfsctl cluster rejoin --epoch %s\" on %s.",
			rejoin.Epoch, recoverers)
	}

	if !p.isInteractive() || !p.askYesNo(rejoinQuestion, defaultAnswer, "Rejoin the drive?") {
		p.err = cmp.Or(p.err, cli.Hint(fault.New("setup", fault.Refused, "this machine has not rejoined the drive"),
			"run dfsd setup in a terminal, and answer yes; or dfsctl cluster rejoin --yes"))
		return
	}
	p.addStep("use the recovered drive on this machine", "dfsctl", "cluster", "rejoin", "--yes")
	p.needsReread = true
}

// awaitSurvivors gives the named machines some time to rejoin after a recovery, so that their copies count.
func (r machineStateReader) awaitSurvivors(ctx context.Context, d *dialogue, names []string) {
	if len(names) == 0 {
		return
	}
	d.printLine("\nWaiting for %s to rejoin.", strings.Join(names, " and "))
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	client := admin.NewClient(r.dataDir)
	for len(names) > 0 && clock.Sleep(ctx, pollInterval) {
		status, _ := client.Status(ctx) // the next readState reports a lasting error
		for _, peer := range status.Peers {
			if i := slices.Index(names, peer.Name); i >= 0 && peer.State == cluster.Alive.String() {
				d.printLine("%s has rejoined.", peer.Name)
				names = slices.Delete(names, i, i+1)
			}
		}
	}
	for _, name := range names {
		d.printLine("%s has not rejoined yet. Run \"dfsd setup\" there.", name)
	}
}
