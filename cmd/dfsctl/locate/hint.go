package locate

import (
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/fault"
)

// HintIfNotRunning adds the command that starts the peer to errors of a peer that does not run.
func HintIfNotRunning(client *admin.Client, err error) error {
	switch fault.KindOf(err) {
	case fault.NotExist, fault.Unreachable:
		// Other users may not look at the socket, although the peer runs and has answered them.
		_, statErr := os.Stat(filepath.Join(client.Data(), admin.SocketName))
		if (statErr != nil && !os.IsPermission(statErr)) || fault.KindOf(err) == fault.Unreachable {
			data := client.Data()
			switch {
			case os.Getenv("DFS_TASK") != "":
				return cli.Hint(err, "run this command outside of tasks: a task cannot reach the daemon")
			case !peerconf.HasNoPeer(data):
				return cli.Hint(err, "%s", peerconf.StartCommand(data))
			case peerconf.IsDefaultData(data):
				return cli.Hint(err,
					"to join a cluster: dfsd join TOKEN --mount ~/dfs; to create one: dfsd up --mount ~/dfs")
			}
			return cli.Hint(err, "to join a cluster: dfsd join TOKEN --data %s --mount ~/dfs; "+
				"to create one: dfsd up --data %s --mount ~/dfs", data, data)
		}
	}
	return err
}

// AddPathHint adds a next step to the error of a request about path.
func (l *Locator) AddPathHint(c *cobra.Command, client *admin.Client, path string, err error) error {
	err = HintIfNotRunning(client, err)
	if fault.NextStep(err) != "" || !l.PathInMount { // else path need not exist on this machine
		return err
	}
	switch fault.KindOf(err) {
	case fault.NotExist, fault.NotDir:
		return cli.Hint(err, "ls %s", cli.Printable(filepath.Dir(path)))
	case fault.IsDir:
		return cli.Hint(err, "ls %s, and name a file of it", cli.Printable(path))
	}
	return err
}

// AdminCommand returns the words with which this user begins an administrative command.
func AdminCommand(status admin.Status) string {
	if status.Self.ByRoot && (os.Geteuid() != 0 || os.Getenv("SUDO_USER") != "") {
		return "sudo dfsctl"
	}
	return "dfsctl"
}
