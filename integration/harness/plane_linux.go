package harness

import "time"

// PlaneAddress waits until the peer's sidecar listens, and returns the address of its JSON protocol. A healthy peer may
// not have one yet, because the sidecar starts after the daemon.
func (p *Peer) PlaneAddress() string {
	p.cluster.t.Helper()
	deadline := time.Now().Add(readyTimeout())
	for {
		if address := p.Status().Self.Plane; address != "" {
			return address
		}
		if time.Now().After(deadline) {
			p.cluster.t.Fatalf("the sidecar of peer %d does not listen", p.number)
		}
		time.Sleep(20 * time.Millisecond)
	}
}
