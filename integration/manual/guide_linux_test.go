package manual

import (
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

const ctrlC = "\x03"

var tokenPattern = regexp.MustCompile(`dfs1\S+`)

// startAlertReceiver receives the alerts of a host's machines. It returns its address, and a function that counts a
// text in them.
func startAlertReceiver(t *testing.T, host harness.Host) (address string, countAlerts func(text string) int) {
	var listener net.Listener
	if err := host.Do(func() (err error) {
		listener, err = net.Listen("tcp", switchAddress+":0")
		return err
	}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })

	var mu sync.Mutex
	var messages string
	t.Cleanup(func() {
		mu.Lock()
		defer mu.Unlock()
		t.Log("the phone shows:\n", messages)
	})

	go http.Serve(listener, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		text, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		messages += string(text) + "\n"
	}))

	return "http://" + listener.Addr().String(), func(text string) int {
		mu.Lock()
		defer mu.Unlock()
		return strings.Count(messages, text)
	}
}

// uninstallCommand returns the recipe of `make uninstall`; the machines have no make.
func uninstallCommand(variables string) string {
	return "cd /src; DESTDIR= HELPERS=/usr/sbin PROGRAMS=bin TOOLS=bin " + variables + " .package/install remove"
}

// The guide's dialogues and commands work as printed, although Ann and Bob have each other's numbers on the desktop.
// Then the home loses its server.
func TestGuideWorksAsPrinted(t *testing.T) {
	testenv.NeedAll(t, "follows the guide")
	host := harness.Hosts(t, 1, nil)[0]
	guide := loadPage(t, "docs/guide.md")
	machines := bootMachines(t, host, "server", "desktop", "laptop", "new")
	server, desktop, laptop := machines[0], machines[1], machines[2]
	address, countAlerts := startAlertReceiver(t, host)
	server.run("useradd -m ann; useradd -m bob; mkdir /mnt/usb; mount -t tmpfs none /mnt/usb")
	desktop.run("useradd -m -u 1001 ann; useradd -m -u 1000 bob")

	token := ""
	for i, name := range []string{"server", "desktop"} {
		command, dialogue, _ := strings.Cut(findOnPage(t, guide, name+"\\$ ([^`]*)"), "\n")
		dialogue = strings.NewReplacer("https://ntfy.sh", address, "TOKEN", token).Replace(dialogue)
		screen := machines[i].start(command).answer(dialogue).waitForExit(0)
		token = tokenPattern.FindString(screen)
		if strings.Count(screen, "TOPIC") != 1 || strings.Count(screen, token) != 1 ||
			strings.Contains(screen, "PASSWORD") {
			t.Error("setup has repeated a secret")
		}
		if countAlerts(name+": this is a test of the alert\n") == 0 {
			t.Error("no alert from ", name)
		}
	}

	for _, b := range guide.blocks {
		for _, s := range b.steps() {
			server.run("export RESTIC_PASSWORD=PASSWORD; "+s.command, s.want...)
		}
	}

	desktop.run("echo eggs | sudo -u bob tee -a /dfs/shared/shopping; sudo -u ann touch /dfs/ann/diary")
	server.run("sudo -u ann cat /dfs/shared/shopping /dfs/ann/diary", "milk", "eggs")
	desktop.run("! sudo -u bob ls /dfs/ann", "...Permission denied")
	checkDesktopTrash(desktop)
	server.run("for u in ann bob; do cd /dfs/$u; sudo -u $u sh -c 'touch note && gio trash note'; done")

	addLaptop(server, laptop, token, address)
	for _, m := range machines[:3] {
		s := m.start("dfsd setup").expect("? [", strings.Repeat("\r", 20)).expect("Nothing to change", "")
		if screen := s.waitForExit(0); strings.Contains(screen, "warning") || strings.Contains(screen, "TOPIC") {
			t.Error("the repeated setup has a warning or a secret")
		}
	}
	server.run("dfsd setup --yes --at 11pm >/dev/null; dfsctl backup list", "...", "...23:00 ... last 30 ...", "...")

	checkServerWorksAlone(server, desktop, laptop)
	moveBackupDisk(server, machines[3])
	replaceServer(machines[3], recoverFromServerLoss(server, desktop, laptop), address)
	checkServerWorksAlone(machines[3], desktop, laptop)

	desktop.run("dfsctl serve webdav /dfs/ann --listen 127.0.0.1:7422 --install")
	const countServices = "; systemctl list-units --no-legend --state=running 'dfs*.service' | wc -l"
	for _, harmless := range []string{
		uninstallCommand("PREFIX=/opt"),
		uninstallCommand("PREFIX=/usr/local DESTDIR=/tmp"),
	} {
		desktop.run(harmless+countServices, "2")
	}
	desktop.run(uninstallCommand("PREFIX=/usr/local")+countServices, "...", "0")
	desktop.run(`test -d /var/lib/dfs/blocks; units=$(find /etc/systemd/system -path '*.wants/*dfs*')
		test -z "$units"; ! mountpoint /dfs`)
}

// checkDesktopTrash also checks the exceptions that the guide links to. A refused file stays.
func checkDesktopTrash(m machine) {
	m.t.Helper()
	m.run("cd /dfs/ann; sudo -u ann mkdir old; sudo -u ann gio trash diary old")
	m.run("ls /dfs/.Trash-1001/files", "diary", "old")
	m.run("! sudo -u bob ls /dfs/.Trash-1001", "...Permission denied")
	m.run("dfsctl quota set /dfs/bob bytes=1G")
	m.run("cd /dfs/bob; sudo -u bob sh -c 'mkdir old && touch file && gio trash file'")
	for _, path := range []string{"/dfs/bob/old", "/dfs/shared/shopping"} {
		m.run("! sudo -u bob gio trash "+path+" && test -e "+path, "...across filesystem boundaries")
	}
}

// One person without root declines a plan, interrupts a question and a command, and goes on as setup advises.
func TestSetupWithoutRootResumesAfterInterrupts(t *testing.T) {
	testenv.NeedAll(t, "boots a machine")
	m := bootMachines(t, harness.Hosts(t, 1, nil)[0], "laptop")[0]
	m.run("useradd -m ann; systemctl start user@1000; sudo -u ann install -D /dev/null ~ann/dfs/README.md")
	const setup = "sudo -u ann dfsd setup"
	m.run("! "+setup, "...no terminal...", "next: ...--yes...")
	m.run(setup+" --dry-run", "...", "loginctl enable-linger ann", "...",
		"dfsd service install --mount /home/ann/drive", "...")

	m.start(setup).expect("already?", "maybe\r").expect("already?", "No\r").expect("laptop?", "\r").
		expect("appear?", "~/dfs\r").expect("appear?", ctrlC).waitForExit(130)
	m.start(setup).expect("already?", strings.Repeat("\r", 20)).expect("Run these commands?", "n\r").waitForExit(4)
	m.run("! test -e ~ann/.local/share/dfs")

	// This alert hangs until the file exists.
	screen := m.start(setup+" --join no --mount '~/drive' --snapshots daily=3 --backup '~/backup' --at 4am").
		expect("laptop?", "laptop\r").expect("right away?", "yes\r").
		expect("alerts go?", "until test -e /tmp/go; do sleep 0.1; done\r").
		expect("or \"forever\")?", "\r").expect("or \"forever\")?", "none\r").expect("or \"forever\")?", "5\r").
		answer("join? [yes] no\nRun these commands?").expect("$ dfsctl events test", ctrlC).waitForExit(130)
	_, resume, _ := strings.Cut(screen, "with the same answers: ")
	m.run("touch /tmp/go; echo secret >/tmp/password")
	m.run("sudo -u ann " + strings.TrimSpace(resume) + " --yes --password-file /tmp/password")
	m.run("sudo -u ann dfsd config inotify", "...", "inotify watched ...")
	m.run("sudo -u ann dfsctl backup list", "...", "...04:00 ... last 5 ...", "...")

	m.run("sudo -u ann dfsd stop; "+setup+" --yes >/dev/null; sudo -u ann dfsctl snapshot schedule ~ann/drive",
		"...", "... daily=3")
	m.run(uninstallCommand("PREFIX=/usr/local") +
		"; test -d ~ann/.local/share/dfs/blocks; ! grep fuse.dfs /proc/mounts")
}

// On a drive that was made by hand, only explicit flags change owners and rights.
func TestSetupChangesExistingOwnersOnlyWithFlags(t *testing.T) {
	testenv.NeedAll(t, "boots a machine")
	m := bootMachines(t, harness.Hosts(t, 1, nil)[0], "server")[0]
	m.run("mv /usr/local/bin/dfs* /usr/bin") // where the packages have them
	m.run(`useradd ann; useradd bob; dfsd service install --data /srv/peer --mount '/srv/our files'; cd /srv/our*
		mkdir ann shared; install -m 600 -o ann /etc/hostname shared/private; dfsctl snapshot schedule . weekly=9`)
	m.run("dfsd setup --yes", "...", "Nothing to change.", "...", "warning: the drive has no regular backup")

	m.run("! dfsd setup --yes --data /srv/other", "...belongs to another peer...", "...")
	m.run("! unshare --mount sh -c 'mount -t tmpfs none /srv; dfsd setup --yes'", "...",
		"next: mount the disk of /srv/peer...")
	m.run("! sudo -u ann dfsd setup --yes", "...", "next: sudo dfsd setup...")

	const setup = "cd /srv/our*; dfsd setup --yes --people 'Ann, Bob' --group home"
	const showRights = " >/dev/null; stat -c '%U:%G %a' ann bob shared/private"
	m.run(setup+showRights, "root:root 755", "bob:bob 700", "ann:root 600")
	m.run(setup+" --change-owners yes --share-existing yes"+showRights, "...", "ann:ann 755", "bob:bob 700",
		"ann:home 660")
	m.run(setup+"; dfsctl snapshot schedule .", "...", "Nothing to change.", "...", "... weekly=9")

	m.run("for word in upgrade 1; do /src/.package/before-remove $word; done; dfsd service status")
	m.run("/src/.package/before-remove 0; test -d /srv/peer/blocks")
	m.run("! dfsd service status", "inactive; does not...")
}

// Joining is interrupted while the server is off, and a script completes it. Ann has another name on the desktop, and
// the number of the family's group is taken there.
func TestSetupCompletesInterruptedJoin(t *testing.T) {
	testenv.NeedAll(t, "boots two machines")
	machines := bootMachines(t, harness.Hosts(t, 1, nil)[0], "server", "desktop")
	server, desktop := machines[0], machines[1]
	server.run("useradd ann; useradd bob")
	token := tokenPattern.FindString(server.start("dfsd setup --yes --group home").waitForExit(0))
	server.run("systemctl stop dfsd")
	desktop.run("useradd anna; useradd bob; groupadd -g 2000 games2; echo " + token + " >/root/token")
	const setup = "dfsd setup --yes --token-file /root/token"
	s := desktop.start(setup)

	desktop.run("until test -e /var/lib/dfs/up.lock; do sleep 0.1; done")
	s.expect("$ dfsd service install", ctrlC).waitForExit(130)
	desktop.start("dfsd setup").answer("commands? [yes]\nalready? [yes]").expect("print there?", ctrlC).waitForExit(130)
	server.run("dfsd setup --yes")

	desktop.start(setup + " --spare yes --map-accounts yes --same-person yes").waitForExit(0)
	desktop.run("sudo -u anna touch /dfs/ann/diary /dfs/shared/list; dfsd config vote", "...", "vote spare ...")
	server.run("stat -c %U /dfs/ann/diary; stat -c %G /dfs/shared/list", "ann", "home")
}
