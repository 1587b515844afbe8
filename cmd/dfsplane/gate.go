package main

import (
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"dfs/blockstore/disk"
	"dfs/net/clock"
	"dfs/sched/control"
)

const listenAgain = 5 * time.Second

// addressName is the file in the data directory from which clients of this machine learn the port.
const addressName = "plane.addr"

// gate serves the JSON protocol on an address.
type gate struct {
	*control.Gate
	data    string
	listen  string // HOST:PORT, or "off"
	log     *slog.Logger
	addr    atomic.Pointer[string] // as really bound
	changed func()                 // is called when addr has changed
}

// Addr returns the address on which the protocol is served, or "" if it is not served.
func (g *gate) Addr() string {
	if a := g.addr.Load(); a != nil {
		return *a
	}
	return ""
}

// Run serves until ctx ends. A port that is taken is tried again every few seconds; tasks run meanwhile.
func (g *gate) Run(ctx context.Context) error {
	for told := false; g.listen != "off" && ctx.Err() == nil; {
		l, err := net.Listen("tcp", g.listen)
		if err == nil {
			addr := l.Addr().String()
			g.publishAddress(l.Addr().(*net.TCPAddr))
			g.addr.Store(&addr)
			g.changed()
			err = g.Serve(ctx, l)
			withdrawAddress(g.data)
			g.addr.Store(nil)
			g.changed()
			told = false
		}

		if err != nil && !told {
			g.log.Warn("the JSON protocol is not served", "listen", g.listen, "err", err, "next",
				"dfsd config set plane HOST:PORT")
			told = true
		}
		clock.Sleep(ctx, listenAgain)
	}
	return nil
}

// publishAddress writes the file addressName.
func (g *gate) publishAddress(bound *net.TCPAddr) {
	addr := *bound
	if addr.IP.IsUnspecified() { // Windows cannot connect to such an address
		addr.IP = net.IPv4(127, 0, 0, 1)
	}
	if err := disk.Replace(g.data, addressName, []byte(addr.String()+"\n")); err != nil {
		g.log.Warn("clients of the JSON protocol need DFS_PLANE to find its port", "err", err)
	}
}

// withdrawAddress removes the file addressName, because anybody may take a port that is no longer served.
func withdrawAddress(data string) {
	_ = os.Remove(filepath.Join(data, addressName)) // it is usually missing at a start
}
