package porttest

import (
	"errors"
	"net"
	"syscall"
	"testing"
)

func TestReservedPortIsReusableAndRefusesWhenIdle(t *testing.T) {
	addr := Reserve(t)
	for range 2 {
		if _, err := net.Dial("tcp", addr); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Fatalf("nobody listens: %v", err)
		}
		tcpListener, err := net.Listen("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		udpConn, err := net.ListenPacket("udp", addr)
		if err != nil {
			t.Fatal(err)
		}
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(conn.Close(), udpConn.Close(), tcpListener.Close()); err != nil {
			t.Fatal(err)
		}
	}
}

// The kernel chooses among 7,000 ports here. Without reservations, 500 choices would have about 18 repeats.
func TestReserveNeverReturnsAPortTwice(t *testing.T) {
	taken := map[string]bool{}
	for range 500 {
		addr := Reserve(t)
		if taken[addr] {
			t.Fatalf("%s was reserved twice", addr)
		}
		taken[addr] = true
	}
}
