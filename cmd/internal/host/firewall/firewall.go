// Package firewall tells people how to open ports. It changes nothing.
package firewall

import (
	"os"
	"strings"
)

// OpenPortsCommand returns the command that opens ports such as "9001/tcp", or "" if neither firewalld nor ufw is
// installed.
func OpenPortsCommand(ports ...string) string {
	switch {
	case isInstalled("firewall-cmd"):
		return "sudo firewall-cmd --permanent --add-port=" + strings.Join(ports, " --add-port=") +
			" && sudo firewall-cmd --reload"
	case isInstalled("ufw"):
		return "sudo ufw allow " + strings.Join(ports, " && sudo ufw allow ")
	}
	return ""
}

// isInstalled does not use PATH, in which users often lack /usr/sbin.
func isInstalled(program string) bool {
	for _, dir := range []string{"/usr/bin/", "/usr/sbin/"} {
		if _, err := os.Stat(dir + program); err == nil {
			return true
		}
	}
	return false
}
