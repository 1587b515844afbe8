package gossip

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"
)

const (
	nameTTL   = time.Minute     // between two lookups of a name
	nameRetry = 2 * time.Second // the same after a failure
	namesMax  = 1000
)

// nameCache resolves host names without waiting for a name server, because memberlist sends from its probe loop and
// from its packet reader. It looks names up in the background, and keeps the last address of each.
type nameCache struct {
	lookUp  func(ctx context.Context, network, host string) ([]netip.Addr, error)
	ctx     context.Context // ends with close
	cancel  context.CancelFunc
	lookups sync.WaitGroup

	mu    sync.Mutex
	hosts map[string]*cachedHost
}

type cachedHost struct {
	addr       netip.Addr // invalid until a lookup has succeeded
	nextLookup time.Time
	lookingUp  bool
}

func (h *cachedHost) isDue() bool { return !h.lookingUp && !time.Now().Before(h.nextLookup) }

func newNameCache() *nameCache {
	ctx, cancel := context.WithCancel(context.Background())
	return &nameCache{
		lookUp: net.DefaultResolver.LookupNetIP,
		ctx:    ctx,
		cancel: cancel,
		hosts:  map[string]*cachedHost{},
	}
}

// resolve returns the last known address for HOST:PORT, or false if there is none yet. It never blocks.
func (c *nameCache) resolve(text string) (netip.AddrPort, bool) {
	if addr, err := netip.ParseAddrPort(text); err == nil {
		return addr, true
	}

	name, portText, err := net.SplitHostPort(text)
	if err != nil {
		return netip.AddrPort{}, false
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return netip.AddrPort{}, false
	}

	addr := c.lastAddr(name)
	return netip.AddrPortFrom(addr, uint16(port)), addr.IsValid()
}

// lastAddr returns the last address of a name, and starts a lookup if one is due.
func (c *nameCache) lastAddr(name string) netip.Addr {
	c.mu.Lock()
	defer c.mu.Unlock()

	host := c.hosts[name]
	if host == nil {
		if len(c.hosts) >= namesMax { // a name in use is not due for long
			maps.DeleteFunc(c.hosts, func(_ string, h *cachedHost) bool { return h.isDue() })
		}
		if len(c.hosts) >= namesMax {
			return netip.Addr{}
		}
		host = &cachedHost{}
		c.hosts[name] = host
	}

	if host.isDue() && c.ctx.Err() == nil {
		host.lookingUp = true
		c.lookups.Go(func() { c.refresh(name, host) })
	}
	return host.addr
}

// refresh looks a name up. Like net.ResolveUDPAddr, it prefers IPv4.
func (c *nameCache) refresh(name string, host *cachedHost) {
	addrs, err := c.lookUp(c.ctx, "ip", name)

	c.mu.Lock()
	defer c.mu.Unlock()
	host.lookingUp = false
	if err != nil || len(addrs) == 0 {
		host.nextLookup = time.Now().Add(nameRetry)
		return
	}

	firstIPv4 := slices.IndexFunc(addrs, func(a netip.Addr) bool { return a.Unmap().Is4() })
	host.addr = addrs[max(firstIPv4, 0)].Unmap()
	host.nextLookup = time.Now().Add(nameTTL)
}

// close ends the lookups, and waits for them.
func (c *nameCache) close() {
	c.mu.Lock() // no lookup starts after this
	c.cancel()
	c.mu.Unlock()
	c.lookups.Wait()
}
