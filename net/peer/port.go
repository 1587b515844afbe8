package peer

import (
	"errors"
	"net"
)

// Listeners is the port of a peer: one number for the transport's connections and for the packets of gossip.
type Listeners struct {
	Streams net.Listener
	Packets net.PacketConn
}

// portTries bounds the search for a port 0. The kernel chooses for TCP only, and its choice may be in use for UDP.
const portTries = 16

// OpenListeners listens on addr with TCP and UDP. For port 0 it chooses a port that is free for both.
func OpenListeners(network Network, addr string) (*Listeners, error) {
	_, number, _ := net.SplitHostPort(addr)
	for try := 1; ; try++ {
		streams, err := network.Listen(addr)
		if err != nil {
			return nil, ListenError("--listen", addr, err)
		}
		packets, err := network.ListenPacket(streams.Addr().String())
		if err == nil {
			return &Listeners{streams, packets}, nil
		}
		streams.Close()
		if number != "0" || try == portTries {
			return nil, ListenError("--listen", addr, err)
		}
	}
}

// Addr returns the address, with the chosen port.
func (l *Listeners) Addr() string { return l.Streams.Addr().String() }

// Close closes the sockets that their users have not closed.
func (l *Listeners) Close() (err error) {
	for _, e := range []error{l.Streams.Close(), l.Packets.Close()} {
		if !errors.Is(e, net.ErrClosed) {
			err = errors.Join(err, e)
		}
	}
	return err
}
