package manual

import (
	"regexp"
	"strings"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// Ann is 1000 on the server, and Bob is 1000 on the desktop, where a directory service has the first spare number.
func TestServiceInstallRefusesSwappedPeople(t *testing.T) {
	testenv.NeedAll(t, "boots two machines")
	machines := bootMachinesWith(t, harness.Hosts(t, 1, nil)[0], []string{"libnss-extrausers"}, "server", "desktop")
	server, desktop := machines[0], machines[1]
	server.run("useradd -u 1000 ann; dfsd service install --mount /dfs; install -d -m 700 -o ann /dfs/ann")
	token := string(tokenPattern.Find(server.output("dfsctl token create")))
	desktop.run(`useradd -u 1000 bob; echo dora:x:20000:100::/:/bin/sh >/var/lib/extrausers/passwd
		sed -i 's/^passwd:.*/& extrausers/' /etc/nsswitch.conf`)

	refusal := string(desktop.output("! dfsd service install " + token + " --mount /dfs --no-store 2>&1"))
	desktop.run("! dfsd join "+token+" --no-mount", "...user 1000 is ann on server and bob on this machine...", "...")
	desktop.run("! dfsd join "+token+" --no-mount --map-group off", "...user 1000 is ann on server...", "...")
	desktop.run("! dfsd join "+token+" --no-mount --map-user bob=21000", "...group 1000 is ann on server...", "...")

	desktop.run("! mountpoint -q /dfs && ! systemctl -q is-enabled dfsd")
	server.run("! dfsctl peer list | grep desktop")
	commands := regexp.MustCompile(`sudo dfsd service install TOKEN .*`).FindAllString(refusal, -1)
	if len(commands) != 3 {
		t.Fatalf("got %d commands, want 3:\n%s", len(commands), refusal)
	}
	for i, want := range []string{"--map-user bob=ann:1000", "--map-user bob=21000", "--map-user off"} {
		if !strings.Contains(commands[i], want) {
			t.Errorf("got %q, want %s", commands[i], want)
		}
	}

	desktop.run(strings.Replace(commands[1], "TOKEN", token, 1))
	desktop.run("! sudo -u bob ls /dfs/ann", "...Permission denied")
	desktop.run("! setpriv --reuid dora --regid 100 --clear-groups ls /dfs/ann", "...Permission denied")
	desktop.run("dfsd config no-store", "...", "no-store true ...")
}

// A script that does not answer the question about numbers leaves the machine outside.
func TestSetupDecidesOnSwappedPeopleBeforeJoining(t *testing.T) {
	testenv.NeedAll(t, "boots two machines")
	machines := bootMachines(t, harness.Hosts(t, 1, nil)[0], "server", "desktop")
	server, desktop := machines[0], machines[1]
	server.run("useradd -u 1000 ann")
	token := tokenPattern.FindString(server.start("dfsd setup --yes").waitForExit(0))
	desktop.run("useradd -u 1000 bob")
	setup := "echo " + token + " | dfsd setup --yes --token-file -"

	desktop.run("! "+setup, "...", "...--map-accounts is needed...", "...")
	server.run("! dfsctl peer list | grep desktop")

	desktop.run(setup + " --map-accounts no")
	desktop.run("sudo -u bob ls /dfs/ann")
}
