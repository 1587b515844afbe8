package main

import (
	"context"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"dfs/net/clock"
	"dfs/sched/control"
)

const listenAgain = 5 * time.Second

// gate serves the JSON protocol on an address.
type gate struct {
	*control.Gate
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
			g.addr.Store(&addr)
			g.changed()
			err = g.Serve(ctx, l)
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
