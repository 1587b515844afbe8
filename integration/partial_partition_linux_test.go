package integration

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/integration/harness"
	"dfs/net/cluster"
)

// cut is a partial partition: two of three peers lose packets between them, and both can talk to the third.
type cut struct {
	name         string
	a, b, bridge int
	drop         func(c *split, a, b int)
	led          bool // a is the leader
	relayed      bool // when it began, some link still used the relay of the previous cut
}

// reachStall is how long a read takes if its data cannot be reached: one recall through the third peer, and the timeout
// of a get.
const reachStall = 2 * time.Second

// relayStall is how long two peers that were cut off from each other are without a link: until each has found its old
// link dead, and the third peer relays a new one.
const relayStall = 3 * time.Second

// cuts returns the partial partitions: in both directions and in one, with the leader in each role.
func (s *split) cuts() []cut {
	both := func(c *split, a, b int) { c.Cut(a, b) }
	there := func(c *split, a, b int) { c.CutOneWay(a, b) }
	back := func(c *split, a, b int) { c.CutOneWay(b, a) }
	all := []cut{
		{name: "two followers", drop: both},
		{name: "the leader and a follower", drop: both, led: true},
		{name: "from the leader to a follower", drop: there, led: true},
		{name: "from a follower to the leader", drop: back, led: true},
	}
	if harness.Soak() {
		all = append(all, cut{name: "from a follower to another", drop: there},
			cut{name: "back from a follower to another", drop: back})
		all = append(all, all...)
	}
	return all
}

// Two of three peers cannot hear each other, or one cannot hear the other. Both hear the third. Programs on all three
// mounts write, sync, read, list and rename all the time. They see no error and no stale answer, and wait no longer
// than when a peer falls silent. If one of the two peers leads, the third takes over.
func TestPartialPartitions(t *testing.T) {
	s := newSplit(t, 3)
	s.alone()
	for n, c := range s.cuts() {
		lead := s.leader()
		rest := s.others(lead)
		c.a = rest[0]
		c.b = rest[1]
		c.bridge = lead
		promise := otherStall
		if c.led {
			c.a = lead
			c.b = rest[0]
			c.bridge = rest[1]
			promise = leaderStall
		}
		t.Logf("%s: peers %d and %d; %d hears both", c.name, c.a, c.b, c.bridge)

		began := time.Now()
		l := newLoad(t)
		l.tag = fmt.Sprintf("%d-", n)
		l.pace = 50 * time.Millisecond
		end := l.start(s.Peers()...)
		after(500 * time.Millisecond)

		c.relayed = s.anyRelayed()
		c.drop(s, c.a, c.b)
		s.across(c)
		s.behind(c)
		after(2 * time.Second)

		worst := end()
		if who := s.leader(); who != c.bridge {
			t.Errorf("%s: peer %d leads", c.name, who)
		}
		t.Logf("%s: %v", c.name, worst)
		for kind, d := range worst.worst {
			if d > allowed(promise) {
				t.Errorf("%s: some %s took %v, promised within %v", c.name, kind, d, promise)
			}
		}

		for i, p := range s.Peers() {
			st := p.Status()
			if !st.Self.Ready {
				t.Errorf("%s: mount %d does not serve: %s", c.name, i+1, st.Self.Reason)
			}
			for _, q := range st.Peers {
				if q.State == cluster.Dead.String() || q.State == cluster.Lost.String() {
					t.Errorf("%s: peer %d takes %s for %s", c.name, i+1, q.Name, q.State)
				}
			}
		}

		cutFor := time.Since(began)
		s.Heal()
		s.WaitHealthy()
		l.same(s.Peers())

		looked := 0
		for name := range l.files {
			s.copiesOf(name, 2)
			if looked == 50 {
				break
			}
			looked++
		}

		for name := range l.files {
			if err := os.Remove(s.Peer(c.b).Path(name)); err != nil {
				t.Errorf("%s: %v", c.name, err)
			}
		}
		s.healed()
		t.Logf("cut for %v, all in %v", cutFor, time.Since(began))
	}

	rest := s.others(s.leader())
	s.outOfReach(rest[0], rest[1])
}

func (s *split) anyRelayed() bool {
	for _, p := range s.Peers() {
		for _, q := range p.Status().Peers {
			if strings.HasPrefix(q.Link, "relayed") {
				return true
			}
		}
	}
	return false
}

// across checks that data from one side of the cut can be read on the other, and that the third peer has the second
// copy. If the cut also hits a relayed link to the third peer, the copy may go to either peer.
func (s *split) across(c cut) {
	s.t.Helper()
	for k, from := range []int{c.a, c.b} {
		to := []int{c.b, c.a}[k]
		name := fmt.Sprintf("across-%d-%d", len(s.files), from)
		data := content(uint64(len(s.files)), 300_000)
		f, err := os.Create(s.Peer(from).Path(name))
		if err != nil {
			s.t.Errorf("%s: %v", c.name, err)
			continue
		}
		_, err = f.Write(data)
		if err == nil {
			err = f.Sync()
		}
		if cerr := f.Close(); err == nil {
			err = cerr
		}
		if err != nil {
			s.t.Errorf("%s: write on mount %d: %v", c.name, from, err)
			continue
		}

		s.files[name] = data
		if got, err := os.ReadFile(s.Peer(to).Path(name)); err != nil || !bytes.Equal(got, data) {
			s.t.Errorf("%s: mount %d reads %d of %d bytes that were written on mount %d, %v", c.name, to, len(got),
				len(data), from, err)
		}

		for _, who := range s.replicas(name, c.bridge) {
			if (!c.relayed && slices.Contains(who, s.id(to))) || len(who) != 2 {
				s.t.Errorf("%s: written on mount %d, its copies are with %v", c.name, from, who)
			}
		}
	}
}

// alone creates a directory whose files have a single copy, on the writer's peer.
func (s *split) alone() {
	dir := s.Peer(1).Path("alone")
	if err := os.Mkdir(dir, 0o755); err != nil {
		s.t.Fatal(err)
	}
	if out, code := s.Peer(1).Ctl("layout", "set", dir, "copies=1,policy=local-first"); code != 0 {
		s.t.Fatalf("layout: %s", out)
	}
}

// behind reads a file whose only copy is on the other side of the cut. The third peer can read it at once, and relays
// it to the other one as soon as that has found its link dead.
func (s *split) behind(c cut) {
	s.t.Helper()
	name, data := s.lone(c.a)
	began := time.Now()
	for {
		got, err := os.ReadFile(s.Peer(c.b).Path(name))
		took := time.Since(began)
		if err == nil && bytes.Equal(got, data) {
			s.t.Logf("%s: peer %d reads by way of peer %d after %v", c.name, c.b, c.bridge, took)
			break
		}
		if !errors.Is(err, syscall.EIO) || took > allowed(relayStall) {
			s.t.Errorf("%s: mount %d reads %d bytes whose only copy is with peer %d: %v after %v",
				c.name, c.b, len(got),
				c.a, err, took)
			break
		}
		after(50 * time.Millisecond)
	}

	if got, err := os.ReadFile(s.Peer(c.bridge).Path(name)); err != nil || !bytes.Equal(got, data) {
		s.t.Errorf("%s: mount %d reads %d of %d bytes of %s, %v", c.name, c.bridge, len(got), len(data), name, err)
	}
}

// lone writes a file whose only copy is with peer i.
func (s *split) lone(i int) (name string, data []byte) {
	s.t.Helper()
	name = fmt.Sprintf("alone/%d-%d", i, len(s.files))
	data = content(uint64(len(s.files)), 20_000)
	if _, err := s.write(i, name, data); err != nil {
		s.t.Errorf("write on mount %d: %v", i, err)
	}
	return name, data
}

// outOfReach reads a file whose only copy is with a peer that nobody reaches. The read fails soon, and the log names
// the peer that it needed.
func (s *split) outOfReach(i, reader int) {
	s.t.Helper()
	name, _ := s.lone(i)
	if _, err := os.Stat(s.Peer(reader).Path(name)); err != nil {
		s.t.Error(err)
	}

	s.Isolate(i)
	began := time.Now()
	got, err := os.ReadFile(s.Peer(reader).Path(name))
	if took := time.Since(began); !errors.Is(err, syscall.EIO) || took > allowed(reachStall) {
		s.t.Errorf("mount %d reads %d bytes whose only copy is with peer %d: %v after %v", reader,
			len(got), i, err, took)
	}

	log, err := os.ReadFile(s.Peer(reader).Log)
	if err != nil || !strings.Contains(string(log), "msg=\"read failed\"") ||
		!strings.Contains(string(log), "pool get from "+s.id(i)[:7]) {
		s.t.Errorf("the log of peer %d does not say that a read needs peer %d (%v)", reader, i, err)
	}
	s.Heal()
}

func (s *split) id(i int) string { return s.Peer(i).Status().Self.ID }

// replicas returns the peers that have each extent of a file, as peer i reports them.
func (s *split) replicas(name string, i int) (all [][]string) {
	s.t.Helper()
	w, err := s.Peer(i).Admin.Where(s.t.Context(), "/"+name)
	if err != nil {
		s.t.Errorf("where %s: %v", name, err)
	}
	for _, x := range w.Extents {
		var who []string
		for _, r := range x.Replicas {
			if r.State == "ok" {
				who = append(who, r.Peer)
			}
		}
		all = append(all, who)
	}
	return all
}

// copiesOf checks the number of good copies of each extent of a file.
func (s *split) copiesOf(name string, n int) {
	s.t.Helper()
	for _, who := range s.replicas(name, 1) {
		if len(who) != n {
			s.t.Errorf("%s has copies with %v", name, who)
		}
	}
}
