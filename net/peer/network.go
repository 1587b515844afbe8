package peer

import (
	"context"
	"net"
	"time"
)

// Network opens the sockets of one machine. Addresses are HOST:PORT. Tests on a fake clock use net/memnet.
type Network interface {
	Dial(ctx context.Context, addr string) (net.Conn, error)
	Listen(addr string) (net.Listener, error)
	ListenPacket(addr string) (net.PacketConn, error)
}

// SystemNetwork is the Network of the operating system: TCP and UDP.
type SystemNetwork struct{}

var _ Network = SystemNetwork{}

// keepAlive is the silence after which TCP probes a connection. Links are pinged earlier, so they need no such packets.
const keepAlive = 30 * time.Second

// Dial implements Network.
func (SystemNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return (&net.Dialer{KeepAlive: keepAlive}).DialContext(ctx, "tcp", addr)
}

// Listen implements Network.
func (SystemNetwork) Listen(addr string) (net.Listener, error) {
	return (&net.ListenConfig{KeepAlive: keepAlive}).Listen(context.Background(), "tcp", addr)
}

// ListenPacket implements Network.
func (SystemNetwork) ListenPacket(addr string) (net.PacketConn, error) {
	return net.ListenPacket("udp", addr)
}
