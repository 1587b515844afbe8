package setup

import (
	"fmt"
	"net"
	"slices"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/firewall"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/discover"
)

// printSummary describes the running peer at the end of a run.
func (d *dialogue) printSummary(s machineState, changed bool) {
	d.warnOfUnusedFlags()
	if changed {
		d.printLine("\nDone.")
	} else {
		d.printLine("\nNothing to change.")
	}
	if s.mount != "" {
		d.printLine("The drive is at %s. \"dfsctl status\" says what the next failure would cost.", s.mount)
	}

	_, port, _ := net.SplitHostPort(s.status.Self.Listen)
	tcp := port + "/tcp"
	udp := port + "/udp"
	beacons := fmt.Sprint(discover.Port, "/udp")
	d.printLine("A firewall must let in %s, %s and %s, and 7422/tcp if you serve phones.", tcp, udp, beacons)
	if command := firewall.OpenPortsCommand(tcp, udp, beacons); command != "" {
		d.printLine("  %s", command)
	}
	if s.taskNote != "" {
		d.printLine("note: %s", cli.PrintableText(s.taskNote))
	}
	d.warnOfGaps(s)
}

// warnOfGaps lists the protection that the drive still lacks.
func (d *dialogue) warnOfGaps(s machineState) {
	warn := func(applies bool, format string, args ...any) {
		if applies {
			d.printLine("warning: "+format, args...)
		}
	}
	storingPeers := slices.DeleteFunc(slices.Clone(s.status.Peers), func(x admin.PeerStatus) bool { return x.NoStore })
	warn(len(storingPeers) == 1, "all files are on one machine; run dfsd setup on a second one")
	warn(!s.serviceEnabled, "the peer does not start at boot; dfsd service install changes that")
	warn(s.serviceEnabled && !s.lingerEnabled,
		"the peer ends when you log out; loginctl enable-linger %s changes that, and "+
			"needs sudo on some systems", s.user)
	warn(len(s.logins.Conflicts) > 0, "accounts have different UIDs or GIDs on the machines, so people may get "+
		"each other's files (dfsd doctor)")
	warn(len(s.logins.Conflicts) == 0 && s.logins.LockedOut != "", "%s", s.logins.LockedOut)

	for _, peer := range s.logins.Unknown {
		warn(true, "the accounts of %s were not compared; run dfsd setup again when it runs", peer)
	}
	for _, peer := range s.undeclaredPeers() {
		warn(true, "the drive does not know whether %s is always on; run dfsd setup there", peer)
	}
	for _, peer := range s.status.Peers {
		warn(s.isAbsentWithOwnName(peer),
			"this machine is %s, because %s is still a member; if that was this machine before a "+
				"reinstall: dfsctl peer remove %[2]s", s.status.Self.Name, peer.Name)
	}
	for _, b := range s.stoppedBackups() {
		warn(true, "nobody makes the backup to %s now; to continue it, run dfsd setup on a machine that reaches it",
			b.Repository)
	}

	warn(peerconf.HookTarget(s.settings["on-event"]) == "", "this machine sends no alerts")
	warn(s.canAdminister() && s.snapshotSchedule == "", "the drive has no schedule for snapshots")
	warn(s.canAdminister() && len(s.backups) == 0, "the drive has no regular backup")
	warn(slices.ContainsFunc(s.backups, func(b admin.Backup) bool { return b.State != admin.BackupGood }),
		"a backup is unfinished, overdue or has failed (dfsctl backup list)")
}
