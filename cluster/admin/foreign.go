package admin

import (
	"net"
	"net/http"
	"net/url"
	"strings"
)

// CheckForeign returns the HTTP status and the reason for which a request is refused, or 0. After DNS rebinding, a
// browser sends a host name as Host, never an address. A page of another site sends its own Origin. The argument
// listenAddr is the HOST or HOST:PORT that the server was told to listen on.
func CheckForeign(r *http.Request, listenAddr string) (code int, why string) {
	switch {
	case !isKnownHost(r.Host, listenAddr):
		return http.StatusMisdirectedRequest, "this address is not served under that name"
	case !isSameOrigin(r.Header.Get("Origin"), r.Host):
		return http.StatusForbidden, "foreign origin"
	}
	return 0, ""
}

func isKnownHost(hostport, listenAddr string) bool {
	host := hostOf(hostport)
	if host == "localhost" || net.ParseIP(host) != nil {
		return true
	}
	return host != "" && strings.EqualFold(host, hostOf(listenAddr))
}

func hostOf(hostport string) string {
	if host, _, err := net.SplitHostPort(hostport); err == nil {
		return host
	}
	return strings.Trim(hostport, "[]")
}

func isSameOrigin(origin, host string) bool {
	if origin == "" {
		return true
	}
	u, err := url.Parse(origin)
	return err == nil && u.Host != "" && strings.EqualFold(u.Host, host)
}

// FromLoopback reports whether a request comes from this machine.
func FromLoopback(r *http.Request) bool {
	ip := net.ParseIP(hostOf(r.RemoteAddr))
	return ip != nil && ip.IsLoopback()
}
