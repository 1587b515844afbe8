package manual

import (
	"bytes"
	"slices"
	"strings"
)

func (m machine) output(line string) []byte {
	m.t.Helper()
	out, err := m.command(line).Output()
	if err != nil {
		m.t.Fatalf("%s: %v", line, err)
	}
	return out
}

// cutPower ends all processes of the machine at once.
func (m machine) cutPower() {
	m.t.Helper()
	m.runOnSwitch(`kill -s KILL "$(first "$1")"; rm "/mnt/$1.pid"`)
}

// runOnSwitch runs a command beside the machine, at its switch. $1 is the machine's name.
func (m machine) runOnSwitch(line string) {
	m.t.Helper()
	m.nsenterArgs = slices.Clone(m.nsenterArgs)
	m.nsenterArgs[slices.Index(m.nsenterArgs, "-c")+1] = `. "$0/machines.sh"; ` + line
	m.run("")
}

// await repeats a command until it succeeds. After two minutes it fails, and shows the status.
func (m machine) await(line string) {
	m.t.Helper()
	m.run("until { " + line + "; } &>/dev/null; do ((SECONDS < 120)) || { dfsctl status; exit 1; }; sleep 0.5; done")
}

// switchOn starts the peer, and does not wait for the drive.
func (m machine) switchOn() {
	m.t.Helper()
	m.run("systemctl start --no-block dfsd")
	m.await("dfsctl peer list | grep $HOSTNAME")
}

// addLaptop joins a laptop on which an earlier attempt has failed, with another data directory.
func addLaptop(server, laptop machine, usedToken, alertURL string) {
	token := tokenPattern.Find(server.output("dfsctl token create"))
	laptop.run("useradd -m ann; useradd -m bob")
	laptop.run("! echo " + usedToken + " | dfsd setup --yes --token-file - && test -e /var/lib/dfs/up.lock")
	laptop.start("dfsd setup --data /srv/peer").answer(`already? [no] yes
		print there? ` + string(token) + `
		or a laptop? [sometimes off] laptop
		appear? [/dfs]
		commands? [yes]
		as tasks? [no]
		run tasks? [yes] no
		in file managers right away? [no]
		alerts go? [none] ` + alertURL + `
		commands? [yes]`).waitForExit(0)
	laptop.run("dfsd config task-cpus", "...", "task-cpus 0 ...")
	laptop.run("dfsd config no-store", "...", "no-store true ...")
}

// checkServerWorksAlone requires that the server reads and writes while all other peers are shut down.
func checkServerWorksAlone(server machine, others ...machine) {
	server.run("head -c 1M /dev/urandom >>/dfs/film; dfsctl wait durable /dfs")
	for _, m := range others {
		m.run("systemctl stop dfsd")
	}
	server.run("cp /dfs/film /dfs/copy; sync /dfs/copy")
	for _, m := range others {
		m.run("systemctl start dfsd; dfsctl wait ready; cmp /dfs/film /dfs/copy")
	}
	server.run("dfsctl wait durable /dfs")
}

// moveBackupDisk gives another machine the contents of the backup's disk.
func moveBackupDisk(from, to machine) {
	cmd := to.command("mkdir /mnt/usb; mount -t tmpfs none /mnt/usb; tar -C /mnt/usb -x")
	cmd.Stdin = bytes.NewReader(from.output("tar -C /mnt/usb -c backup"))
	if out, err := cmd.CombinedOutput(); err != nil {
		to.t.Fatalf("%v: %s", err, out)
	}
}

// recoverFromServerLoss follows the manual after the server has failed overnight, and returns the token for the new
// machine.
func recoverFromServerLoss(server, desktop, laptop machine) (token string) {
	t := server.t
	recovery := loadPage(server.t, "docs/recovery.md")
	const bootAndAwait = "systemctl start --no-block dfsd; until dfsctl peer list | grep desktop; do sleep 0.1; done"

	laptop.run("systemctl stop dfsd")
	desktop.run("systemctl stop dfsd")
	server.cutPower()
	desktop.run(bootAndAwait)

	command, dialogue, _ := strings.Cut(findOnPage(t, recovery, "desktop\\$ ([^`]*)"), "\n")
	desktop.run("! "+command+" --yes", "...", "...First try to start server...", "...", "next: start server...")
	screen := desktop.start(command).expect("would be lost", "").answer(dialogue).answer(`alerts go? [keep]
		a test? [no]
		backup go? [none]
		join? [yes]`).expect("phone logins", "").answer("commands? [yes]").expect("removed server", "").waitForExit(0)

	desktop.run("dfsctl backup list || true", "...", "...overdue...", "...")
	laptop.run(bootAndAwait + "; until dfsctl wait ready; do sleep 0.1; done; cmp /dfs/film /dfs/copy")
	return tokenPattern.FindString(screen)
}

// replaceServer sets up a machine with the old name. Its usual data directory is taken, and some answers are wrong.
func replaceServer(m machine, token, alertURL string) {
	m.run("hostname server; useradd -m ann; useradd -m bob; mkdir -p /var/lib/dfs/other")
	m.start("dfsd setup").answer(`already? [no] yes
		print there? `+token+`
		or a laptop? [sometimes off] always on
		the data? [/var/lib/dfs]
		the data? [/var/lib/dfs] /srv/absent/peer
		the data? [/var/lib/dfs] /srv/peer
		appear? [/dfs] /srv
		appear? [/dfs]
		commands? [yes]
		as tasks? [no]
		alerts go? [none] `+alertURL+`
		backup go? [/mnt/usb/backup] /dfs/backup
		backup go? [/mnt/usb/backup] /mnt/absent/backup
		backup go? [/mnt/usb/backup]
		of day? [03:00]
		or "forever")? 30
		commands? [yes]`).expect("$ dfsctl events test", "").answer("of the repository: PASSWORD").waitForExit(0)
	m.run("dfsctl wait healthy; until dfsctl peer info server | grep 'server is.*leader'; do sleep 0.1; done")
	m.run("dfsctl backup list --json | grep -o '\"state\": *\"[a-z]*\"'", `"state":..."good"`)
	m.run("test -d /srv/peer/blocks; sudo -u bob cat /dfs/shared/shopping", "milk", "eggs")
	m.run("RESTIC_PASSWORD=PASSWORD restic -r /mnt/usb/backup dump latest /film | cmp - /dfs/film")
}
