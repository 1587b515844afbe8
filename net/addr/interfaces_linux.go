package addr

import (
	"encoding/hex"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// interfaceDetails are the facts about interfaces that package net lacks.
type interfaceDetails struct {
	hasDefaultRoute map[string]bool     // interfaces with a default route
	unstableAddrs   map[netip.Addr]bool // IPv6 addresses that are replaced daily, or not usable
}

func readDetails() interfaceDetails {
	details := interfaceDetails{map[string]bool{}, map[netip.Addr]bool{}}
	for _, f := range readFields("/proc/net/route") {
		// A default route has a zero destination and a zero mask.
		if len(f) > 7 && f[1] == "00000000" && f[7] == "00000000" {
			details.hasDefaultRoute[f[0]] = true
		}
	}

	for _, f := range readFields("/proc/net/ipv6_route") {
		if len(f) > 9 && f[1] == "00" && strings.Trim(f[0], "0") == "" && f[9] != "lo" {
			details.hasDefaultRoute[f[9]] = true
		}
	}

	for _, f := range readFields("/proc/net/if_inet6") {
		if len(f) < 6 {
			continue
		}
		b, err := hex.DecodeString(f[0])
		ip, ok := netip.AddrFromSlice(b)
		flags, ferr := strconv.ParseUint(f[4], 16, 32)
		const unstable = unix.IFA_F_TEMPORARY | unix.IFA_F_DEPRECATED | unix.IFA_F_TENTATIVE | unix.IFA_F_DADFAILED
		if err == nil && ferr == nil && ok && flags&unstable != 0 {
			details.unstableAddrs[ip] = true
		}
	}

	return details
}

// readFields returns the words of each line of a file.
func readFields(path string) (rows [][]string) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil
	}
	for line := range strings.Lines(string(text)) {
		rows = append(rows, strings.Fields(line))
	}
	return rows
}

func (d interfaceDetails) isDefault(name string) bool { return d.hasDefaultRoute[name] }

func (d interfaceDetails) isBridge(name string) bool {
	_, err := os.Stat(filepath.Join("/sys/class/net", name, "bridge"))
	return err == nil
}

func (d interfaceDetails) isUnstable(ip netip.Addr) bool { return d.unstableAddrs[ip] }
