package manual

import (
	"strings"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

const officePage = "docs/office.md"

// officeFixture has the machines of the page for a lab or an office, by the names in its prompts.
type officeFixture struct {
	t        *testing.T
	machines map[string]machine
	sections []string // those that were not followed yet
}

// runSection runs the commands of the next section, which must have this title. It copies new tokens to all machines.
func (o *officeFixture) runSection(title string) {
	o.t.Helper()
	if len(o.sections) == 0 || !strings.HasPrefix(o.sections[0], title+"\n") {
		o.t.Fatalf("the next section is not %q", title)
	}
	for _, b := range parsePage(officePage, o.sections[0]).blocks {
		for line := range strings.Lines(b.text) {
			name, command, _ := strings.Cut(strings.TrimSpace(line), "$ ")
			o.machines[name].run(command)
			if _, file, _ := strings.Cut(command, " > "); strings.HasSuffix(file, "-token") {
				o.copyToAll(o.machines[name], file)
			}
		}
	}
	o.sections = o.sections[1:]
}

func (o *officeFixture) copyToAll(from machine, file string) {
	o.t.Helper()
	token, err := from.command("cat " + file).Output()
	if err != nil {
		o.t.Fatal(err)
	}
	for _, m := range o.machines {
		m.run("echo >" + file + " " + string(token))
	}
}

func TestOfficePageWorksAsPrinted(t *testing.T) {
	testenv.NeedAll(t, "boots five machines")
	o := &officeFixture{t, map[string]machine{}, strings.Split(loadPage(t, officePage).text, "\n## ")[1:]}
	names := []string{"server1", "server2", "server3", "desk1", "desk2"}
	for i, m := range bootMachines(t, harness.Hosts(t, 1, nil)[0], names...) {
		m.run("groupadd lab; useradd -G lab ann")
		o.machines[names[i]] = m
	}
	server, desk1, desk2 := o.machines["server1"], o.machines["desk1"], o.machines["desk2"]

	o.runSection("The servers")
	server.await(`dfsctl snapshot list /dfs --json | grep '"scheduled": *true'`)
	o.runSection("Enrol workstations by script")
	desk1.run("! dfsctl token create", "...role...", "...")

	o.runSection("Quotas")
	desk1.run("sudo -u ann touch /dfs/ann/notes /dfs/projects/plan")
	desk1.run("! sudo -u ann touch /dfs/unlimited", "...Permission denied")
	desk1.run("! ls /dfs/ann", "...Permission denied")
	desk1.run("sudo -u ann df -h --output=size /dfs/ann", "Size", "100G")

	desk1.run("sudo -u ann sh -c 'seq 1000 >/dfs/projects/draft; sync /dfs/projects/draft; rm /dfs/projects/draft'")
	o.runSection("Who removed it, and who fills the drive")
	server.await("dfsctl trash list /dfs/projects --by ann --all | grep 'ann on desk1.*draft'")

	o.sections = o.sections[2:] // see TestOfficePageTasksWorkAsPrinted
	desk1.run("until sudo -u ann dfsctl task list; do sleep 0.1; done")

	server.run("dfsctl token create >/root/token")
	o.copyToAll(server, "/root/token")
	desk2.run("dfsd service install - --mount /dfs </root/token")
	o.runSection("Votes and copies on desktops")
	desk2.run("sudo -u ann sh -c 'seq 100000 >/dfs/ann/numbers'; dfsctl where /dfs/ann/numbers | grep desk2")
	desk2.run("systemctl stop dfsd")
	desk1.run("seq 100000 | sudo -u ann cmp - /dfs/ann/numbers")

	o.runSection("A stolen workstation")
	desk1.run("! sudo -u ann cat /dfs/ann/numbers", "...")
	desk1.run("systemctl stop dfsd")
	desk1.run("! timeout 60 dfsd up --data /var/lib/dfs", "...has left...", "...")
	if len(o.sections) > 0 {
		t.Errorf("not followed: %q", o.sections)
	}
}

// Booted machines cannot limit memory, and so run no tasks of a group. These peers have the whole sandbox.
func TestOfficePageTasksWorkAsPrinted(t *testing.T) {
	testenv.NeedAll(t, "follows a page of the manual")
	testenv.Need(t, testenv.OtherUsers)
	programs := t.TempDir()
	harness.Shell(t, programs, `cp "$0"/dfsctl . && chmod 755 . ..`, harness.Program(""))
	c := harness.Start(t, 1, harness.Options{})

	terminalOn := func(p *harness.Peer) terminal {
		return terminal{t: t, home: programs, env: []string{"DFS_DATA=" + p.Data}, replacer: strings.NewReplacer(
			"/dfs", p.Mount, "sudo -u ann ", "env -u DFS_DATA setpriv --reuid 3000 --regid 3000 --groups 4000 ~/")}
	}

	server := terminalOn(c.Peer(1))
	desk := c.AddWithFlags("--no-store", "--task-group", "4000")
	server.run("install -d -m 700 -o 3000 /dfs/ann; dfsctl peer role " + desk.Name() + " user")
	waitFor(t, "the control plane", func() bool {
		return terminalOn(desk).command(t.Context(), "cd /dfs; sudo -u ann dfsctl task list").Run() == nil
	})
	terminals := map[string]terminal{"server1": server, "desk1": terminalOn(desk)}
	runSection := func(title string) {
		t.Helper()
		for line := range strings.Lines(findOnPage(t, loadPage(t, officePage),
			"(?s)## "+title+"\n.*?```text\n(.*?)```")) {
			name, command, _ := strings.Cut(line, "$ ")
			terminals[name].run(command)
		}
	}

	runSection("Tasks")
	server.run("stat -c %u /dfs/ann/result; cat /dfs/ann/result", "3000", "done")

	server.run("dfsctl run --detach -- sleep 3000 >/dev/null")
	terminalOn(desk).run("cd /dfs; sudo -u ann dfsctl run --detach --array 1-6 -- sleep 1000 >/dev/null")
	runSection("When somebody leaves")
	server.run("dfsctl task list | head -1", "1 task waits or runs")
	terminalOn(desk).run("cd /dfs; ! sudo -u ann dfsctl run -- true", "...quota...", "...")
}

func TestOfficeServersAdmitJobsFromWorkstations(t *testing.T) {
	testenv.NeedAll(t, "follows a page of the manual")
	testenv.Need(t, testenv.Mounts, testenv.OtherUsers)
	programs := t.TempDir()
	harness.Shell(t, programs, `cp "$0"/dfsctl . && chmod 755 . ..`, harness.Program(""))
	accounts := &harness.Accounts{Passwd: "ann:x:3000:3000::/:/bin/sh", Group: "lab:x:4000:ann"}
	c := harness.Start(t, 1, harness.Options{Accounts: accounts})
	server, desk := c.Peer(1), c.AddWithFlags("--no-store", "--task-group", "lab")

	run := func(p *harness.Peer, line string, want ...string) {
		t.Helper()
		line = strings.NewReplacer("/dfs", p.Mount,
			"sudo -u ann ", "env -u DFS_DATA setpriv --reuid 3000 --regid 3000 --init-groups ~/").Replace(line)
		term := terminal{t: t, home: programs, replacer: strings.NewReplacer(),
			env: []string{"DFS_DATA=" + p.Data, "LINE=" + line}}
		term.run(strings.Join(p.EnterArgs(), " ")+` bash -ec "$LINE"`, want...)
	}
	const awaitPlane = "cd /dfs; until sudo -u ann dfsctl task list; do sleep 0.1; done >/dev/null 2>&1"
	run(server, "install -d -m 700 -o ann /dfs/ann; dfsctl peer role "+desk.Name()+" user >/dev/null")
	run(desk, awaitPlane)

	peers := map[string]*harness.Peer{"server1": server, "desk1": desk}
	for line := range strings.Lines(findOnPage(t, loadPage(t, officePage),
		"(?s)### Jobs outside the sandbox\n.*?```text\n(.*?)```")) {
		name, command, _ := strings.Cut(line, "$ ")
		run(peers[name], command)
	}
	run(server, "cat /dfs/ann/account", "ann")

	run(server, `printf '#!/bin/sh\n#SBATCH -o job.out\necho $USER $DFS_PEER\n' >/dfs/ann/job.sh`)
	run(desk, "cd /dfs/ann; sudo -u ann dfsctl run job.sh 2>&1 | grep -c 'runs outside the sandbox'", "1")
	run(server, "cat /dfs/ann/job.out", "ann "+server.Name())
}
