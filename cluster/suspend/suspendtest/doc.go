// Package suspendtest fakes systemd-logind on a private D-Bus. It announces suspensions, and suspends nothing.
package suspendtest
