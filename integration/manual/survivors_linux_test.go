package manual

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// These tests lose the server of the guide's home. Its family knows only the manual, and takes each default that the
// manual does not overrule. The expected files follow from the order of events alone; dfs is never asked for them.

func TestServerLostAfterDesktopLaptopBackup(t *testing.T) {
	checkServerLoss(t, "desktop laptop backup")
}
func TestServerLostAfterDesktopBackupLaptop(t *testing.T) {
	checkServerLoss(t, "desktop backup laptop")
}
func TestServerLostAfterLaptopDesktopBackup(t *testing.T) {
	checkServerLoss(t, "laptop desktop backup")
}
func TestServerLostAfterLaptopBackupDesktop(t *testing.T) {
	checkServerLoss(t, "laptop backup desktop")
}
func TestServerLostAfterBackupDesktopLaptop(t *testing.T) {
	checkServerLoss(t, "backup desktop laptop")
}
func TestServerLostAfterBackupLaptopDesktop(t *testing.T) {
	checkServerLoss(t, "backup laptop desktop")
}

// In these orders setup asks whether to give files up. Enter keeps them, and so the server stays a member.
func TestServerLostWithDefaultsDesktopLaptopBackup(t *testing.T) {
	checkServerLossWith(t, "desktop laptop backup", true)
}
func TestServerLostWithDefaultsDesktopBackupLaptop(t *testing.T) {
	checkServerLossWith(t, "desktop backup laptop", true)
}
func TestServerLostWithDefaultsBackupDesktopLaptop(t *testing.T) {
	checkServerLossWith(t, "backup desktop laptop", true)
}

// checkServerLoss tests recovery from the loss of the server. order is that in which the survivors were last current,
// each for one day longer than the one before.
func checkServerLoss(t *testing.T, order string) { checkServerLossWith(t, order, false) }

// checkServerLossWith is checkServerLoss. With useDefaults, the family gives only the answers that are needed to get a
// new machine into the drive.
func checkServerLossWith(t *testing.T, order string, useDefaults bool) {
	f := newFamilyFixture(t, "new")
	lastDay := map[string]int{}
	for day, survivor := range strings.Fields(order) {
		f.writeDayFiles(f.server, day)
		f.updateSurvivor(survivor)
		lastDay[survivor] = day
	}

	moveBackupDisk(f.server, f.spare)
	f.server.cutPower()

	f.desktop.switchOn()
	if lastDay["laptop"] > 0 { // otherwise it stays in its bag until the end
		f.laptop.switchOn()
	}

	var screen string
	if lastDay["laptop"] > lastDay["desktop"] {
		if refusal := f.runSetup(f.desktop, 4, serverLostReplies); !strings.Contains(refusal, "dfsd setup on laptop") {
			t.Error("the desktop does not name the newest survivor")
		}
		f.runSetup(f.laptop, 4, nil)
		replies := serverLostReplies
		if useDefaults {
			replies = []reply{serverNameReply}
		}
		screen = f.runSetup(f.laptop, 0, replies)
	} else {
		screen = f.runSetup(f.desktop, 0, serverLostReplies)
		if strings.Contains(screen, "--force-lost") {
			t.Error("setup advises --force-lost, although the desktop has all data")
		}
	}

	if before, _, _ := strings.Cut(screen, "lost for good?"); !strings.Contains(before, "backup") {
		t.Error("setup does not mention the backup before it recovers")
	}
	for day := range lastDay["desktop"] + 1 {
		if strings.Contains(screen, photoPath(day)) {
			t.Errorf("setup calls %s lost, which the desktop has", photoPath(day))
		}
	}

	var givenUp []string // the laptop knows their names, but only the server stored them
	code := 0
	for day := lastDay["desktop"] + 1; day <= lastDay["laptop"]; day++ {
		givenUp = append(givenUp, "/dfs"+photoPath(day))
		code = 1 // the first backup cannot read them
	}

	replies := f.newServerReplies(tokenPattern.FindString(screen))
	if useDefaults {
		replies = append(replies, reply{"or a laptop?", ""}, reply{"alerts go?", ""})
	}
	screen = f.runSetup(f.spare, code, replies)

	f.laptop.switchOn()
	f.checkSurvivingFiles(lastDay)
	if useDefaults { // later, the family gives the other files up
		f.spare.run("dfsctl peer info server")
		f.runSetup(f.spare, 0, serverLostReplies)
	}
	checkOneDrive(f.spare, f.desktop, f.laptop)

	if len(givenUp) > 0 {
		// A family needs hours for all this, so the schedule takes snapshots. In a test it does that only by chance.
		f.spare.run("dfsctl snapshot create /dfs first-hour; dfsctl snapshot create /dfs second-hour")

		_, resume, _ := strings.Cut(screen, "with the same answers: ")
		emptyTrash := findOnPage(t, loadPage(t, "docs/recovery.md"), "`(sudo dfsctl trash empty FILE[^`]*)`")
		for _, file := range append(givenUp, "/dfs"+budgetPath) {
			f.spare.run("rm " + file + "; " + strings.ReplaceAll(emptyTrash, "FILE", file))
		}
		f.spare.start(strings.TrimSpace(resume)).replyUntilExit(backupReplies).waitForExit(0)
		f.spare.run(`(($(find /dfs -maxdepth 1 -name 'from-backup-*' | wc -l) <= 1))`)
		f.removeDamagedSnapshots(f.spare)
	}
	f.spare.run("dfsctl wait healthy")
	f.spare.run("dfsctl backup list") // it fails unless the new machine's backup is good, and the only one
}

// removeDamagedSnapshots removes the snapshots in which fsck finds lost files. It names only the newest for each file.
func (f *familyFixture) removeDamagedSnapshots(m machine) {
	f.t.Helper()
	remove := findOnPage(f.t, loadPage(f.t, "docs/recovery.md"), "`(sudo dfsctl snapshot remove [^`]*)`")
	for {
		report := m.output("dfsctl fsck || (($? == 6))")
		match := damagedSnapshotPattern.FindSubmatch(report)
		if match == nil {
			return
		}

		name := string(match[1])
		if strings.HasPrefix(name, "backup-") { // setup replaces or removes these
			f.t.Fatalf("the snapshot of a backup still has lost files:\n%s", report)
		}
		m.run(strings.ReplaceAll(remove, "NAME", name))
	}
}

var damagedSnapshotPattern = regexp.MustCompile(`"/\.snapshots/([^/"]+)/`)

// checkSurvivingFiles requires the newest form of each file that a survivor had whole.
func (f *familyFixture) checkSurvivingFiles(lastDay map[string]int) {
	// The laptop stores no copies. But it has the notes, because such small files are part of the metadata.
	lastStoredDay := max(lastDay["desktop"], lastDay["backup"])
	lastKnownDay := max(lastDay["desktop"], lastDay["laptop"])
	for day := range len(lastDay) {
		f.checkFile(f.spare, expectedFolder(day, lastKnownDay), notePath(day), day)
	}
	for day := range lastStoredDay + 1 {
		f.checkFile(f.spare, expectedFolder(day, lastDay["desktop"]), photoPath(day), day)
	}
	if lastStoredDay == lastDay["desktop"] && lastStoredDay < lastKnownDay {
		// The newest save is lost, and the desktop has an earlier one.
		f.checkVersion(f.spare, budgetPath, lastStoredDay)
	} else {
		f.checkFile(f.spare, expectedFolder(lastStoredDay, lastDay["desktop"]), budgetPath, lastStoredDay)
	}
	f.checkFile(f.spare, "/dfs", shoppingPath, lastKnownDay) // the backup has overwritten nothing
	f.checkFile(f.spare, expectedFolder(len(lastDay)-1, lastKnownDay), shoppingPath, len(lastDay)-1)
	f.spare.run(`for dir in $(find /dfs -maxdepth 2 -name ann); do sudo -u bob test ! -x $dir; done`)
}

// expectedFolder returns the folder for a file of a day, if the machines had such files until another day.
func expectedFolder(day, until int) string {
	if day <= until {
		return "/dfs"
	}
	return "/dfs/from-backup-*"
}

// The family gives up a server that still runs, and both sides go on writing.
func TestServerGivenUpWhileUnpluggedKeepsItsFiles(t *testing.T) {
	f := newFamilyFixture(t)
	f.writeDayFiles(f.server, 0)
	f.updateSurvivor("laptop")
	f.server.run("dfsctl wait durable /dfs")

	f.server.runOnSwitch(`ip link set "to-$1" down`)
	f.writeDayFiles(f.server, 1)
	token := tokenPattern.FindString(f.runSetup(f.desktop, 0, serverLostReplies))
	f.writeDayFiles(f.desktop, 2)

	f.server.runOnSwitch(`ip link set "to-$1" up`)
	f.server.await("(touch /dfs/late 2>&1 || true) | grep Read-only")
	f.laptop.switchOn()
	f.runSetup(f.server, 4, nil)
	f.checkDays(f.server, "/dfs", 0, 1)

	f.runSetup(f.server, 0, append(f.newServerReplies(token), reply{"the old drive?", "aside"}))
	f.runSetup(f.laptop, 0, []reply{{"Rejoin the drive?", "yes"}})
	checkOneDrive(f.server, f.desktop, f.laptop)
	f.checkDays(f.server, "/dfs", 0, 2)
	f.server.run("dfsd salvage /var/lib/dfs/old-drives/* --to /srv/saved; chmod 755 /srv/saved")
	f.checkDays(f.server, "/srv/saved", 0, 1)
}

// familyFixture has the machines of the home in the guide.
type familyFixture struct {
	t                              *testing.T
	server, desktop, laptop, spare machine

	alertURL string
	sums     map[fileVersion]string
}

// fileVersion is a file as it was written on one day.
type fileVersion struct {
	path string
	day  int
}

// Ann saves over these two files each day, and adds the two others.
const budgetPath, shoppingPath = "/shared/budget", "/shared/shopping"

func photoPath(day int) string { return fmt.Sprintf("/ann/album-%d/photo", day) }
func notePath(day int) string  { return fmt.Sprintf("/ann/note-%d", day) }

// newFamilyFixture sets up the three machines. A spare one only gets the accounts.
func newFamilyFixture(t *testing.T, spare ...string) *familyFixture {
	testenv.NeedAll(t, "boots a home")
	harness.Parallel(t)
	host := harness.Hosts(t, 1, nil)[0]
	machines := bootMachines(t, host, append([]string{"server", "desktop", "laptop"}, spare...)...)
	f := &familyFixture{
		t:       t,
		server:  machines[0],
		desktop: machines[1],
		laptop:  machines[2],
		sums:    map[fileVersion]string{},
	}
	if len(spare) > 0 {
		f.spare = machines[3]
	}

	f.alertURL, _ = startAlertReceiver(t, host)
	for _, m := range machines {
		m.run("useradd ann; useradd bob")
	}

	f.server.run("mkdir /mnt/usb; mount -t tmpfs none /mnt/usb")
	screen := f.server.start("dfsd setup").replyUntilExit(slices.Concat(backupReplies,
		[]reply{{"alerts go?", f.alertURL}, {"backup go?", "/mnt/usb/backup"}})).waitForExit(0)
	f.runSetup(f.desktop, 0, f.joinReplies(tokenPattern.FindString(screen), "sometimes off"))
	f.runSetup(f.laptop, 0, f.joinReplies(string(tokenPattern.Find(f.server.output("dfsctl token create"))), "laptop"))
	return f
}

// reply is the answer to each question that contains a text.
type reply struct{ question, answer string }

var (
	serverNameReply   = reply{"lost for good?", "server"}
	serverLostReplies = []reply{serverNameReply, {"Discard these files?", "yes"}}
	backupReplies     = []reply{{`"forever")?`, "30"}, {"of the repository:", "PASSWORD"}, {"once more:", "PASSWORD"}}

	openQuestionPattern = regexp.MustCompile(`.*(\?|\? \[.*\]|of the repository:|once more:) $`)
	jargonPattern       = regexp.MustCompile(`.*\b(epochs?|entry|entries|extents?)\b.*`)
)

func (f *familyFixture) joinReplies(token, kind string) []reply {
	return []reply{{"already?", "yes"}, {"print there?", token}, {"or a laptop?", kind}, {"alerts go?", f.alertURL}}
}

func (f *familyFixture) newServerReplies(token string) []reply {
	return append(f.joinReplies(token, "always on"), backupReplies...)
}

// replyUntilExit answers until the command ends, and presses Enter for all other questions.
func (s *ptySession) replyUntilExit(replies []reply) *ptySession {
	s.t.Helper()
	const repeatsMax = 8
	for s.read() == nil {
		question := openQuestionPattern.FindString(s.screen[s.consumed:])
		if question == "" {
			continue
		}
		if strings.Count(s.screen, question) > repeatsMax {
			s.t.Fatalf("the manual has no answer:\n%s", s.screen)
		}
		answer := ""
		for _, r := range replies {
			if strings.Contains(question, r.question) {
				answer = r.answer
			}
		}
		s.expect(question, answer+"\r")
	}
	return s
}

// runSetup runs dfsd setup, requires an exit code and plain words, and returns the screen.
func (f *familyFixture) runSetup(m machine, code int, replies []reply) string {
	f.t.Helper()
	screen := m.start("dfsd setup").replyUntilExit(replies).waitForExit(code)
	for _, line := range jargonPattern.FindAllString(screen, -1) {
		f.t.Errorf("a family cannot understand %q", line)
	}
	return screen
}

// writeDayFiles writes Ann's files of a day.
func (f *familyFixture) writeDayFiles(m machine, day int) {
	f.t.Helper()
	for _, file := range []struct {
		path string
		size int
	}{{photoPath(day), 300_000}, {budgetPath, 100_000}, {notePath(day), 100}, {shoppingPath, 100}} {
		sum := m.output(fmt.Sprintf(`file=/dfs%s; sudo -u ann mkdir -p $(dirname $file)
			head -c %d /dev/urandom | sudo -u ann tee $file | sha256sum; sync $file`, file.path, file.size))
		f.sums[fileVersion{file.path, day}] = strings.Fields(string(sum))[0]
	}
}

// updateSurvivor brings a survivor up to date for the last time.
func (f *familyFixture) updateSurvivor(survivor string) {
	f.t.Helper()
	const switchOff = "ls -lR /dfs; systemctl stop dfsd"
	switch survivor {
	case "backup":
		f.server.run("dfsctl backup run /dfs --to /mnt/usb/backup")
	case "desktop":
		f.desktop.run("dfsctl wait durable /dfs; " + switchOff)
	case "laptop":
		f.laptop.run(switchOff)
	}
}

// checkFile requires that Ann owns a file below dir, and reads in it the bytes of a day.
func (f *familyFixture) checkFile(m machine, dir, path string, day int) {
	f.t.Helper()
	out, _ := m.command("stat -c %U " + dir + path + "; sudo -u ann sha256sum " + dir + path).CombinedOutput()
	if !strings.HasPrefix(string(out), "ann\n"+f.sums[fileVersion{path, day}]) {
		f.t.Errorf("%s of day %d is not in %s: %s", path, day, dir, out)
	}
}

// checkVersion requires that the bytes of a day are among the versions of a file.
func (f *familyFixture) checkVersion(m machine, path string, day int) {
	f.t.Helper()
	out, _ := m.command(`file=/dfs` + path + `; dfsctl versions $file
		for id in $(dfsctl versions $file --json | grep -oP '"id": *"\K[^"]+'); do
			dfsctl restore $file --id $id --to $file-$id && sha256sum $file-$id && continue
			rm -f $file-$id
		done`).CombinedOutput()
	if !strings.Contains(string(out), f.sums[fileVersion{path, day}]) {
		f.t.Errorf("%s has no version of day %d: %s", path, day, out)
	}
}

// checkDays requires that dir has the work of these days.
func (f *familyFixture) checkDays(m machine, dir string, days ...int) {
	f.t.Helper()
	for _, day := range days {
		f.checkFile(m, dir, photoPath(day), day)
		f.checkFile(m, dir, notePath(day), day)
	}
	f.checkFile(m, dir, budgetPath, slices.Max(days))
	f.checkFile(m, dir, shoppingPath, slices.Max(days))
}

// checkOneDrive requires that each machine reads the writes of all others, and that the drive has no further member.
func checkOneDrive(machines ...machine) {
	var lines []string
	for i, m := range machines {
		lines = append(lines, fmt.Sprint(i))
		m.await("dfsctl wait ready --timeout 5s && test -d /dfs/shared")
		m.run("echo " + lines[i] + " | sudo -u bob tee -a /dfs/shared/present")
	}
	for _, m := range machines {
		m.run("cat /dfs/shared/present", lines...)
		m.run(`dfsctl peer list --json | grep -o '"voter"' | wc -l`, fmt.Sprint(len(machines)))
	}
}
