package setup

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	compareAfter = 2 * time.Second  // how long setup waits for the drive before it compares the survivors
	suspectAfter = 10 * time.Second // and how long before it offers a recovery
	pollInterval = 250 * time.Millisecond
)

// These questions have no flags: only a person can tell a dead machine from an unplugged one.
var (
	lostQuestion      = &question{parse: func(text string) (string, error) { return text, nil }}
	lostFilesQuestion = &question{parse: parseSwitch}
)

// awaitDrive reads the status once the drive works. It returns earlier, and sets s.recovery, if a person must decide on
// a recovery or a rejoin.
func (s *machineState) awaitDrive(ctx context.Context, client *admin.Client) (err error) {
	rejoinsByItself := false // the daemon restarts, because it rejoins by itself
	for began := time.Now(); ; {
		readyErr := client.Wait(ctx, "ready", "", compareAfter)
		s.status, err = client.Status(ctx)
		if s.status.Self.Removed {
			return nil
		}

		rejoin, _ := client.Rejoin(ctx, "", false) // refused unless there is another drive
		if rejoin.Obstacle != "" {
			s.recovery = &admin.Recovery{}
			s.rejoin = &rejoin
			return nil
		}
		if readyErr == nil {
			return err
		}

		rejoinsByItself = rejoinsByItself || rejoin.Recovered
		nextStep := s.status.Self.Next
		waitedTooLong := time.Since(began) >= suspectAfter
		switch r, err := client.Recover(ctx, false); {
		case err != nil || rejoinsByItself:
		case r.Rival != "" || len(r.Different) > 0:
			if waitedTooLong {
				return cli.Hint(readyErr, "%s", cmp.Or(nextStep, "dfsctl status"))
			}
		case len(s.missingVoters(r)) > 0 && (r.Newest != "" || (waitedTooLong && r.Refused == "" && !r.Unread)):
			s.recovery = &r
			return nil
		default:
			nextStep = r.Next
		}

		failed := fault.KindOf(readyErr) != fault.Timeout && waitedTooLong && !rejoinsByItself
		if failed || time.Since(began) > readyTimeout || !clock.Sleep(ctx, pollInterval) {
			return cli.Hint(readyErr, "%s; run setup again when the drive works", cmp.Or(nextStep, "dfsctl status"))
		}
	}
}

func (s machineState) missingVoters(r admin.Recovery) (names []string) {
	for _, peer := range s.status.Peers {
		if peer.Voter && slices.Contains(r.Unreachable, peer.Name) {
			names = append(names, peer.Name)
		}
	}
	return names
}

// mayBeLost reports whether a machine is away that keeps the drive going. Without a server, the spares do that.
func mayBeLost(peer admin.PeerStatus) bool {
	return peer.State == cluster.Dead.String() && (countsAsVoter(peer) || peer.Vote == "spare")
}

// readAbsentPeers previews the removal of each machine that may be lost.
func (s *machineState) readAbsentPeers(ctx context.Context, client *admin.Client) error {
	for _, peer := range s.status.Peers {
		if peer.ID != s.status.Self.ID && mayBeLost(peer) {
			r, err := client.RemovePeer(ctx, admin.RemoveAsk{Peer: peer.ID, DryRun: true})
			if err != nil {
				return err
			}
			s.absentPeers = append(s.absentPeers, r)
		}
	}
	return nil
}

// planRecovery precedes all topics while the drive lacks its voters.
func (p *planner) planRecovery() {
	if p.rejoin != nil {
		p.planRejoin()
		return
	}

	recovery := p.recovery
	missingVoters := p.missingVoters(*p.recovery)
	names := strings.Join(missingVoters, " and ")
	refuse := func(next string) {
		p.err = cmp.Or(p.err, cli.Hint(fault.New("setup", fault.Refused, "the drive waits for %s", names),
			"start %s; if that is impossible, %s", names, next))
	}

	p.printLine("\nThe drive has stopped. First try to start %s, and check the network: then nothing is lost.", names)
	if newest := p.otherPeers(func(x admin.PeerStatus) bool { return x.Name == recovery.Newest }); len(newest) > 0 {
		peer := newest[0]
		p.printLine("%s has the newest state of the drive, so a recovery must begin there. Leave this machine on.",
			peer.Name)
		if peer.Role == "admin" {
			refuse("run dfsd setup on " + peer.Name)
		} else {
			refuse("run dfsctl cluster recover on " + peer.Name + ", and then dfsd setup here")
		}
		return
	}

	if p.self().Role != "admin" || !slices.ContainsFunc(p.status.Peers, func(x admin.PeerStatus) bool {
		return !x.NoStore && !slices.Contains(recovery.Unreachable, x.Name)
	}) {
		p.printLine("This machine cannot recover it alone. If another one has survived, run setup there.")
		if !p.offerPutAside() {
			refuse("start a machine that stores copies and run dfsd setup on an admin's, or restore the backup")
		}
		return
	}

	lastWriteText := "this machine last heard of them"
	if recovery.Written != nil {
		lastWriteText = recovery.Written.Local().Format(time.DateTime)
	}
	if len(recovery.Survivors) > 0 {
		p.printLine("No other machine that answers has a newer state of the drive.")
	}
	p.printLine("This machine can restart the drive. Changes that others have made since %s would be lost.",
		lastWriteText)
	if text := recovery.Warning(); text != "" {
		p.printLine("%s.", text)
	}
	p.printLoss(recovery.LostBytes, recovery.Files)
	p.printBackupNote()
	for _, peer := range p.otherPeers(func(x admin.PeerStatus) bool {
		return !slices.Contains(missingVoters, x.Name)
	}) {
		if slices.Contains(recovery.Unreachable, peer.Name) {
			p.printLine("%s does not answer either. Start it first, because it may have newer changes.", peer.Name)
		} else {
			p.rejoiningPeers = append(p.rejoiningPeers, peer.Name)
		}
	}

	p.printLine("If a new drive has replaced this one already, run \"dfsd setup --join yes\" instead.")
	p.printLine("If %s still runs somewhere, there will be two drives, and they can never be merged.", names)
	for _, name := range missingVoters {
		if !p.confirmPeerLost(name) {
			refuse("run dfsd setup in a terminal, without --yes, and type the name")
			return
		}
	}

	p.addStep("restart the drive from this machine", "dfsctl", "cluster", "recover", "--yes")
	p.needsReread = true
}

// planAbsentPeers finds a lost machine beside a drive that works, as with three voters or after an interrupted
// recovery.
func (p *planner) planAbsentPeers() {
	for _, removal := range p.absentPeers {
		if p.isInteractive() && !p.joinsDrive && !slices.Contains(p.lostPeers, removal.Name) {
			p.printLine("\n%s is offline. First try to start it, and check the network.", removal.Name)
			p.printLoss(removal.LostBytes, removal.Files)
			p.confirmPeerLost(removal.Name)
		}
	}
}

func (p *planner) printLoss(bytes int64, files []string) {
	if bytes == 0 {
		p.printLine("The machines that answer have all data of the files that they know.")
		return
	}
	p.printLine("%s exist only on machines that do not answer, as in:", cluster.FormatBytes(bytes))
	for _, name := range files {
		p.printLine("  %s", cli.Printable(name))
	}
}

// confirmPeerLost reports whether a person has typed the name of a machine, and then notes it as lost.
func (p *planner) confirmPeerLost(name string) bool {
	if !p.isInteractive() {
		return false
	}
	text, typed := p.ask(questionWithDefault{lostQuestion,
		"To remove " + name + ", type its name.\nWhich machine is lost for good?",
		none, func(text string) error {
			if text != name && !meansAnswer(text, no) {
				return invalidError("write %s, or none", name)
			}
			return nil
		}})
	if !typed || text != name {
		return false
	}
	p.lostPeers = append(p.lostPeers, name)
	return true
}

// planRemoval is the last topic, because a member can still rejoin.
func (p *planner) planRemoval() {
	atRisk := slices.DeleteFunc(slices.Clone(p.absentPeers), func(r admin.Removal) bool {
		return r.LostBytes == 0 || !slices.Contains(p.lostPeers, r.Name)
	})
	if !p.confirmSurvivorsLost(atRisk) {
		return
	}

	for _, removal := range atRisk {
		p.printLine("\nNo surviving machine has %s of the data that was on %s, as in:",
			cluster.FormatBytes(removal.LostBytes), removal.Name)
		for _, name := range removal.Files {
			p.printLine("  %s", cli.Printable(name))
		}
		if !p.askYesNo(lostFilesQuestion, no,
			"They can return only from the lost disks, or a backup.\nDiscard these files?") {
			p.printLine("%s stays a member. To discard the files later: dfsctl peer remove %s --force-lost",
				removal.Name, removal.Name)
			p.printLine("A new machine can join meanwhile.")
			return
		}
	}

	for _, name := range p.lostPeers {
		p.printLine(
			"\nOnly %s had its phone logins and links, its Samba shares, its synced folders' settings, its alert,\n"+
				"and its backups' passwords and rules. They cannot return: set them up again on the new machine.", name)
		p.printLine("If it works again after all, \"dfsd salvage\" there copies its newer files out.")
		if len(atRisk) > 0 {
			p.addStep("remove the lost machine, and discard its files", "dfsctl", "peer", "remove", name,
				"--force-lost")
		} else {
			p.addStep("remove the lost machine, unless only it has some data", "dfsctl", "peer", "remove", name)
		}
	}
}

// confirmSurvivorsLost reports whether the user has given up each absent machine that may have the data at risk.
func (p *planner) confirmSurvivorsLost(atRisk []admin.Removal) bool {
	for _, removal := range atRisk {
		for _, name := range removal.Survivors {
			if slices.Contains(p.lostPeers, name) {
				continue
			}
			p.printLine("\nSome files of %s cannot be read yet. %s may have them, but is off or has not rejoined.",
				removal.Name, name)
			if !p.confirmPeerLost(name) {
				p.printLine("Start %s, and run \"dfsd setup\" there. Then run it here again, to remove %s.", name,
					removal.Name)
				return false
			}
		}
	}
	return true
}
