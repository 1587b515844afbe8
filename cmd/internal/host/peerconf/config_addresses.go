package peerconf

import (
	"net"
	"net/netip"
	"strconv"
	"strings"

	"dfs/net/fault"
)

func addressSetter(allowOff bool, field func(*Config) *string) func(*Config, string) error {
	return func(c *Config, s string) error {
		*field(c) = s
		if allowOff && s == "off" {
			return nil
		}
		_, port, err := net.SplitHostPort(s)
		if n, portErr := strconv.ParseUint(port, 10, 16); err != nil || portErr != nil || n > 65535 {
			return fault.New("address", fault.Invalid, "%q: write HOST:PORT", s)
		}
		return nil
	}
}

func setTrackers(c *Config, s string) error {
	c.Trackers = strings.ReplaceAll(s, " ", "")
	for t := range strings.SplitSeq(c.Trackers, ",") {
		if checkAdvertised(t) != nil {
			return fault.New("tracker", fault.Invalid, "%q: write HOST or HOST:PORT", t)
		}
	}
	return nil
}

func checkAdvertised(s string) error {
	host, port, err := net.SplitHostPort(s)
	if err != nil {
		host = strings.Trim(s, "[]")
		port = "1"
	}
	ip, ipErr := netip.ParseAddr(host)
	n, portErr := strconv.ParseUint(port, 10, 16)
	if host == "" || (ipErr != nil && strings.ContainsAny(host, ":/ ,")) || (ipErr == nil && ip.IsUnspecified()) ||
		portErr != nil || n == 0 {
		return fault.New("advertise", fault.Invalid,
			"%q: write HOST or HOST:PORT, as other machines would call this one", s)
	}
	return nil
}
