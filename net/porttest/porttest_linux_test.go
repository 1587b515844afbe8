package porttest

import (
	"errors"
	"net"
	"syscall"
	"testing"
)

func TestReservedPortIsReusableAndRefusesWhenIdle(t *testing.T) {
	at := Reserve(t)
	for range 2 {
		if _, err := net.Dial("tcp", at); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Fatalf("nobody listens: %v", err)
		}
		streams, err := net.Listen("tcp", at)
		if err != nil {
			t.Fatal(err)
		}
		packets, err := net.ListenPacket("udp", at)
		if err != nil {
			t.Fatal(err)
		}
		conn, err := net.Dial("tcp", at)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(conn.Close(), packets.Close(), streams.Close()); err != nil {
			t.Fatal(err)
		}
	}
}

// The kernel chooses among 7,000 ports here. Without reservations, 500 choices would have about 18 repeats.
func TestReserveNeverReturnsAPortTwice(t *testing.T) {
	taken := map[string]bool{}
	for range 500 {
		at := Reserve(t)
		if taken[at] {
			t.Fatalf("%s was reserved twice", at)
		}
		taken[at] = true
	}
}
