package manual

import (
	"regexp"
	"strings"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

func TestDataDirectoryMovesAsDocumented(t *testing.T) {
	testenv.NeedAll(t, "boots a machine")
	m := bootMachines(t, harness.Hosts(t, 1, nil)[0], "server")[0]
	storage := loadPage(t, "docs/storage.md")
	steps := strings.Split(findOnPage(t, storage, "Move the data directory(?s:.*?)```sh\n([^`]*)\n"), "\n")
	last := len(steps) - 1

	m.run(`dfsd setup --yes; mkdir /srv/disk; seq 999999 >/dfs/film
		dfsctl disk add /srv/disk:1G; seq 999999 >/dfs/other`)
	allSteps := "(" + strings.Join(steps, "\n") + "\n) || true; test -d /var/lib/dfs; cmp /dfs/film /dfs/other"
	m.run(allSteps) // without the disk

	m.run("mkdir /mnt/ssd; mount -t tmpfs none /mnt/ssd")
	for _, step := range steps[:last] {
		m.run(strings.TrimSuffix(step, " &&"))
	}
	m.run(allSteps) // the old copy must not overwrite the new one

	// No command may use the old copy.
	m.run(`touch /tmp/moved; dfsd config set cache 50M; grep 50M /mnt/ssd/dfs/flags.json
		{ dfsd reload; dfsd doctor || true; dfsd setup --yes; dfsd service install; dfsd stop; } &>/tmp/said
		! grep /var/lib/dfs /tmp/said && test -z "$(find /var/lib/dfs -newer /tmp/moved)"`)
	m.run("! dfsctl status", "...", "next: sudo systemctl start dfsd")
	m.run("mv /mnt/ssd/dfs /mnt/ssd/away")
	for _, command := range []string{"dfsctl status", "dfsd up", "dfsd setup --yes", "dfsd service install"} {
		m.run("! "+command, "...", "next: mount the disk of /mnt/ssd/dfs...")
	}
	m.run("mv /mnt/ssd/away /mnt/ssd/dfs; systemctl start dfsd; dfsctl wait ready")

	m.run(steps[last])
	m.run("dfsd service install; dfsctl wait healthy; seq 999999 | cmp - /dfs/film; cmp /dfs/film /dfs/other")
}

func TestErrorAdviceSalvagesFilesOfExtraDisk(t *testing.T) {
	testenv.NeedAll(t, "boots two machines")
	machines := bootMachines(t, harness.Hosts(t, 1, nil)[0], "server", "desktop")
	server, desktop := machines[0], machines[1]
	server.run("dfsd service install --mount /dfs")

	joinCommand := func() string {
		return "dfsd service install --mount /dfs " + string(tokenPattern.Find(server.output("dfsctl token create")))
	}
	desktop.run("mkdir /srv/disk; " + joinCommand() + ` --capacity 1M --disk /srv/disk:1G
		dfsctl layout set /dfs copies=1,policy=local-first; head -c 8M /dev/urandom | tee /srv/film >/dfs/film
		dfsctl wait durable /dfs; dfsd service remove; rm -r /var/lib/dfs`)

	server.await("dfsctl peer remove desktop --force-lost")
	server.run("! dfsctl fsck")
	desktop.run("! "+joinCommand()+" --disk /srv/disk", "...", "...any stopped member...")
	desktop.run(joinCommand())

	for _, refusedCommand := range []string{"dfsctl disk add /srv/disk", "dfsd salvage /srv/disk --to ~/saved"} {
		output := desktop.output("! " + refusedCommand + " 2>&1")
		advice := regexp.MustCompile(`(dfsd stop .*); then start`).FindSubmatch(output)
		if advice == nil {
			t.Fatalf("%s: %s", refusedCommand, output)
		}
		desktop.run(string(advice[1]) + "; cmp ~/saved/film /srv/film; rm -r ~/saved; systemctl start dfsd")
	}
}
