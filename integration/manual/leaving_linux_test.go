package manual

import (
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

func TestRemovedUsersFilesStayPrivateUntilReturn(t *testing.T) {
	testenv.NeedAll(t, "boots a machine")
	m := bootMachines(t, harness.Hosts(t, 1, nil)[0], "server")[0]
	const grepDoctor = "(dfsd doctor || true) | grep " // its exit code covers the rest of the machine too
	const checkAccountsAgree = grepDoctor + "'names, UIDs and GIDs agree'"
	m.run("useradd ann; useradd carl; dfsd setup --yes; echo dear | sudo -u carl tee /dfs/carl/diary")
	m.run("userdel carl; dfsd setup --yes; useradd dave; " + checkAccountsAgree)
	m.run("! sudo -u dave cat /dfs/carl/diary", "...Permission denied")
	m.run("stat -c %U:%G /dfs/carl", "dfs-1001:dfs-1001")
	m.run("dfsd setup --yes", "...", "Nothing to change.", "...")

	m.run("useradd carl; dfsd setup --yes --map-accounts yes; " + checkAccountsAgree)
	m.run("sudo -u carl cat /dfs/carl/diary", "dear")
	m.run("usermod -l anna ann; " + grepDoctor + "'was ann and is anna'; dfsctl people forget ann; " +
		checkAccountsAgree)
}
