package peer

import (
	"errors"
	"net"
	"syscall"

	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// ListenError explains why the process cannot listen on addr, the value of the setting flag, and advises a next step.
// Its kind is fault.Busy if another program listens there, fault.Invalid if it is no address of this machine, or
// fault.Permission.
func ListenError(flag, addr string, err error) error {
	if err == nil {
		return nil
	}
	host, _, _ := net.SplitHostPort(addr)
	var dns *net.DNSError
	switch {
	case oserr.Is(err, syscall.EADDRNOTAVAIL), errors.As(err, &dns):
		return fault.Advise(fault.New("listen", fault.Invalid, "%s %s is no address of this machine", flag, addr),
			"%s :PORT for all of its addresses, or one that `ip address` shows", flag)
	case oserr.Is(err, syscall.EACCES):
		return fault.Advise(fault.New("listen", fault.Permission, "%s %s: this user may not listen there", flag, addr),
			"choose another %s, with a port above 1023", flag)
	}
	return fault.Advise(fault.New("listen", fault.Busy, "%s %s: another program listens there (%v)", flag, addr,
		systemCause(err)),
		"choose another port, for instance %s %s", flag, net.JoinHostPort(host, "0"))
}

// systemCause returns the system's error without the operations around it.
func systemCause(err error) error {
	if e, ok := errors.AsType[syscall.Errno](err); ok {
		return e
	}
	return err
}
