package servecmd

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/web/webdav"
	"dfs/net/addr"
	"dfs/net/clock"
)

const (
	renewalWarningLead = 30 * 24 * time.Hour
	certCheckInterval  = 10 * time.Minute
)

// urls returns the present addresses of the server, and prints the warnings about its certificate.
func (d savedWebDAVSettings) urls(c *cobra.Command) (urls []string) {
	scheme := "https://"
	if d.NoTLS {
		scheme = "http://"
	}
	addresses, warnings := d.checkCertificate(addr.LocalAddrs(), time.Now())
	for _, text := range warnings {
		c.PrintErrln("warning:", text)
	}
	for _, address := range addresses {
		urls = append(urls, scheme+address+"/")
	}
	return urls
}

// sortNamesFirst orders URLs for people, because a name outlasts a change of address. Scripts get the numbers first,
// which work without a resolver for .local.
func sortNamesFirst(urls []string) []string {
	var names, numbers []string
	for _, text := range urls {
		if u, err := url.Parse(text); err == nil && net.ParseIP(u.Hostname()) == nil {
			names = append(names, text)
		} else {
			numbers = append(numbers, text)
		}
	}
	return append(names, numbers...)
}

// checkCertificate returns each HOST:PORT that the server's certificate covers, or all if it covers none. localIPs has
// the addresses of this machine.
func (d savedWebDAVSettings) checkCertificate(localIPs []netip.Addr, now time.Time) (coveredAddrs, warnings []string) {
	listenAddrs := addr.ForListener(d.Listen, localIPs)
	leaf := webdav.ReadCertificate(string(d.Certificate))
	if leaf == nil {
		return listenAddrs, nil
	}

	var uncoveredHosts []string
	for _, address := range slices.Concat(listenAddrs, d.namedAddresses(leaf)) {
		switch host, _, _ := net.SplitHostPort(address); {
		case slices.Contains(coveredAddrs, address):
		case leaf.VerifyHostname(host) == nil:
			coveredAddrs = append(coveredAddrs, address)
		case !strings.Contains(host, ":") || address == listenAddrs[0]: // further addresses of IPv6 change every day
			uncoveredHosts = append(uncoveredHosts, host)
		}
	}

	uncoveredText := "the certificate does not cover " + strings.Join(uncoveredHosts, ", ")
	if d.OwnCertificate && uncoveredHosts != nil {
		warnings = append(warnings, fmt.Sprintf("%s. For a new one, which each device must trust again, remove %s",
			uncoveredText, cli.Printable(string(d.Certificate))))
	} else if coveredAddrs == nil {
		warnings = append(warnings, uncoveredText+"; clients must use one of its names instead")
	}
	if renewal := webdav.RenewalTime(leaf); d.OwnCertificate && renewal.Sub(now) < renewalWarningLead {
		warnings = append(warnings, fmt.Sprintf("the certificate will be replaced on %s; each device must then trust "+
			"the new one", renewal.Local().Format(time.DateOnly)))
	}

	if coveredAddrs == nil {
		return listenAddrs, warnings
	}
	return coveredAddrs, warnings
}

// namedAddresses returns HOST:PORT for the names by which other devices may find the server.
func (d savedWebDAVSettings) namedAddresses(leaf *x509.Certificate) (addresses []string) {
	host, port, _ := net.SplitHostPort(d.Listen)
	names := leaf.DNSNames
	if d.OwnCertificate {
		names = []string{mdnsName()}
	}
	if isLoopback(host) || (d.OwnCertificate && host != "" && !net.ParseIP(host).IsUnspecified()) {
		return nil
	}
	for _, name := range names {
		if hostNamePattern.MatchString(name) && !isLoopback(name) {
			addresses = append(addresses, net.JoinHostPort(name, port))
		}
	}
	return addresses
}

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }

// watchCertificate logs the warnings that arise while the server runs, until ctx ends.
func (s *webdavServer) watchCertificate(ctx context.Context, settings savedWebDAVSettings) {
	_, logged := settings.checkCertificate(addr.LocalAddrs(), time.Now())
	for clock.Sleep(ctx, certCheckInterval) {
		_, warnings := settings.checkCertificate(addr.LocalAddrs(), time.Now())
		for _, text := range warnings {
			if !slices.Contains(logged, text) {
				s.log.Warn(text)
			}
		}
		logged = warnings
	}
}
