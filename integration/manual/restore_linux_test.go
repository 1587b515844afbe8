package manual

import (
	"regexp"
	"strings"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// Only the backup's disk is left, and Ann and Bob have each other's numbers on the new machine.
func TestAllMachinesAreLost(t *testing.T) {
	testenv.NeedAll(t, "boots a machine")
	m := boot(t, harness.Hosts(t, 1, nil)[0], "server")[0]
	const (
		script = "RESTIC_PASSWORD=PASSWORD dfsd setup --yes --backup /mnt/usb/backup"
		fire   = "dfsd service remove; rm -r /var/lib/dfs; userdel ann; userdel bob; groupdel family; "
		count  = "ls /mnt/usb/backup/snapshots | wc -l" // each run has two
	)
	m.run("useradd ann; useradd bob; mkdir /mnt/usb; mount -t tmpfs none /mnt/usb; dfsd setup --yes")
	m.run("echo dear | sudo -u ann tee /dfs/ann/diary /dfs/shared/list; dfsctl quota set /dfs/bob bytes=1G; " + script)
	m.run(fire + "useradd bob; useradd ann; useradd carl")
	m.run("! "+script, "...--restore is needed...", "...")

	command, dialogue, _ := strings.Cut(find(t, pageNamed(t, "docs/recovery.md"), "new\\$ ([^`]*)"), "\n")
	dialogue, _, _ = strings.Cut(dialogue, "  PATH")
	screen := m.start(command).enterUntil("has earlier backups").answer(dialogue).
		expect("2 files, 10 B", "").expect("right owners", "\r").expect("right owners", "no\r").end(1)
	if !regexp.MustCompile(`/dfs/ann +bob \(1000\)`).MatchString(screen) {
		t.Error("setup does not show that Bob would get Ann's folder")
	}
	m.run("test ! -e /dfs/ann/diary; "+count, "2")
	m.run(`usermod -u 1999 bob; usermod -u 1000 ann; usermod -u 1001 bob
		groupmod -g 1999 bob; groupmod -g 1000 ann; groupmod -g 1001 bob`)

	// The second try fails for a quota, and the third completes it.
	_, resume, _ := strings.Cut(screen, "with the same answers: ")
	try := func() *session {
		return m.start("export RESTIC_PASSWORD=PASSWORD; "+strings.TrimSpace(resume)+" --keep 1").
			enterUntil("$ dfsctl backup restore").expect("right owners", "yes\r")
	}
	m.run(`dfsctl quota set /dfs files=3; while dfsctl quota list --json | grep '"counting":true'; do sleep 0.1; done`)
	try().expect("the restore is incomplete", "").end(1)
	m.run("dfsctl quota set /dfs files=1000 >/dev/null; stat -c %a /dfs; "+count, "700", "2")
	try().enterUntil("Done.").end(0)
	m.run("sudo -u ann cat /dfs/ann/diary; sudo -u bob cat /dfs/shared/list; stat -c %U /dfs/carl; "+count,
		"dear", "dear", "carl", "4")
	m.run("! sudo -u bob cat /dfs/ann/diary", "...Permission denied")
	m.run("dfsctl quota list | grep -c /bob; dfsctl shared list | grep -c family", "1", "1")

	m.run(fire + script + " --restore no --keep 1")
	m.run(count, "6")

	// Of these three backups the user chooses the first, and setup goes on in the same run.
	first := regexp.MustCompile(`restoring (\w+)`).FindStringSubmatch(screen)[1]
	m.run("dfsd service remove; rm -r /var/lib/dfs; useradd -u 1000 ann; useradd -u 1001 bob")
	m.start("export RESTIC_PASSWORD=PASSWORD; "+command+" --keep 1").enterUntil("several backups").
		expect("its id:", first+"\r").expect("right owners", "yes\r").enterUntil("Done.").end(0)
	m.run("sudo -u ann cat /dfs/ann/diary; stat -c %U /dfs/carl; "+count, "dear", "carl", "8")
}

// enterUntil takes the default of each question until a text appears.
func (s *session) enterUntil(text string) *session {
	s.t.Helper()
	for !strings.Contains(s.screen[s.seen:], text) {
		if rest := s.screen[s.seen:]; strings.HasSuffix(rest, "] ") {
			s.expect(rest, "\r")
		}
		s.check(s.read())
	}
	return s.expect(text, "")
}
