package manual

import (
	"regexp"
	"strings"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// Only the backup's disk is left. On the new machine, Ann and Bob have each other's numbers, and Carl has Dora's.
func TestSetupRestoresBackupAfterLossOfAllMachines(t *testing.T) {
	testenv.NeedAll(t, "boots a machine")
	m := bootMachines(t, harness.Hosts(t, 1, nil)[0], "server")[0]
	const (
		setupCommand   = "RESTIC_PASSWORD=PASSWORD dfsd setup --yes --backup /mnt/usb/backup"
		wipeMachine    = "dfsd service remove; rm -r /var/lib/dfs; userdel ann; userdel bob; groupdel family; "
		countSnapshots = "ls /mnt/usb/backup/snapshots | wc -l" // each run has two
	)
	m.run("useradd ann; useradd bob; useradd dora; mkdir /mnt/usb; mount -t tmpfs none /mnt/usb; dfsd setup --yes")
	m.run("echo mine | sudo -u dora tee /dfs/dora/note; userdel dora")
	m.run("echo dear | sudo -u ann tee /dfs/ann/diary /dfs/shared/list; dfsctl quota set /dfs/bob bytes=1G; " +
		setupCommand)
	m.run(wipeMachine + "sed -i /^dfs-1002:/d /etc/passwd /etc/group; useradd bob; useradd ann; useradd carl")
	m.run("! "+setupCommand, "...--restore is needed...", "...")

	page := loadPage(t, "docs/recovery.md")
	command, dialogue, _ := strings.Cut(findOnPage(t, page, "new\\$ ([^`]*)"), "\n")
	dialogue, mapping, _ := strings.Cut(dialogue, "  NAME")
	screen := m.start(command).acceptDefaultsUntil("has earlier backups").answer(dialogue).
		expect("3 files, 15 B", "").expect("right owners", "\r").expect("right owners", "no\r").waitForExit(1)
	mapping, _, _ = strings.Cut(mapping, "Are these")
	collapseSpaces := func(text string) string { return strings.Join(strings.Fields(text), " ") }

	for line := range strings.Lines(mapping + "/dfs/ann ann (1001)") {
		if !strings.Contains(collapseSpaces(screen), collapseSpaces(line)) {
			t.Errorf("setup does not show %q", line)
		}
	}

	m.run("test ! -e /dfs/ann/diary; "+countSnapshots, "2")

	// The second try fails for a quota, and the third completes it.
	_, resume, _ := strings.Cut(screen, "with the same answers: ")
	resumeSetup := func() *ptySession {
		return m.start("export RESTIC_PASSWORD=PASSWORD; "+strings.TrimSpace(resume)+" --keep 1").
			acceptDefaultsUntil("$ dfsctl backup restore").expect("right owners", "yes\r")
	}
	m.run(`dfsctl quota set /dfs files=3; while dfsctl quota list --json | grep '"counting":true'; do sleep 0.1; done`)
	resumeSetup().expect("the restore is incomplete", "").waitForExit(1)
	m.run("dfsctl quota set /dfs files=1000 >/dev/null; stat -c %a /dfs; "+countSnapshots, "700", "2")
	resumeSetup().acceptDefaultsUntil("Done.").waitForExit(0)
	m.run("sudo -u ann cat /dfs/ann/diary; sudo -u bob cat /dfs/shared/list; stat -c %U /dfs/carl; "+countSnapshots,
		"dear", "dear", "carl", "4")
	m.run("! sudo -u bob cat /dfs/ann/diary", "...Permission denied")
	m.run("! sudo -u carl cat /dfs/dora/note", "...Permission denied")

	m.run(findOnPage(t, page, "`(sudo useradd [^`]*)`"))
	m.start("dfsd setup").acceptDefaultsUntil("Done.").waitForExit(0)
	m.run("sudo -u dora cat /dfs/shared/list", "dear")
	m.run("sudo -u dora cat /dfs/dora/note; userdel dora; stat -c %U:%G /dfs/bob", "mine", "bob:bob")
	m.run("dfsctl quota list | grep -c /bob; dfsctl shared list | grep -c family", "1", "1")

	m.run(wipeMachine + setupCommand + " --restore no --keep 1")
	m.run(countSnapshots, "6")

	// Of these three backups the user chooses the first, and setup goes on in the same run.
	firstBackup := regexp.MustCompile(`restoring (\w+)`).FindStringSubmatch(screen)[1]
	m.run("dfsd service remove; rm -r /var/lib/dfs; useradd -u 1000 ann; useradd -u 1001 bob")
	m.start("export RESTIC_PASSWORD=PASSWORD; "+command+" --keep 1").acceptDefaultsUntil("several backups").
		expect("its id:", firstBackup+"\r").expect("right owners", "yes\r").acceptDefaultsUntil("Done.").waitForExit(0)
	m.run("sudo -u ann cat /dfs/ann/diary; stat -c %U /dfs/carl; "+countSnapshots, "dear", "carl", "8")
}

// acceptDefaultsUntil takes the default of each question until a text appears.
func (s *ptySession) acceptDefaultsUntil(text string) *ptySession {
	s.t.Helper()
	for !strings.Contains(s.screen[s.consumed:], text) {
		if rest := s.screen[s.consumed:]; strings.HasSuffix(rest, "] ") {
			s.expect(rest, "\r")
		}
		s.check(s.read())
	}
	return s.expect(text, "")
}
