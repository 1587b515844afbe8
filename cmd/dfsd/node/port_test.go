package node

import (
	"io"
	"net"
	"path/filepath"
	"testing"

	"dfs/cluster/identity"
	"dfs/net/porttest"
)

// A peer holds its port while it joins. Otherwise it could become a member that cannot listen at its address.
func TestListenPortIsHeldDuringJoin(t *testing.T) {
	t.Parallel()
	a := startPeer(t, filepath.Join(t.TempDir(), "a"))
	cfg := Config{Listen: porttest.Reserve(t)}
	a.withNewToken()(&cfg)

	token, err := identity.ParseToken(cfg.Token)
	must(t, err)
	relay, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer relay.Close()
	token.Addrs = []string{relay.Addr().String()}

	freeProtocols := make(chan string, 2)
	go func() {
		in, err := relay.Accept()
		if err != nil {
			return
		}
		defer in.Close()
		if l, err := net.Listen("tcp", cfg.Listen); err == nil {
			l.Close()
			freeProtocols <- "TCP"
		}
		if l, err := net.ListenPacket("udp", cfg.Listen); err == nil {
			l.Close()
			freeProtocols <- "UDP"
		}
		if out, err := net.Dial("tcp", a.net.Addr()); err == nil {
			defer out.Close()
			go io.Copy(out, in)
			io.Copy(in, out)
		}
	}()

	startPeer(t, filepath.Join(t.TempDir(), "b"), func(c *Config) { c.Listen, c.Token = cfg.Listen, token.Text() })
	for len(freeProtocols) > 0 {
		t.Errorf("another program could take the port for %s", <-freeProtocols)
	}
}
