package setup

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"dfs/cluster/people"
	"dfs/cmd/internal/cli"
)

const (
	defaultGroup = "family"
	defaultGID   = 2000 // far from the numbers that new accounts get
	firstUserGID = 1000 // lower numbers give rights on the machine

	conflictsShownMax = 4
)

// memberQuestion has no flag of its own: a script names the person in --people.
var memberQuestion = &question{parse: parseSwitch}

// planIDMapping translates this machine's accounts. It comes before planPeople, which needs their names on the drive,
// and again after it, because a new group may not have got the drive's number.
func (p *planner) planIDMapping() {
	fixes := people.FixesOf(p.status.Self.Name, p.logins.Fixes)
	if len(fixes) == 0 || p.hasUnmappedAccounts {
		return
	}
	if settings := p.chooseMaps(p.logins.Conflicts, fixes); settings != nil {
		p.addStep("map this machine's UIDs and GIDs to those on the drive",
			append([]string{"dfsd", "config", "set"}, settings...)...)
		p.needsReread = true
	}
}

// mapFlags returns the flags without which the join would be refused for swapped people. So their numbers are right
// before the drive is mounted.
func (p *planner) mapFlags() []string {
	if p.err != nil {
		return nil
	}
	swap := p.findSwap(p.token)
	if swap == nil {
		return nil
	}

	settings := p.chooseMaps(swap.Conflicts, swap.Fixes)
	if settings == nil {
		settings = swap.OffSetting()
	}
	return people.AsFlags(settings)
}

// chooseMaps returns the names and values of the settings that translate this machine's accounts, or nil if the user
// declines.
func (p *planner) chooseMaps(conflicts []people.Conflict, fixes []people.Fix) []string {
	p.printLine("\nFiles are owned by UID and GID, and these differ between the machines, as in:")
	for _, c := range conflicts[:min(len(conflicts), conflictsShownMax)] {
		p.printLine("  %s", c.Text)
	}
	if p.isMember {
		p.printLine("Files that these accounts have already stored on the drive keep their IDs, and may need a chown.")
	}
	p.hasUnmappedAccounts = !p.askYesNo(mapQuestion, p.defaultMapAnswer(),
		"Map this machine's user IDs to those on the drive?")
	if p.hasUnmappedAccounts {
		return nil
	}

	answers := map[bool]bool{}
	settings := people.ChooseSettings(fixes, func(guess string) bool {
		isTrue := p.askYesNo(samePersonQuestion, no, "Is it true that %s?", guess)
		answers[isTrue] = true
		return isTrue
	})
	if len(answers) > 1 { // one flag cannot repeat different answers, so a resumed setup asks again
		delete(p.answers, samePersonQuestion)
	}
	return settings
}

// defaultMapAnswer returns the default of mapQuestion. A person gets none if a number means two people, because then
// neither answer is harmless.
func (p *planner) defaultMapAnswer() string {
	switch {
	case p.joinsDrive:
		return ""
	case !p.isInteractive():
		return no
	case slices.ContainsFunc(p.logins.Conflicts, func(c people.Conflict) bool { return c.Shared }):
		return ""
	}
	return yes
}

func (p *planner) planPeople() {
	if !p.isMultiUser() || !p.canAdminister() {
		return
	}
	if p.hasUnmappedAccounts {
		p.printLine("Setup skips people and folders until the UIDs and GIDs agree.")
		return
	}

	var loginNames, defaults []string
	for _, account := range p.accounts {
		if account.canLogIn {
			loginNames = append(loginNames, account.name)
		}
		if (p.createsDrive && account.canLogIn) || p.folders[account.folder].isDir {
			defaults = append(defaults, account.name)
		}
	}
	newNames := p.offerNewAccounts()
	defaults = append(defaults, newNames...)

	list := func(names []string) string { return cmp.Or(strings.Join(names, ","), none) }
	allHaveFolders := !slices.ContainsFunc(loginNames, func(name string) bool {
		return !slices.Contains(defaults, name)
	})
	_, explicit := p.askUnlessKnown(allHaveFolders, questionWithDefault{peopleQuestion,
		"Accounts of this machine: " + list(loginNames) + ".\nWho gets a private folder?", list(defaults),
		p.choosePeople})
	p.addsMissingFolders = explicit || p.createsDrive || p.joinsDrive
	if len(p.people) > 0 {
		p.planGroup()
	}
	p.addsMissingFolders = p.addsMissingFolders || len(newNames) > 0
}

// offerNewAccounts returns the accounts without a folder that are younger than all with one. Older ones were left out
// on purpose. Only a person gets this offer; a script is told how to name them.
func (p *planner) offerNewAccounts() (names []string) {
	var youngest int64
	for _, a := range p.accounts {
		if p.folders[a.folder].isDir {
			youngest = max(youngest, p.knownSince[a.name])
		}
	}
	if youngest == 0 || p.keepsDriveSettings() || p.flagAnswer(peopleQuestion) != "" {
		return nil
	}

	for _, a := range p.accounts {
		if _, exists := p.folders[a.folder]; !exists && a.canLogIn && p.knownSince[a.name] > youngest {
			names = append(names, a.name)
		}
	}
	if len(names) > 0 && !p.isInteractive() {
		p.printLine("New accounts have no folder. To change that: dfsd setup --people %s", strings.Join(names, ","))
		return nil
	}
	return names
}

func (p *planner) choosePeople(names string) error {
	p.people = nil
	if names == none {
		return nil
	}
	for name := range strings.SplitSeq(names, ",") {
		i := slices.IndexFunc(p.accounts, func(a localAccount) bool { return a.name == name })
		if i < 0 {
			i = slices.IndexFunc(p.accounts, func(a localAccount) bool { return strings.EqualFold(a.name, name) })
		}
		if i < 0 {
			if a, ok := p.findPerson(name); ok {
				i = len(p.accounts)
				p.accounts = append(p.accounts, a)
			}
		}

		switch {
		case i < 0:
			return invalidError("no person has the account %q here; create it with adduser, and run setup again", name)
		case p.accounts[i].folder == sharedFolder:
			return invalidError("the account %s has the name of the shared folder; leave it out", name)
		case !slices.ContainsFunc(p.people, func(a localAccount) bool { return a.uid == p.accounts[i].uid }):
			p.people = append(p.people, p.accounts[i])
		}
	}
	return nil
}

func (p *planner) planGroup() {
	defaultAnswer := none
	gid := uint32(defaultGID)
	if p.sharedFolderGroup != nil {
		gid = p.sharedFolderGroup.gid
		if p.sharedFolderGroup.name != "" && p.checkGroup(p.sharedFolderGroup.name) == nil {
			defaultAnswer = p.sharedFolderGroup.name
		}
	} else if p.createsDrive && len(p.people) > 1 {
		defaultAnswer = defaultGroup
	}

	name, explicit := p.askUnlessKnown(p.sharedFolderGroup == nil || defaultAnswer != none,
		questionWithDefault{groupQuestion,
			"Which group of these people shares " + p.drivePath(sharedFolder) + "?", defaultAnswer, p.checkGroup})
	if name == none && explicit && p.sharedFolderGroup != nil {
		p.printLine("The folder stays shared. \"dfsctl shared remove\" ends that.")
	}

	actualGID, exists := p.findGroup(name)
	p.addsMissingFolders = p.addsMissingFolders || explicit
	if name == none || p.err != nil {
		return
	}

	var newMembers []localAccount
	for _, account := range p.people {
		isMember := exists && slices.Contains(account.groups, actualGID)
		if !isMember && (p.addsMissingFolders || p.askAddToGroup(account, name)) {
			newMembers = append(newMembers, account)
		}
	}
	p.addsMissingFolders = p.addsMissingFolders || len(newMembers) > 0
	if !exists && !p.addsMissingFolders {
		p.printLine("This machine has no group %s. To create it: dfsd setup --group %[1]s", name)
		return
	}

	p.sharedGroup = name
	if !exists {
		// The wanted number may be taken on this machine or on the drive, so the next free one is used.
		for actualGID = gid; p.isGIDTaken(actualGID); {
			actualGID++
		}
		p.addStep("create the group", "groupadd", "-g", fmt.Sprint(actualGID), name)
		p.needsReread = len(p.status.Peers) > 1 && (p.sharedFolderGroup == nil || actualGID != gid)
	}

	for _, a := range newMembers {
		if _, local := p.groups[name]; exists && !local {
			p.printLine("Add %s to the group %s in your directory service.", a.name, name)
		} else {
			p.addStep("add the people to the group, from their next login on", "gpasswd", "-a", a.name, name)
		}
	}
	if _, local := p.groups[name]; local && len(newMembers) > 0 && len(p.status.Peers) > 1 && !p.joinsDrive {
		p.printLine("Each machine has its own group %s. So run this on the others, too: dfsd setup --people %s", name,
			accountNames(newMembers))
	}
}

func accountNames(accounts []localAccount) string {
	var names []string
	for _, a := range accounts {
		names = append(names, a.name)
	}
	return strings.Join(names, ",")
}

// askAddToGroup asks about a person who has a folder, but is not in the group. The account may be new, or shut out on
// purpose.
func (p *planner) askAddToGroup(a localAccount, group string) bool {
	problem := a.name + " cannot use " + p.drivePath(sharedFolder) + " on this machine."
	if !p.isInteractive() || p.keepsDriveSettings() {
		p.printLine("%s To change that: dfsd setup --people %s", problem, a.name)
		return false
	}
	return p.askYesNo(memberQuestion, yes, "%s\nAdd %s to the group %s?", problem, a.name, group)
}

func (p *planner) isGIDTaken(gid uint32) bool {
	return slices.Contains(slices.Collect(maps.Values(p.groups)), gid) || p.directoryHasGroup(gid) ||
		(p.sharedFolderGroup == nil && p.logins.Groups[gid] != "") || p.isOtherGroupsGID(gid)
}

func (p *planner) checkGroup(name string) error {
	gid, exists := p.findGroup(name)
	switch {
	case name == none:
	case exists && gid < firstUserGID:
		return invalidError("%s is a group of the system; choose another name, such as %s", name, defaultGroup)
	case p.sharedFolderGroup != nil && p.sharedFolderGroup.name != "" && name != p.sharedFolderGroup.name &&
		gid != p.sharedFolderGroup.gid:
		return invalidError("the group %s shares the folder already; dfsctl shared changes that",
			p.sharedFolderGroup.name)
	}
	return nil
}

func (p *planner) planFolders() {
	if len(p.people) == 0 || p.hasUnmappedAccounts {
		return
	}
	for _, account := range p.people {
		if account.fromDirectoryService && p.folders != nil {
			p.err = cmp.Or(p.err, p.statFolders(append(account.trashFolders(), account.folder)))
		}
		dir := p.drivePath(account.folder)
		switch f, exists := p.folders[account.folder]; {
		case !exists:
			p.addPrivateFolder("create the private folders", account, dir)
		case !f.isDir:
			p.printLine("%s is not a directory, and stays as it is.", dir)
		case f.uid != account.uid && p.askYesNo(ownersQuestion, no, "%s belongs to user %d. Give it to %s?", dir, f.uid,
			account.name):
			p.addStep("change the owner of the folder, but not of its files", "chown", "-h", account.name+":", dir)
		}
		if p.folders[account.folder].worldSearchable {
			p.printLine("%s is not private: others may enter it. To make it private: chmod 700 %s", dir,
				cli.ShellQuote(dir))
		}
	}

	p.planTrash()
	if p.sharedGroup != "" && p.sharedFolderGroup == nil {
		p.planSharedFolder()
	}
}

func (p *planner) addPrivateFolder(reason string, a localAccount, dir string) {
	p.addStep(reason, "install", "-d", "-m", "700", "-o", a.name, "-g", fmt.Sprint(a.gid), dir)
}

// planTrash reserves a trash for each person. Its name has this machine's number, which somebody else may have on
// another machine.
func (p *planner) planTrash() {
	const why = "let the desktop's trash work"
	if _, exists := p.folders[trashFolder]; !exists && p.addsMissingFolders {
		p.addStep(why, "mkdir", "-m", "1777", p.drivePath(trashFolder))
	} else if !exists {
		p.printLine("The desktop's trash needs %s. To create it: dfsd setup --people NAMES", p.drivePath(trashFolder))
	}
	if !p.addsMissingFolders {
		return
	}

	for _, account := range p.people {
		names := account.trashFolders()
		first, hasFirst := p.folders[names[0]]
		second, hasSecond := p.folders[names[1]]
		switch {
		case first.uid == account.uid, second.uid == account.uid:
		case !hasFirst: // not as root, because everybody can put a link there meanwhile
			p.addStep(why, "runuser", "-u", account.name, "--", "mkdir", "-m", "700",
				p.drivePath(names[0])).optional = true
		case !hasSecond:
			p.addPrivateFolder(why, account, p.drivePath(names[1]))
		default:
			p.printLine("The desktop's trash will not work for %s: two other people have the UID %d.", account.name,
				account.uid)
		}
	}
}

func (p *planner) planSharedFolder() {
	const why = "let the group read and change everything in the shared folder"
	dir := p.drivePath(sharedFolder)
	switch f, exists := p.folders[sharedFolder]; {
	case !exists:
		p.addStep(why, "mkdir", "-m", "770", dir)
		p.addStep(why, "dfsctl", "shared", "add", dir, "--group", p.sharedGroup)
	case !f.isDir:
		p.printLine("%s is not a directory, and stays as it is.", dir)
	case p.askYesNo(shareQuestion, no, "%s exists. Open all its files to %s, also private ones?", dir, p.sharedGroup):
		p.addStep(why, "dfsctl", "shared", "add", dir, "--group", p.sharedGroup, "--yes")
	}
}

func (p *planner) planTasks() {
	if p.sharedGroup == "" || p.hasUnmappedAccounts || (len(p.lostPeers) > 0 && p.flagAnswer(tasksQuestion) == "") {
		return
	}
	current := p.settings["task-group"]
	gid, exists := p.findGroup(p.sharedGroup)
	allowed := current == p.sharedGroup || (exists && current == fmt.Sprint(gid))
	switch wanted := p.askYesNo(tasksQuestion, switchText(allowed),
		"May they run programs on the other machines, as tasks?"); {
	case wanted && !allowed:
		p.addStep("let this group, and no other, run tasks", "dfsd", "config", "set", "task-group", p.sharedGroup)
	case allowed && !wanted:
		p.addStep("let only root run tasks", "dfsd", "config", "unset", "task-group")
	}
}
