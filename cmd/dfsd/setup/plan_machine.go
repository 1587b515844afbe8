package setup

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/fault"
)

// planUnfinishedJoin stops a service that still tries to join. Its success would outdate the next plan.
func (p *planner) planUnfinishedJoin() {
	if p.hasPendingToken && p.serviceEnabled && !p.isMember {
		p.steps = append(p.steps, planStep{
			reason: "cancel the earlier attempt to join",
			args:   []string{"dfsd", "service", "remove"},
		}) // it takes no --data
		p.joinsDrive = true
		p.needsReread = true
	}
}

func (p *planner) planService() {
	if p.isMember {
		if !p.running {
			p.installService("start the peer, now and at boot", "")
			p.needsReread = true
		}
		p.checkSameDrive()
		return
	}

	p.joinsDrive = p.switchesDrive || p.flagAnswer(tokenQuestion) != "" ||
		p.askYesNo(joinQuestion, switchText(p.hasPendingToken),
			"Begin on the machine that is always on: a drive of two machines works only while the first one runs.\n"+
				"After a reinstall, first mount the disk with the old data; or name it: dfsd setup --data DIR\n"+
				"Does the drive exist on another machine already?")
	p.createsDrive = !p.joinsDrive
	p.needsReread = p.joinsDrive
	if p.joinsDrive && !p.switchesDrive {
		p.askForToken()
	}

	flags := p.kindFlags()
	if !p.switchesDrive {
		p.chooseDisk()
	}
	p.mount, _ = p.ask(questionWithDefault{mountQuestion, "Where should the drive appear?", cmp.Or(p.oldMount, p.mount),
		func(point string) error { return p.checkMount(p.dataDir, point) }})
	flags = append([]string{"--mount", p.mount}, flags...)

	if p.joinsDrive {
		p.installService("join with the token, and store data in "+p.dataDir, p.token,
			slices.Concat([]string{"-"}, flags, p.mapFlags())...)
		return
	}

	if p.hasPendingToken {
		p.addStep("forget the earlier token", "rm", "-f", path.Join(p.dataDir, peerconf.TokenFile))
	}
	p.installService("create the drive, and store its data in "+p.dataDir, "", flags...)
}

func (p *planner) askForToken() {
	p.answers[joinQuestion] = yes
	p.token, _ = p.ask(questionWithDefault{tokenQuestion,
		"\"dfsctl token create\" on the other machine prints a new token.\n" +
			"Which token did setup print there?", "", checkToken})
}

func (p *planner) installService(reason, token string, args ...string) {
	if !p.lingerEnabled && !p.isMember {
		// Without a name, loginctl takes the owner of the session, who is somebody else after su or sudo.
		p.addStep("keep the peer running when you log out", "loginctl", "enable-linger", p.user).optional = true
	}
	if len(p.envVarNames) > 0 {
		reason += "; it also stores " + strings.Join(p.envVarNames, ", ")
	}
	p.addStep(reason, slices.Concat([]string{"dfsd", "service", "install"}, args)...).secret = token
}

// checkSameDrive lets a member repeat the flags of its first run, and refuses those that it cannot fulfil.
func (p *planner) checkSameDrive() {
	p.joinsDrive = p.flagAnswer(joinQuestion) == yes || p.flagAnswer(tokenQuestion) != "" || p.joinsDrive
	if p.hasForeignToken() {
		p.err = cli.Hint(errOtherDrive, "leave the token out, or see dfsd leave --help")
	}
	if point := p.flagAnswer(mountQuestion); point != "" && point != p.mount {
		p.err = cli.Hint(fault.New("setup", fault.Conflict, "it does not move an existing drive to %s", point),
			"dfsd config set mount %s", cli.ShellQuote(point))
	}
}

// planVote follows --spare, for one of two machines.
func (p *planner) planVote() {
	i := slices.IndexFunc(p.status.Peers, func(x admin.PeerStatus) bool { return x.ID != p.status.Self.ID })
	self := p.self()
	isSpare := p.settings["vote"] == "spare"
	if len(p.status.Peers) != 2 || self.Role != "admin" || (self.Voter && !isSpare) ||
		p.flagAnswer(spareQuestion) == "" {
		return
	}
	other := p.status.Peers[i].Name
	switch wanted := p.flagAnswer(spareQuestion) == yes; {
	case wanted && !isSpare:
		p.addStep("take the vote when "+other+" shuts down", "dfsd", "config", "set", "vote", "spare")
	case isSpare && !wanted && (p.answers[kindQuestion] == "" || p.machineKind == keep):
		// otherwise planKind has set the vote
		p.addStep("no longer take the vote", "dfsd", "config", "set", "vote", "auto")
	}
}

func (p *planner) planInvitation() {
	defaultAnswer := switchText(p.createsDrive || len(p.lostPeers) > 0)
	if p.canAdminister() && !p.joinsDrive && p.askYesNo(inviteQuestion, defaultAnswer, "Will another machine join?") {
		p.addStep("print a secret token for dfsd setup on that machine", "dfsctl", "token", "create", "--uses", "1")
	}
}
