package manual

import (
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

func TestSetupAndDoctorReportAMissingSandbox(t *testing.T) {
	testenv.NeedAll(t, "boots a machine")
	server := bootMachines(t, harness.Hosts(t, 1, nil)[0], "server")[0]
	const (
		dropIn  = "/etc/systemd/system/dfsd.service.d"
		doctor  = "! sudo -u ann dfsd doctor >/tmp/said && grep 'PROBLEM *programs' /tmp/said"
		problem = "...the task group needs the whole sandbox..."
	)
	server.run("useradd -m ann; useradd -m bob; mkdir " + dropIn)
	server.run(`printf '[Service]\nRestrictNamespaces=yes\n' >` + dropIn + "/test.conf")

	server.run("dfsd setup --yes --people ann,bob --tasks yes | grep 'cannot run all tasks'", problem)
	server.run(doctor, problem)

	server.run("dfsd config set weaker-sandbox true")

	server.run("dfsd setup --yes | grep 'cannot run all tasks'", problem)
	server.run(doctor, problem)
}
