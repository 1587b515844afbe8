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

const listenRetryDelay = 5 * time.Second

// addressName is the file in the data directory from which clients of this machine learn the port.
const addressName = "plane.addr"

// jobControlJSONServer serves the JSON protocol on an address.
type jobControlJSONServer struct {
	*control.Gate
	data         string
	listenAddr   string // HOST:PORT, or "off"
	log          *slog.Logger
	boundAddr    atomic.Pointer[string] // as really bound
	onAddrChange func()                 // is called when boundAddr has changed
}

// Addr returns the address on which the protocol is served, or "" if it is not served.
func (j *jobControlJSONServer) Addr() string {
	if a := j.boundAddr.Load(); a != nil {
		return *a
	}
	return ""
}

// Run serves until ctx ends. A port that is taken is tried again every few seconds; tasks run meanwhile.
func (j *jobControlJSONServer) Run(ctx context.Context) error {
	for reported := false; j.listenAddr != "off" && ctx.Err() == nil; {
		l, err := net.Listen("tcp", j.listenAddr)
		if err == nil {
			addr := l.Addr().String()
			j.publishAddress(l.Addr().(*net.TCPAddr))
			j.boundAddr.Store(&addr)
			j.onAddrChange()
			err = j.Serve(ctx, l)
			withdrawAddress(j.data)
			j.boundAddr.Store(nil)
			j.onAddrChange()
			reported = false
		}

		if err != nil && !reported {
			j.log.Warn("the JSON protocol is not served", "listen", j.listenAddr, "err", err, "next",
				"dfsd config set plane HOST:PORT")
			reported = true
		}
		clock.Sleep(ctx, listenRetryDelay)
	}
	return nil
}

// publishAddress writes the file addressName.
func (j *jobControlJSONServer) publishAddress(bound *net.TCPAddr) {
	addr := *bound
	if addr.IP.IsUnspecified() { // Windows cannot connect to such an address
		addr.IP = net.IPv4(127, 0, 0, 1)
	}
	if err := disk.Replace(j.data, addressName, []byte(addr.String()+"\n")); err != nil {
		j.log.Warn("clients of the JSON protocol need DFS_PLANE to find its port", "err", err)
	}
}

// withdrawAddress removes the file addressName, because anybody may take a port that is no longer served.
func withdrawAddress(data string) {
	_ = os.Remove(filepath.Join(data, addressName)) // it is usually missing at a start
}
