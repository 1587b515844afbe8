package setup

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"dfs/cluster/admin"
	"dfs/cluster/datadir"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerdir"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/mountinfo"
)

// keptDataQuestion has no flag of its own: a script names the directory in --data.
var keptDataQuestion = &question{parse: func(text string) (string, error) {
	if meansAnswer(text, no) {
		return none, nil
	}
	return diskQuestion.parse(text)
}}

// findOldDataDirs returns the data directories that may have outlived an installation. It searches the top of each
// local disk, and the further directories.
func findOldDataDirs(mounts []mountinfo.Mount, extraDirs ...string) (dirs []string) {
	searchRoots := extraDirs
	nonLocalMounts := map[string]bool{}
	for _, m := range mounts {
		nonLocalMounts[m.Point] = !isLocalDisk(m) // access to such a mount may hang
		if isLocalDisk(m) {
			searchRoots = append(searchRoots, m.Point)
		}
	}

	var seen []os.FileInfo
	addIfDataDir := func(dir string) {
		if nonLocalMounts[dir] {
			return
		}
		info, err := os.Lstat(dir)
		repeated := slices.ContainsFunc(seen, func(other os.FileInfo) bool { return os.SameFile(info, other) })
		if err == nil && !repeated && isPrivate(info) && hasStoppedMember(dir) {
			dirs = append(dirs, dir)
			seen = append(seen, info)
		}
	}
	for _, top := range slices.DeleteFunc(searchRoots, func(top string) bool { return nonLocalMounts[top] }) {
		addIfDataDir(top)
		entries, _ := os.ReadDir(top) // --data can still name a directory in it
		for _, e := range entries {
			addIfDataDir(filepath.Join(top, e.Name()))
		}
	}
	return dirs
}

// isPrivate reports whether only this user can write a directory. The settings in a data directory name commands.
func isPrivate(info os.FileInfo) bool {
	return info.IsDir() && int(newFolderAccess(info).uid) == os.Geteuid() && info.Mode()&0o022 == 0
}

// isUntrustedDir reports whether another user could have made a private directory, or could replace it. Owners prove
// nothing on a stick or an image that a user has mounted, and such mounts are always nosuid.
func isUntrustedDir(mounts []mountinfo.Mount, data string) bool {
	data, err := filepath.EvalSymlinks(data)
	if err != nil || slices.Contains(strings.Split(mountinfo.Containing(mounts, data).Options, ","), "nosuid") {
		return true
	}
	for dir := data; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		info, err := os.Lstat(dir)
		if err != nil {
			return true
		}
		owner := int(newFolderAccess(info).uid)
		writableByOthers := info.Mode()&0o022 != 0 && info.Mode()&os.ModeSticky == 0
		if writableByOthers || (owner != 0 && owner != os.Geteuid()) {
			return true
		}
	}
	return false
}

func hasStoppedMember(data string) bool {
	_, err := os.Lstat(filepath.Join(peerdir.Identity(data).Path, "cluster.json")) // a start reports any damage
	return err == nil && !peerdir.IsRunning(data) && !wasRemoved(data)
}

func wasRemoved(data string) bool {
	return datadir.FarewellText(data) != "" || datadir.RemovalOf(data) != nil
}

// planOldDataDir precedes the questions for a new peer, whose defaults would leave the old one's data behind.
func (p *planner) planOldDataDir() {
	if len(p.oldDataDirs) == 0 || p.switchesDrive {
		return
	}

	p.printLine("\nThis machine has the data of a drive already, as after a reinstall:")
	for _, data := range p.oldDataDirs {
		p.printLine("  %s", cli.Printable(data))
		if slices.Contains(p.untrustedDirs, data) {
			p.printLine(
				"    Another user may have put it there. Use it only if you know it: its settings can run commands.")
		}
	}

	if !p.isInteractive() {
		if p.flagAnswer(joinQuestion) == "" && p.flagAnswer(tokenQuestion) == "" {
			p.err = cli.Hint(fault.New("setup", fault.Refused, "a new drive would lack these files"),
				"add --data %s to keep using them, or --join no for a new drive", cli.ShellQuote(p.oldDataDirs[0]))
		}
		return
	}

	fallback := ""
	if len(p.oldDataDirs) == 1 && len(p.untrustedDirs) == 0 { // of several, one may be an outdated copy
		fallback = p.oldDataDirs[0]
	}
	data, _ := p.ask(questionWithDefault{keptDataQuestion,
		"Answer none to start from scratch, or if another machine runs with a copy of it.\n" +
			"Which data should this machine use?", fallback, p.checkOldDataDir})
	if p.err == nil && data != none {
		p.dataDir = data
		p.needsReread = true
	}
}

func (p *planner) checkOldDataDir(data string) error {
	switch {
	case data == none:
	case !slices.Contains(p.oldDataDirs, data):
		return invalidError("write one of these directories, or none")
	case isRemovableMount(filepath.Dir(data)):
		return invalidError("this disk is absent until somebody logs in; mount it below /srv by /etc/fstab, and run " +
			"setup again")
	}
	return nil
}

// isAbsentWithOwnName reports whether an absent member has the name that this machine asked for. It may be this machine
// before a reinstall.
func (s machineState) isAbsentWithOwnName(peer admin.PeerStatus) bool {
	host, _, _ := strings.Cut(s.host, ".")
	return peer.ID != s.status.Self.ID && peer.Name == cmp.Or(s.settings["name"], host) &&
		peer.State != cluster.Alive.String()
}
