// Package porttest reserves ports for tests.
//
// A test that only needs a listener listens on port 0 and keeps the listener. A reservation is for the other cases: the
// address must be known before a program starts, it must stay the program's across a restart, or nobody may answer
// there. A port that was found free and then closed does not do for these, because any process may get it next.
package porttest

import (
	"net/netip"
	"testing"
)

// Reserve returns an address on loopback whose port the kernel has chosen, and gives to no other socket until the test
// ends. A program that is told the address can listen there, with TCP and UDP, as often as it likes. While none does,
// connections are refused.
func Reserve(t testing.TB) string {
	t.Helper()
	addr, release, err := reserve()
	if err != nil {
		t.Fatalf("cannot reserve a port: %v", err)
	}
	t.Cleanup(release)
	return addr.String()
}

// host is not 127.0.0.1, because only the TCP port can be held. Sockets that ask for any UDP port are all on 127.0.0.1,
// so they cannot get in the way here.
var host = netip.AddrFrom4([4]byte{127, 0, 0, 2})
