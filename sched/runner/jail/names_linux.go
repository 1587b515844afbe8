package jail

import (
	"bytes"
	"math/bits"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Programs name their temporary files and locks by process number and host name. Sandboxes on many machines share the
// drive, so they must differ in both.

// setNextPID chooses the number of the next process. The file acts on the namespace of its writer. Numbers begin
// at 2 if the kernel lacks the file, or a container has made it read-only.
func (s *syscallScript) setNextPID(serial uint64) {
	file := s.call(unix.SYS_OPENAT, cwd, "/proc/sys/kernel/ns_last_pid", unix.O_WRONLY|unix.O_CLOEXEC).
		tolerate().result()
	for _, limit := range []uint64{1 << 15, 1 << 22} { // the usual values of pid_max; the kernel refuses numbers above
		number := strconv.FormatUint(pidOffset(serial, limit), 10)
		s.call(unix.SYS_PWRITE64, file, number, len(number), 0).tolerate()
	}
	s.call(unix.SYS_CLOSE, file).tolerate()
}

// pidOffset spreads serial numbers by the golden ratio, so that any n consecutive ones lie about limit/3n apart,
// or more. The highest numbers are left for growth, because all sandboxes wrap around to the same number.
func pidOffset(serial, limit uint64) uint64 {
	const golden, lowest = 0x9e3779b97f4a7c15, 1000
	offset, _ := bits.Mul64(serial*golden, limit-limit/8)
	return lowest + offset
}

// hostAddress is not that of localhost or, on Debian, of the machine, so that a reverse lookup finds the host name.
var hostAddress = netip.AddrFrom4([4]byte{127, 0, 1, 2})

// hostsFile returns /etc/hosts with a line for the sandbox's names, or nil if it has no host name.
func (s *Spec) hostsFile() []byte {
	if s.Hostname == "" {
		return nil
	}
	var systemHosts []byte
	if info, err := os.Stat("/etc/hosts"); err == nil && info.Mode()&0o004 != 0 {
		systemHosts, _ = os.ReadFile("/etc/hosts") // otherwise these names are the only ones
	}

	// In the machine's network, the machine's own entry is the better one: services may listen only at that address.
	line := hostAddress.String() + " " + s.Hostname
	keepsEntry := (s.Network || s.PeerName == "localhost") && listsHost(systemHosts, s.PeerName)
	if s.PeerName != "" && !keepsEntry && !strings.ContainsAny(s.PeerName, " \t\n#") {
		line += " " + s.PeerName
	}
	return append([]byte(line+"\n"), systemHosts...)
}

// listsHost reports whether the text of a hosts file has an address for name.
func listsHost(hosts []byte, name string) bool {
	wanted := []byte(name)
	for line := range bytes.Lines(hosts) {
		line, _, _ = bytes.Cut(line, []byte("#"))
		if bytes.Contains(line, wanted) && slices.Contains(strings.Fields(string(line)), name) {
			return true
		}
	}
	return false
}
