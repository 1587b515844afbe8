package node

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"strings"

	"dfs/cluster/identity"
	"dfs/cluster/roster"
	"dfs/net/addr"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
)

// identify determines this peer's identity, and joins or creates a cluster if it has none. It returns the members
// that are known without the state.
func (n *Node) identify(ctx context.Context) ([]cluster.Member, error) {
	dir := n.data.Identity()
	if err := n.data.RefuseIfLeft(); err != nil {
		return nil, err
	}

	id, err := dir.Load(nil)
	switch {
	case err == nil:
		if n.cfg.Token != "" {
			if err := checkSameCluster(&n.cfg, id); err != nil {
				return nil, err
			}
		}
		n.id = id
		return n.data.ReadPeers(), nil
	case !errors.Is(err, fault.NotExist):
		return nil, err
	}

	if err := n.data.RemoveUnfinishedPeer(); err != nil {
		return nil, err
	}
	if n.cfg.Token == "" && n.cfg.CopyLater > 0 {
		return nil, fault.Advise(fault.New("start", fault.Refused, "the first peer cannot run with --copy-later"),
			"create the drive at home, and give the flag to dfsd join in the other building")
	}

	var token identity.Token
	if n.cfg.Token != "" {
		if token, err = identity.ParseToken(n.cfg.Token); err != nil {
			return nil, err
		}
	}

	if err := n.openPort(); err != nil { // a join request names the port before there is an identity to listen with
		return nil, err
	}
	key, err := dir.Key()
	if err != nil {
		return nil, err
	}

	if n.cfg.Token == "" {
		n.id, n.ca, err = identity.Create(key, nil)
		if err != nil {
			return nil, err
		}
		n.id.Encrypts.Store(true) // see createCluster
		return nil, nil           // a peers file would be left over from an interrupted join
	}

	var reply identity.JoinReply
	n.id, reply, err = identity.Join(ctx, token, key, identity.JoinRequest{
		Name:      n.cfg.name(),
		Zone:      n.cfg.Zone,
		Host:      n.cfg.Machine.ID,
		Capacity:  n.cfg.Capacity,
		NoStore:   n.cfg.NoStore,
		CopyLater: n.cfg.CopyLater,
		Vote:      n.cfg.Vote,
	}, identity.JoinOptions{
		Dial:          n.cfg.Machine.Network.Dial,
		Addr:          roster.NewOwnAddresses(n.cfg.Advertise, n.cfg.Listen, n.log).Towards,
		CheckAccounts: n.cfg.CheckAccounts,
	})
	if errors.Is(err, fault.Unreachable) && allOnLoopback(token.Addrs) {
		return nil, loopbackTokenError(token.Addrs)
	}
	if err != nil {
		return nil, err
	}

	// Save the identity last, so that a peer that is killed before then joins again. In another order it would have
	// nobody to ask, or would start without the ID mapping with which its accounts were compared.
	if n.cfg.SaveSettings != nil {
		if err := n.cfg.SaveSettings(); err != nil {
			return nil, err
		}
	}
	for i := range reply.Members {
		if m := &reply.Members[i]; m.ID == reply.By && m.Addr != reply.At {
			m.Addr, m.Others = reply.At, addr.Merge(m.Addrs()) // the address at which this machine reaches the other
		}
	}
	if err := n.data.SavePeers(roster.New(n.id.ID(), reply.Members)); err != nil {
		return nil, err
	}
	if err := dir.Save(n.id); err != nil {
		return nil, err
	}

	n.log.Info("joined", "cluster", n.id.Name, "as", reply.Self.Name, "members", len(reply.Members))
	return reply.Members, nil
}

// checkSameCluster refuses a token of another cluster than the one this peer belongs to.
func checkSameCluster(c *Config, id *identity.Identity) error {
	t, err := identity.ParseToken(c.Token)
	if err != nil {
		return err
	}
	if t.Cluster != id.Cluster {
		return fault.New("join", fault.Conflict,
			"%s belongs to cluster %s already, and the token is for %s: use another --data, or leave first (dfsd "+
				"leave)",
			c.Data, id.Name, t.Cluster.Name())
	}
	return nil
}

// listen creates the roster with the known members, and the transport to them.
func (n *Node) listen(ctx context.Context, knownMembers []cluster.Member) (err error) {
	n.data.SetOwner(n.id)
	n.roster = roster.New(n.id.ID(), knownMembers)
	transport := peer.New(peer.Options{
		Identity: n.id,
		Network:  n.cfg.Machine.Network,
		Addrs:    n.roster.AddrsOf,
		Allowed:  n.roster.IsMember,
		Members:  n.roster.PeersToDial,
		Doubted:  n.roster.IsDoubtful,
		Standby:  cyclicDependencyProxy{n}.linkOnStandby,
		Epoch:    n.id.Epoch,
		Log:      n.log,
		Record:   n.cfg.Record,
	})

	if n.port == nil { // an identity that is new has no clone
		if err := n.data.RefuseClone(ctx, transport); err != nil {
			return err
		}
		if err := n.openPort(); err != nil {
			return err
		}
	}

	n.net = transport
	n.roster.Linked = func(id cluster.PeerID) bool { return roster.IsResponsive(transport, id) }
	n.ownAddrs = roster.NewOwnAddresses(n.cfg.Advertise, n.cfg.Listen, n.log)
	_, err = n.net.ListenOn(n.port.Streams)
	return err
}

// openPort takes this peer's port, and holds it until the peer ends.
func (n *Node) openPort() (err error) {
	n.port, err = peer.OpenListeners(n.cfg.Machine.Network, n.cfg.Listen)
	if err == nil {
		n.cfg.Listen = n.port.Addr()
	}
	return err
}

// name returns this peer's name for people.
func (c *Config) name() string {
	if c.Name != "" {
		return c.Name
	}
	if h, err := os.Hostname(); err == nil && h != "" {
		return h
	}
	return "peer"
}

// allOnLoopback reports whether only one machine can reach these addresses.
func allOnLoopback(addrs []string) bool {
	return !slices.ContainsFunc(addrs, func(address string) bool {
		host, _, _ := net.SplitHostPort(address) // an invalid address is not on loopback
		return host != "localhost" && !net.ParseIP(host).IsLoopback()
	})
}

// loopbackTokenError explains a join that no firewall has prevented.
func loopbackTokenError(addrs []string) error {
	err := fault.New("join", fault.Unreachable,
		"no member could be asked: %s; a token for loopback works only on the machine that created it",
		strings.Join(addrs, ", "))
	return fault.Advise(err, "dfsctl status, on that machine; for a drive of several machines: dfsd setup")
}
