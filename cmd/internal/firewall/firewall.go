// Package firewall tells people how to open ports. It changes nothing.
package firewall

import (
	"os"
	"strings"
)

// Command returns the command that opens ports such as "9001/tcp", or "" if neither firewalld nor ufw is installed.
func Command(ports ...string) string {
	switch {
	case installed("firewall-cmd"):
		return "sudo firewall-cmd --permanent --add-port=" + strings.Join(ports, " --add-port=") +
			" && sudo firewall-cmd --reload"
	case installed("ufw"):
		return "sudo ufw allow " + strings.Join(ports, " && sudo ufw allow ")
	}
	return ""
}

// installed does not use PATH, in which users often lack /usr/sbin.
func installed(program string) bool {
	for _, dir := range []string{"/usr/bin/", "/usr/sbin/"} {
		if _, err := os.Stat(dir + program); err == nil {
			return true
		}
	}
	return false
}
