//go:build !windows

package peerconf

const startMachineService = "sudo systemctl start dfsd"

// enabledUnit is the link that systemd creates if the machine's service starts at boot. It is a variable for tests.
var enabledUnit = "/etc/systemd/system/multi-user.target.wants/dfsd.service"

// MachineServiceData returns the data directory of the peer that runs as the machine's service, or "" if there is none.
func MachineServiceData() string { return dataOfUnit(enabledUnit) }

// candidateDataDirs is needed only on Windows.
func candidateDataDirs() []string { return nil }
