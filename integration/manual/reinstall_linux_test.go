package manual

import (
	"regexp"
	"strings"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// reinstall removes the service, the accounts and the usual data directory. Ann and Bob get each other's numbers.
func (m machine) reinstall() {
	m.t.Helper()
	m.run(`dfsd service remove; rm -rf /var/lib/dfs /etc/dfs; rmdir /dfs; userdel ann; userdel bob; groupdel family
		tr -d - </proc/sys/kernel/random/uuid >/etc/machine-id; useradd bob; useradd ann`)
}

// The server is reinstalled and keeps its data, the desktop loses its own, and at last the server retires. Enter
// answers each question that has a default.
func TestDriveSurvivesReinstallsAndServerRetirement(t *testing.T) {
	testenv.NeedAll(t, "boots two machines")
	machines := bootMachines(t, harness.Hosts(t, 1, nil)[0], "server", "desktop")
	server, desktop := machines[0], machines[1]
	replies := append([]reply{{"to those on the drive?", "yes"}}, backupReplies...)
	joinDesktop := func() string {
		desktop.run("echo " + string(tokenPattern.Find(server.output("dfsctl token create"))) + " >/root/token")
		return desktop.start("dfsd setup --token-file /root/token").replyUntilExit(replies).waitForExit(0)
	}

	server.run("useradd ann; useradd bob; mkdir /mnt/usb; mount -t tmpfs none /mnt/usb")
	desktop.run("useradd ann; useradd bob")
	server.start("dfsd setup --data /srv/dfs-data --backup /mnt/usb/backup").replyUntilExit(replies).waitForExit(0)
	joinDesktop()
	desktop.run("dfsd config when-cut-off", "...", "when-cut-off fail ...")
	server.run("seq 99999 | sudo -u ann tee /dfs/ann/diary >/dev/null /dfs/shared/list; dfsctl wait durable /dfs")
	const verifyFiles = "seq 99999 | sudo -u ann cmp - /dfs/ann/diary; seq 99999 | sudo -u bob cmp - /dfs/shared/list"

	desktop.run("systemctl stop dfsd") // so that only the drive remembers the numbers of the accounts
	server.reinstall()
	server.run("! dfsd setup --yes", "...", "next: add --data /srv/dfs-data ...")
	command, dialogue, _ := strings.Cut(findOnPage(t, loadPage(t, "docs/recovery.md"), "server\\$ ([^`]*)"), "\n")
	server.start(command).answer(dialogue).replyUntilExit(replies).waitForExit(0)
	server.run(verifyFiles + "; dfsctl backup run /dfs --to /mnt/usb/backup")

	desktop.reinstall()
	removal := regexp.MustCompile(`dfsctl peer remove .*`).FindString(joinDesktop())
	desktop.run(removal, "...", "removed desktop...", "...")
	desktop.run(verifyFiles + "; dfsctl wait durable /dfs")
	checkOneDrive(server, desktop)

	desktop.run("dfsd setup --yes --machine always-on")
	server.run("! dfsd leave </dev/null", "...", "...only 1 of the 2 copies...", "...backup ... stops...", "...")
	server.start("dfsd leave").answer("Leave anyway? [y/N] n").waitForExit(4)
	server.start("dfsd leave").answer("Leave anyway? [y/N] y").waitForExit(0)
	desktop.start("dfsd setup").acceptDefaultsUntil("warning: nobody makes the backup").waitForExit(0)
	moveBackupDisk(server, desktop)
	desktop.start("dfsd setup").replyUntilExit(replies).waitForExit(0)
	desktop.run("dfsctl backup list") // it fails unless this machine's backup is good, and the only one
}
