package sim

import (
	"strings"
	"testing"
	"time"
)

// lateListing freezes a daemon between its reply to a listing and a look-up of the first name. Another mount then
// removes the second name, which the kernel enters only under the next lease.
func lateListing(s *sim) {
	s.busy++
	p, dir := s.peers[0], directories[0]
	k, first, second := p.kernel, place{dir, "a"}, place{dir, "b"}
	program := func(k *kernel) *client { return &client{sim: s, k: k} }
	other := program(s.peers[1].kernel)
	other.create(first)
	other.create(second)
	s.sleep(time.Second)

	k.permit(dir)
	k.lock(k.dirs[dir], false)
	asked := k.stamp()
	reply := p.readdirplus(dir)
	p.freeze()
	s.isolate(len(s.peers), p.n, true, true)
	s.start(func() { program(k).stat(first) })
	s.start(func() {
		other.unlink(second)
		p.unfreeze()
		s.sleep(time.Second) // without a lease, the change causes no notify
		clear(s.cut)
	})
	s.sleep(time.Millisecond)
	k.enter(dir, reply, asked)
	k.unlock(k.dirs[dir], false)
	program(k).write(second)
	s.busy--
}

func TestNamesOfALateListingAreNotUsed(t *testing.T) {
	for _, o := range []Options{{}, {Guard: true}, {OldKernel: true}} {
		for o.Seed = range 2 {
			o.Rough, o.script, o.Break = true, lateListing, Nothing
			if r := Run(o); len(r.Faults) > 0 {
				t.Errorf("%+v: %v", o, r.Faults)
			}
			o.Break = NoGate
			if r := Run(o); len(r.Faults) == 0 || !strings.Contains(r.Faults[0], `entry(1,"b") shows version`) {
				t.Errorf("%+v: %v, want the old name", o, r.Faults)
			}
		}
	}
}
