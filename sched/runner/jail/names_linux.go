package jail

import (
	"context"
	"math/bits"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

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

	// In the machine's network, the machine's own address is the better one: services may listen only there.
	line := hostAddress.String() + " " + s.Hostname
	isUsable := s.PeerName != "" && s.PeerName != "localhost" && !strings.ContainsAny(s.PeerName, " \t\n#")
	if isUsable && !(s.Network && machineResolves(s.PeerName)) {
		line += " " + s.PeerName
	}
	return append([]byte(line+"\n"), systemHosts...)
}

// lookupHost uses only the hosts file and DNS, because other sources may not work in a sandbox. Tests replace it.
var lookupHost = (&net.Resolver{PreferGo: true}).LookupHost

// hostLookup says whether this machine found an address for a name.
type hostLookup struct {
	name    string
	isFound bool
	at      time.Time
}

// lastHostLookup spares most tasks the wait for DNS. One entry is enough, because a runner has one peer.
var lastHostLookup atomic.Pointer[hostLookup]

// machineResolves reports whether this machine has an address for name, in its hosts file or in DNS.
func machineResolves(name string) bool {
	const maxAge, timeout = time.Minute, time.Second
	if last := lastHostLookup.Load(); last != nil && last.name == name && time.Since(last.at) < maxAge {
		return last.isFound
	}

	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	_, err := lookupHost(ctx, name)
	lastHostLookup.Store(&hostLookup{name: name, isFound: err == nil, at: time.Now()})
	return err == nil
}
