package setup

import (
	"cmp"
	"slices"
	"strings"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli/human"
)

// Kinds of machines.
const (
	alwaysOn     = "always on"
	sometimesOff = "sometimes off"
	laptop       = "laptop"

	defaultCopies = 2
)

func parseKind(text string) (string, error) {
	switch strings.ReplaceAll(human.NormalizeWord(text), "-", " ") {
	case alwaysOn, "always", "server":
		return alwaysOn, nil
	case sometimesOff, "sometimes", "desktop":
		return sometimesOff, nil
	case laptop, "a laptop", "workstation", "a workstation":
		return laptop, nil
	case keep:
		return keep, nil
	}
	return "", invalidError("%q: write always on, sometimes off, laptop or workstation", text)
}

// currentKind returns the kind that the settings show, or keep if nobody has chosen one.
func (s machineState) currentKind() string {
	switch vote := s.settings["vote"]; {
	case vote == yes:
		return alwaysOn
	case human.IsOn(s.settings["no-store"]):
		return laptop
	case vote == no, vote == "spare":
		return sometimesOff
	}
	return keep
}

// chooseKind reports whether the answer was explicit. A script changes votes and storing only by its flags.
func (p *planner) chooseKind(defaultKind string) (explicit bool) {
	p.machineKind = keep
	if p.flagAnswer(kindQuestion) != "" || p.isInteractive() {
		p.machineKind, explicit = p.ask(questionWithDefault{kindQuestion,
			"The machines that are always on keep the drive going for the " +
				"others.\nIs this machine always on, sometimes off, or a laptop?", defaultKind, nil})
	}
	return explicit
}

// kindFlags asks a new machine for its kind, and returns the flags of its first start. So a machine that may go off
// never holds a vote that the others need, even if setup ends early.
func (p *planner) kindFlags() []string {
	if p.joinsDrive {
		p.chooseKind(sometimesOff)
	} else {
		p.chooseKind(alwaysOn)
	}
	flags := []string{"--vote", no}
	switch {
	case p.machineKind == keep:
		return nil
	case p.machineKind == alwaysOn && p.settings["zone"] == "":
		flags = []string{"--vote", yes, "--zone", p.host}
	case p.machineKind == alwaysOn:
		flags = []string{"--vote", yes}
	case p.machineKind == sometimesOff && p.createsDrive:
		flags = []string{"--vote", "spare"}
	case p.machineKind == laptop && p.joinsDrive:
		return append(flags, "--no-store")
	}
	if p.hasPendingToken && human.IsOn(p.settings["no-store"]) { // from an earlier answer
		flags = append(flags, "--no-store=false")
	}
	return flags
}

// planKind derives a member's vote and storing from its kind, and from the other members.
func (p *planner) planKind() {
	self := p.self()
	if !p.running || self.Far != nil {
		return
	}
	if p.machineKind == "" && len(p.lostPeers) > 0 && p.currentKind() != keep && p.flagAnswer(kindQuestion) == "" {
		return
	}
	if (p.machineKind == "" && !p.chooseKind(p.currentKind())) || p.machineKind == keep {
		return
	}

	vote := no
	storesData := true
	zone := self.Zone
	if p.machineKind == alwaysOn {
		// a witness stays one
		vote = yes
		storesData = !self.NoStore || self.Vote != yes
	} else if p.machineKind == laptop {
		storesData = p.shouldLaptopStore()
	} else if p.flagAnswer(spareQuestion) != no && (self.Vote == "spare" || len(p.otherPeers(countsAsVoter)) == 0) {
		vote = "spare"
	}

	if p.machineKind == alwaysOn && zone == "" {
		zone = p.host
	} else if p.machineKind != alwaysOn && self.Vote == yes && zone == p.host {
		p.addStep("share a zone with the machines that go off", "dfsd", "config", "unset", "zone")
	}

	var changes []string
	if vote != self.Vote && self.Role == "admin" {
		changes = append(changes, "vote", vote)
	}
	if storesData == self.NoStore {
		changes = append(changes, "no-store", switchText(!storesData))
	}
	if zone != self.Zone {
		changes = append(changes, "zone", zone)
	}
	if len(changes) > 0 {
		p.addStep("keep the vote and a copy on the machines that are always on",
			slices.Concat([]string{"dfsd", "config", "set"}, changes)...)
	}
}

// planRunTasks asks a laptop whether it runs tasks, if another machine could. The default is the present setting.
func (p *planner) planRunTasks() {
	isLaptop := p.machineKind == laptop && len(p.status.Peers) > 1 && len(p.lostPeers) == 0
	if p.settings["plane"] == off || (!isLaptop && p.flagAnswer(runTasksQuestion) == "") {
		return
	}
	enabled := p.settings["task-cpus"] != "0" && !human.IsOff(p.settings["task-cpus"])
	wanted := p.askYesNo(runTasksQuestion, switchText(enabled),
		"Tasks from other machines drain a battery, and are interrupted when the lid closes.\n"+
			"Should this machine run tasks?")
	switch {
	case wanted && !enabled:
		p.addStep("run tasks on this machine", "dfsd", "config", "set", "task-cpus", "all")
	case enabled && !wanted:
		p.addStep("leave tasks to the other machines", "dfsd", "config", "set", "task-cpus", "0")
	}
}

// planInotify offers the setting inotify on the machines at which people sit.
func (p *planner) planInotify() {
	isPersonalMachine := (p.machineKind == sometimesOff || p.machineKind == laptop) && len(p.lostPeers) == 0
	if p.mount == "" || (!isPersonalMachine && p.flagAnswer(fileManagersQuestion) == "") {
		return
	}
	enabled := cmp.Or(p.settings["inotify"], off) != off
	wanted := p.askYesNo(fileManagersQuestion, switchText(enabled),
		"File managers can refresh when another machine changes a file, "+
			"at the cost of a slower \"git status\".\nShow changes from other machines in file managers right away?")
	switch {
	case wanted && !enabled:
		p.addStep("notify file managers of changes from other machines", "dfsd", "config", "set", "inotify", "watched")
	case enabled && !wanted:
		p.addStep("notify file managers of local changes only", "dfsd", "config", "set", "inotify", off)
	}
}

// planReadWhenCutOff offers when-cut-off read to a new desktop with copies. During an outage, a lock can prevent that
// change.
func (p *planner) planReadWhenCutOff() {
	newDesktop := p.joinsDrive && p.machineKind == sometimesOff
	if p.mount == "" || (!newDesktop && p.flagAnswer(readableQuestion) == "") {
		return
	}
	enabled := p.settings["when-cut-off"] == "read"
	wanted := p.askYesNo(readableQuestion, switchText(enabled),
		"Without the server, this machine can still show its own copies, "+
			"read-only.\nRecent files may then be outdated or missing.\n"+
			"Should the drive stay readable while the server is off?")
	switch {
	case wanted && !enabled:
		p.addStep("show the last known files while the server is off", "dfsd", "config", "set", "when-cut-off", "read")
	case enabled && !wanted:
		p.addStep("give errors while the server is off", "dfsd", "config", "set", "when-cut-off", "fail")
	}
}

// shouldLaptopStore asks whenever the drive could have fewer copies without this machine.
func (p *planner) shouldLaptopStore() bool {
	const question = "\nShould this machine store copies?"
	switch others := len(p.otherPeers(isNearStoringPeer)); {
	case others == 0:
		return true
	case others < max(defaultCopies, p.status.Cluster.Copies):
		return p.askYesNo(storeQuestion, switchText(p.joinsDrive || !p.self().NoStore),
			"Without this machine, files have fewer copies: only %d."+question, others)
	case !p.self().NoStore:
		return p.askYesNo(storeQuestion, yes,
			"Without this machine, no directory can have more than %d copies or shards."+question, others)
	}
	return p.flagAnswer(storeQuestion) == yes
}

func isNearStoringPeer(peer admin.PeerStatus) bool { return !peer.NoStore && peer.Far == nil }

func countsAsVoter(peer admin.PeerStatus) bool {
	return peer.Role == "admin" && (peer.Vote == yes || (peer.Vote == "auto" && isNearStoringPeer(peer)))
}

// otherPeers returns the other members that match, without those that the user has given up.
func (p *planner) otherPeers(match func(admin.PeerStatus) bool) []admin.PeerStatus {
	return slices.DeleteFunc(slices.Clone(p.status.Peers), func(peer admin.PeerStatus) bool {
		return peer.ID == p.status.Self.ID || slices.Contains(p.lostPeers, peer.Name) || !match(peer)
	})
}

// undeclaredPeers returns the machines of unknown kind, if that matters: of three or more, they may hold a vote or all
// copies of a file while the others expect to go on.
func (s machineState) undeclaredPeers() (names []string) {
	storingPeers := 0
	anyDeclared := false
	for _, peer := range s.status.Peers {
		if isNearStoringPeer(peer) {
			storingPeers++
		}
		anyDeclared = anyDeclared || peer.Vote != "auto"
		if peer.Vote == "auto" && countsAsVoter(peer) {
			names = append(names, peer.Name)
		}
	}
	if storingPeers <= defaultCopies || !anyDeclared {
		return nil
	}
	return names
}
