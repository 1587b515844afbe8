package integration

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/integration/harness"
	"dfs/net/localrpc"
	"dfs/net/testenv"
)

// endpoint is one way to connect to a peer.
type endpoint struct {
	name string
	dial func() (net.Conn, error)
}

// peerEndpoints returns all ways to open a stream to a peer.
func peerEndpoints(p *harness.Peer) []endpoint {
	self := p.Status().Self
	dialTCP := func(addr string) func() (net.Conn, error) {
		return func() (net.Conn, error) { return net.DialTimeout("tcp", addr, 5*time.Second) }
	}
	dialSocket := func(name string) func() (net.Conn, error) {
		return func() (net.Conn, error) { return localrpc.Dial(context.Background(), p.Data, name) }
	}
	return []endpoint{
		{"transport", dialTCP(self.Listen)}, {"dashboard", dialTCP(self.HTTP)},
		{"control socket", dialSocket(admin.SocketName)}, {"sidecar's socket", dialSocket("plane.sock")},
	}
}

// wantClosed fails the test unless the other side closes c within limit. It ignores what the other side sends.
func wantClosed(t *testing.T, what string, c net.Conn, limit time.Duration) {
	began := time.Now()
	c.SetReadDeadline(began.Add(limit))
	if _, err := io.Copy(io.Discard, c); err != nil && os.IsTimeout(err) {
		t.Errorf("%s: still open after %v", what, limit)
	}
}

// processUsage is the memory and the number of descriptors of one process.
type processUsage struct{ rss, peak, fds int64 }

func usageOf(t *testing.T, pid int) (usage processUsage) {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}

	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) < 2 {
			continue
		}
		kib, _ := strconv.ParseInt(fields[1], 10, 64)
		switch fields[0] {
		case "VmRSS:":
			usage.rss = kib << 10
		case "VmHWM:":
			usage.peak = kib << 10
		}
	}

	fds, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	if err != nil {
		t.Fatal(err)
	}
	usage.fds = int64(len(fds))
	return usage
}

// driveUser writes files on one mount and reads them on another until stop is closed. It records the slowest operation.
type driveUser struct {
	stop  chan struct{}
	ended chan struct{}
	files int
	worst time.Duration
	err   error
}

func startDriveUser(writer, reader *harness.Peer) *driveUser {
	u := &driveUser{stop: make(chan struct{}), ended: make(chan struct{})}
	go func() {
		defer close(u.ended)
		for ; u.err == nil; u.files++ {
			select {
			case <-u.stop:
				return
			default:
			}

			name := fmt.Sprintf("used-%d", u.files%50)
			data := seededBytes(uint64(u.files), 1+u.files*997%100_000)
			start := time.Now()
			u.err = os.WriteFile(writer.Path(name), data, 0o644)
			if u.err != nil {
				return
			}
			got, err := os.ReadFile(reader.Path(name))
			u.err = err
			if err == nil && !bytes.Equal(got, data) {
				u.err = fmt.Errorf("%s: %d of %d bytes", name, len(got), len(data))
			}
			u.worst = max(u.worst, time.Since(start))
		}
	}()
	return u
}

func (u *driveUser) stopAndCheck(t *testing.T) {
	t.Helper()
	close(u.stop)
	<-u.ended
	t.Logf("%d files meanwhile, the slowest written and read in %v", u.files, u.worst)
	if u.err != nil {
		t.Errorf("the drive's user: %v", u.err)
	}
	if u.files == 0 {
		t.Error("the drive stood still")
	}
}

// trickleBytes sends first, and then one byte now and then, until the other side closes the connection.
func trickleBytes(c net.Conn, first []byte) {
	if _, err := c.Write(first); err != nil {
		return
	}
	tick := time.NewTicker(300 * time.Millisecond)
	defer tick.Stop()
	for range tick.C {
		if _, err := c.Write([]byte{'x'}); err != nil {
			return
		}
	}
}

// Strangers connect to every port and socket of a busy peer. They send garbage, announce huge lengths, stop in the
// middle of a message, or stay idle in thousands. The peer's memory and descriptors stay bounded, every stranger is
// disconnected in time, the drive works, and legitimate callers are served.
func TestPeerWithstandsHostileConnections(t *testing.T) {
	harness.Parallel(t)
	const (
		closeLimit = 20 * time.Second // 5 s for a handshake or a request, some margin, and twice that on a busy machine
		maxGrowth  = 96 << 20
	)
	c := harness.Start(t, 3, harness.Options{})
	p := c.Peer(1)
	endpoints := peerEndpoints(p)
	user := startDriveUser(p, c.Peer(2))
	before := usageOf(t, p.Daemon())

	joinConn, err := tls.Dial("tcp", p.Status().Self.Listen,
		&tls.Config{InsecureSkipVerify: true, NextProtos: []string{"dfs-join/1"}})
	if err != nil {
		t.Fatal(err)
	}

	frame := make([]byte, 32) // a request to join that announces the largest possible length
	copy(frame, []byte{0xD5, 0xF5, 1, 1, 0, 0x10})
	binary.BigEndian.PutUint32(frame[20:], 1<<32-1)
	joinConn.Write(frame)
	wantClosed(t, "a huge frame in a join", joinConn, closeLimit)
	joinConn.Close()

	noise := make([]byte, 1<<20)
	rng := testenv.PCG(t, 3, 3)
	for i := range noise {
		noise[i] = byte(rng.Uint32())
	}

	hello := append([]byte{22, 3, 1, 0x3f, 0xff, 1, 0, 0x3f, 0xfb}, noise[:64]...) // the start of a TLS hello of 16 KiB
	post := "POST /v1/status HTTP/1.1\r\nHost: control\r\nContent-Length: 100000000000\r\n\r\n{\"path\":\""
	partialMessages := map[string][]byte{
		"nothing":                nil,
		"half a hello":           hello,
		"half a record":          {22, 3, 1, 0xff, 0xff},
		"half a line":            []byte("GET / HT"),
		"headers without an end": []byte("GET / HTTP/1.1\r\nHost: localhost\r\nX-A: "),
		"a body without an end":  []byte(post),
		"a chunked body that ...": []byte("POST /v1/stat HTTP/1.1\r\nHost: control\r\nTransfer-Encoding: " +
			"chunked\r\n\r\nffffffffff\r\n{"),
	}

	var clients sync.WaitGroup
	for _, target := range endpoints {
		for name, prefix := range partialMessages {
			clients.Go(func() {
				conn, err := target.dial()
				if err != nil {
					t.Errorf("%s: %v", target.name, err)
					return
				}
				defer conn.Close()
				clients.Go(func() { trickleBytes(conn, prefix) })
				wantClosed(t, target.name+": "+name, conn, closeLimit)
			})
		}
		for range 20 {
			clients.Go(func() {
				conn, err := target.dial()
				if err != nil {
					t.Errorf("%s: %v", target.name, err)
					return
				}
				defer conn.Close()
				conn.SetWriteDeadline(time.Now().Add(closeLimit))
				conn.Write(noise)
				wantClosed(t, target.name+": noise", conn, closeLimit)
			})
		}
	}

	clients.Go(func() { // packets
		conn, err := net.Dial("udp", p.Status().Self.Listen)
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		for i := range 20_000 {
			n := 1 + i*7919%60_000
			if i%10 > 0 {
				n = 1 + i%1400
			}
			conn.Write(noise[i : i+n])
		}
	})
	clients.Wait()

	// Idle connections fill each port. Legitimate callers still get through.
	const idlePerEndpoint = 1500
	var idle []net.Conn
	defer func() {
		for _, conn := range idle {
			conn.Close()
		}
	}()
	for _, target := range endpoints {
		for range idlePerEndpoint {
			conn, err := target.dial()
			if err != nil {
				t.Fatalf("%s: %v after %d", target.name, err, len(idle))
			}
			idle = append(idle, conn)
		}
	}

	during := usageOf(t, p.Daemon())
	if out, code := p.Ctl("status"); code != 0 {
		t.Errorf("status among strangers: exit code %d, %s", code, out)
	}
	resp, err := (&http.Client{Timeout: 10 * time.Second}).Get("http://" + p.Status().Self.HTTP + "/health")
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Errorf("health among strangers: %v, %v", resp, err)
	} else {
		resp.Body.Close()
	}

	c.Add() // a machine joins through the overloaded peer
	if during.fds > before.fds+1000 {
		t.Errorf("%d descriptors, %d before", during.fds, before.fds)
	}
	for i, conn := range idle {
		wantClosed(t, fmt.Sprintf("idle connection %d", i), conn, 3*closeLimit)
		if t.Failed() {
			break
		}
	}

	after := usageOf(t, p.Daemon())
	t.Logf("before %+v, among strangers %+v, after %+v", before, during, after)
	if after.rss > before.rss+maxGrowth || after.peak > before.peak+maxGrowth {
		t.Errorf("memory grew from %d to %d MiB, at the most %d", before.rss>>20, after.rss>>20, after.peak>>20)
	}
	if after.fds > before.fds+64 {
		t.Errorf("%d descriptors, %d before", after.fds, before.fds)
	}

	user.stopAndCheck(t)
	c.WaitHealthy()
	info, err := os.Stat(filepath.Clean(p.Log))
	if err != nil || info.Size() > 256<<10 {
		t.Errorf("strangers have filled the log: %v bytes, %v", info.Size(), err)
	}
}
