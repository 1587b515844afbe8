package manual

import (
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// Bob gets his account on the desktop after its setup, and so with another number. The default answers map it.
func TestSetupMapsAccountCreatedLater(t *testing.T) {
	testenv.NeedAll(t, "boots two machines")
	machines := bootMachines(t, harness.Hosts(t, 1, nil)[0], "server", "desktop")
	server, desktop := machines[0], machines[1]
	server.run("useradd ann; useradd bob")
	token := tokenPattern.FindString(server.start("dfsd setup --yes").waitForExit(0))
	server.run("echo mine | sudo -u bob tee /dfs/bob/diary /dfs/shared/list")

	desktop.run("useradd ann; echo " + token + " | dfsd setup --yes --token-file -; useradd bob")
	desktop.start("dfsd setup").acceptDefaultsUntil("Done.").waitForExit(0)
	desktop.run("sudo -u bob cat /dfs/bob/diary /dfs/shared/list", "mine", "mine")
}

// Dora gets her accounts after the setup of both servers. Enter gives her a folder, and the group on each.
func TestSetupAdmitsPersonWhoComesLater(t *testing.T) {
	testenv.NeedAll(t, "boots two machines")
	machines := bootMachines(t, harness.Hosts(t, 1, nil)[0], "server1", "server2")
	machines[0].run("useradd ann; useradd bob")
	token := tokenPattern.FindString(machines[0].start("dfsd setup --yes").waitForExit(0))
	machines[1].run("useradd ann; useradd bob; echo " + token + " | dfsd setup --yes --token-file -")
	machines[0].run("sleep 1") // the drive tells new accounts by the second

	for _, m := range machines {
		m.run("useradd dora")
		m.start("dfsd setup").acceptDefaultsUntil("Done.").waitForExit(0)

		m.run("sudo -u dora touch /dfs/dora/diary /dfs/shared/list")
	}
}
