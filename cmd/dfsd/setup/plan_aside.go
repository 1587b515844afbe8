package setup

import (
	"cmp"
	"context"
	"path"

	"dfs/cluster/admin"
	"dfs/cluster/datadir"
	"dfs/cluster/identity"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
)

const (
	asideAnswer    = "aside"
	unsentShownMax = 20
)

// asideQuestion has no flag, and takes no yes: only a person can know that a drive is over.
var asideQuestion = &question{parse: func(text string) (string, error) {
	switch word := human.NormalizeWord(text); {
	case word == asideAnswer:
		return asideAnswer, nil
	case word == keep, meansAnswer(text, no):
		return keep, nil
	}
	return "", invalidError("write aside, or keep")
}}

// formerMemberState is the state of a member whose drive may be over.
type formerMemberState struct {
	removed     bool               // it has left, or the others have removed it
	unsentFiles *admin.UnsentFiles // nil: the peer does not run, or its drive works
}

// readOldDrive completes the state of a peer that runs, but does not serve.
func (s *machineState) readOldDrive(ctx context.Context, client *admin.Client) {
	unsent := client.UnsentFiles(ctx)
	s.formerMemberState = formerMemberState{s.status.Self.Removed, &unsent}
}

// planStoppedDrive precedes all topics, because they need a drive that works.
func (p *planner) planStoppedDrive() {
	stopped := p.recovery != nil || (p.isMember && !p.running)
	switch {
	case p.removed:
		p.printLine("\nThis machine is no longer a member of its drive. It can join again.")
		p.requirePutAside(fault.New("setup", fault.Refused, "this machine has left its drive, or was removed"))
	case stopped && p.hasForeignToken():
		p.printLine("\nThe token is of another drive. This machine's own drive does not run.")
		p.requirePutAside(errOtherDrive)
	case p.recovery != nil && p.rejoin == nil && p.flagAnswer(joinQuestion) == yes:
		p.printLine("\nThis machine's drive has stopped. To recover it, run setup without --join.")
		p.requirePutAside(fault.New("setup", fault.Refused, "this machine still belongs to a drive that has stopped"))
	case p.recovery != nil:
		p.planRecovery()
	}
}

var errOtherDrive = fault.New("setup", fault.Conflict, "this machine belongs to another drive than the token")

func (p *planner) hasForeignToken() bool {
	token, err := identity.ParseToken(p.flagAnswer(tokenQuestion))
	return err == nil && token.Cluster != p.cluster
}

// requirePutAside ends setup with the refusal, unless a person puts the drive aside.
func (p *planner) requirePutAside(refusal error) {
	if !p.offerPutAside() {
		p.err = cmp.Or(p.err, cli.Hint(refusal,
			"if you no longer need the old drive, run this command in a terminal, without --yes, and type aside"))
	}
}

// offerPutAside reports whether a person has chosen to join another drive. It asks for the token before the old drive
// is touched.
func (p *planner) offerPutAside() bool {
	p.printLine("\nIf you no longer need the old drive, setup can put it aside and join the new one.\n"+
		"Nothing is deleted: this machine's data and settings move to %s.", path.Join(p.dataDir, datadir.OldDrives))
	if p.unsentFiles != nil {
		p.printLine("%s", p.unsentFiles.Describe(unsentShownMax))
	}
	p.printLine("Setup then names the unsent files, and the command that copies them out.")
	if !p.isInteractive() {
		return false
	}

	text, _ := p.ask(questionWithDefault{asideQuestion,
		"To put the old drive aside and join another one, type aside.\n" +
			"What should happen to the old drive?", keep, nil})
	if text != asideAnswer {
		return false
	}

	p.askForToken()
	p.addStep("stop the peer, and put the old drive aside", "dfsd", "leave", "--put-aside", "--yes")
	p.oldMount = cmp.Or(p.status.Self.Mount, p.mount)
	p.switchesDrive = true
	p.needsReread = true
	return true
}
