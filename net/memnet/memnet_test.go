package memnet

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/nettest"

	"dfs/net/clock/clocktest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func connect(t *testing.T, from, to *Host) (near, far net.Conn) {
	l, err := to.Listen(to.Addr(0))
	must(t, err)
	defer l.Close()
	near, err = from.Dial(t.Context(), l.Addr().String())
	must(t, err)
	far, err = l.Accept()
	must(t, err)
	t.Cleanup(func() { near.Close(); far.Close() })
	return near, far
}

func TestConnMeetsNetConnContract(t *testing.T) {
	nettest.TestConn(t, func() (near, far net.Conn, stop func(), err error) {
		var n Network
		near, far = connect(t, n.Add(Link{}), n.Add(Link{}))
		return near, far, func() { near.Close(); far.Close() }, nil
	})
}

func TestStreamsShareTheSlowerLink(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var network Network
		slow := network.Add(Link{Rate: 8e6})
		began := time.Now()
		var wg sync.WaitGroup
		for range 2 {
			near, far := connect(t, network.Add(Link{Rate: 1e9}), slow)
			wg.Go(func() { near.Write(make([]byte, 1e6)); near.Close() })
			wg.Go(func() {
				got, err := io.Copy(io.Discard, far)
				if took := time.Since(began); got != 1e6 || err != nil || took.Round(time.Second/10) != 2*time.Second {
					t.Errorf("%d bytes in %v: %v", got, took, err)
				}
			})
		}
		wg.Wait()
	})
}

func TestEachWriteTakesTheWholeDelay(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		const delay, pause = 20 * time.Millisecond, 15 * time.Millisecond
		var network Network
		near, far := connect(t, network.Add(Link{}), network.Add(Link{Delay: delay}))

		began := time.Now()
		near.Write([]byte("a"))
		time.Sleep(pause)
		near.Write([]byte("b"))
		near.Close()

		for _, want := range []time.Duration{delay, pause + delay} {
			_, err := far.Read(make([]byte, 1))
			if took := time.Since(began); err != nil || took != want {
				t.Errorf("a byte arrives after %v instead of %v: %v", took, want, err)
			}
		}
	})
}

func TestCutDelaysStreamsAndLosesPackets(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var network Network
		a, b := network.Add(Link{}), network.Add(Link{})
		near, far := connect(t, a, b)
		sender, err := a.ListenPacket(a.Addr(1))
		must(t, err)
		receiver, err := b.ListenPacket(b.Addr(1))
		must(t, err)
		got := make([]byte, 4)

		b.Move(1)
		near.Write([]byte("late"))
		sender.WriteTo([]byte("lost"), receiver.LocalAddr())
		far.SetDeadline(time.Now().Add(time.Hour))
		if _, err := far.Read(got); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("a read across the cut: %v", err)
		}

		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if _, err := a.Dial(ctx, b.Addr(2)); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a dial across the cut: %v", err)
		}

		b.Move(0)
		far.SetDeadline(time.Time{})
		if _, err := far.Read(got); err != nil || string(got) != "late" {
			t.Errorf("the stream has %q: %v", got, err)
		}
		sender.WriteTo([]byte("next"), receiver.LocalAddr())
		if _, _, err := receiver.ReadFrom(got); err != nil || string(got) != "next" {
			t.Errorf("the first packet is %q: %v", got, err)
		}

		if _, err := a.Dial(t.Context(), b.Addr(2)); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("a dial without a listener: %v", err)
		}
		a.Reset()
		if _, err := far.Read(got); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("a read after a reset: %v", err)
		}
	})
}
