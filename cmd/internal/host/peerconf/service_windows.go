package peerconf

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/registry"
)

// ServiceName is the name of the machine's service.
const ServiceName = "dfsd"

const startMachineService = "sc.exe start " + ServiceName

// MachineServiceData returns the data directory of the peer that runs as the machine's service, or "" if there is none.
// Every user may read the service's command line.
func MachineServiceData() string {
	const services = `SYSTEM\CurrentControlSet\Services\`
	key, err := registry.OpenKey(registry.LOCAL_MACHINE, services+ServiceName, registry.QUERY_VALUE)
	if err != nil {
		return ""
	}
	defer key.Close()
	line, _, _ := key.GetStringValue("ImagePath") // after an error there are no arguments
	args, _ := windows.DecomposeCommandLine(line)
	if i := slices.Index(args, "--data"); i >= 0 && i+1 < len(args) {
		return args[i+1]
	}
	return ""
}

// candidateDataDirs returns the data directories in which peers are looked for, because Windows has no table of mounts
// or sockets: that of the user, that of the service, and that of DFS_DATA.
func candidateDataDirs() (dirs []string) {
	own, _ := DataDir()
	for _, dir := range []string{own, MachineServiceData(), os.Getenv("DFS_DATA")} {
		abs, err := filepath.Abs(dir)
		same := func(other string) bool { return strings.EqualFold(other, abs) }
		if dir != "" && err == nil && !slices.ContainsFunc(dirs, same) {
			dirs = append(dirs, abs)
		}
	}
	return dirs
}
