//go:build linux

package home

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/net/fault"
)

// overlappingOutages is a time in which outages and commands begin and end in any order. The drive does not settle in
// between.
type overlappingOutages struct {
	*scenario
	healthy  []*Machine // they run, and may have the next outage
	ends     []func()   // of the outages that last
	commands sync.WaitGroup
}

// adminCommands are the commands of admins. Each does nothing if it does not fit the home.
var adminCommands = []func(*overlappingOutages){
	(*overlappingOutages).join,
	(*overlappingOutages).leave,
	(*overlappingOutages).removeDisk,
	(*overlappingOutages).convert,
	(*overlappingOutages).dropSnapshots,
}

// runOverlappingOutages lets outages overlap with each other, with their recovery, and with one admin command.
func runOverlappingOutages(s *scenario) {
	p := &overlappingOutages{scenario: s, healthy: slices.Clone(s.members)}
	steps := []func(*overlappingOutages){
		(*overlappingOutages).beginOutage, (*overlappingOutages).beginOutage, (*overlappingOutages).beginOutage,
		(*overlappingOutages).endOutage, (*overlappingOutages).endOutage,
	}
	s.rng.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	steps = slices.Insert(steps, s.rng.IntN(3), pick(s.rng, adminCommands...))

	s.runUnderLoad(func() {
		s.trouble.begin()
		defer p.commands.Wait()
		for _, step := range steps {
			step(p)
			time.Sleep(s.rng.upTo(pick(s.rng, 100*time.Millisecond, 3*time.Second, 15*time.Second)))
		}
		for len(p.ends) > 0 {
			p.endOutage()
		}
	})

	s.settleAndCheck()
	create := func(e folderEditor) error { return e.createWith(e.rng.bytes(50 * kiB)) }
	for _, m := range s.members { // each machine must have noticed that the trouble is over
		s.Must(s.newGuest().editFolder(m, s.album, true, create))
	}
}

func (p *overlappingOutages) beginOutage() {
	if len(p.healthy) == 0 {
		return
	}
	m := pick(p.rng, p.healthy...)
	p.excludeFromOutages(m)
	time.Sleep(time.Until(m.online))

	_, end := pick(p.rng, crashMachine, crashMachine, stopMachine, suspendMachine, partitionMachine)(
		p.scenario, []*Machine{m})
	p.ends = append(p.ends, func() { end(); p.healthy = append(p.healthy, m) })
}

// excludeFromOutages keeps further outages from a machine.
func (p *overlappingOutages) excludeFromOutages(m *Machine) {
	p.healthy = slices.DeleteFunc(p.healthy, func(other *Machine) bool { return other == m })
}

func (p *overlappingOutages) endOutage() {
	if len(p.ends) > 0 {
		i := p.rng.IntN(len(p.ends))
		p.ends[i]()
		p.ends = slices.Delete(p.ends, i, i+1)
	}
}

// retryCommand repeats a command until it succeeds.
func (p *overlappingOutages) retryCommand(m *Machine, what string, command func(context.Context, *node.Node) error) {
	p.Logf("%s: %s", m, what)
	p.Await(what+" has succeeded", func() error { return m.Ctl(command) })
}

// join needs a machine that can change the drive.
func (p *overlappingOutages) join() {
	for _, m := range p.healthy {
		err := m.Ctl(func(ctx context.Context, n *node.Node) error {
			_, err := n.CreateToken(ctx, admin.TokenAsk{})
			return err
		})
		if err == nil && len(p.members) < 5 {
			added := p.Add(p.rng.newcomerHardware(), m)
			p.members = append(p.members, added)
			p.healthy = append(p.healthy, added)
			return
		}
	}
}

func (p *overlappingOutages) leave() {
	if !hasSpareServer(p.scenario) || len(p.healthy) == 0 {
		return
	}
	m := pick(p.rng, p.healthy...)
	p.excludeFromOutages(m)
	p.members = p.membersExcept(m)

	p.left.Store(m, true)
	p.commands.Go(func() {
		p.retryCommand(m, "leave", func(ctx context.Context, n *node.Node) error { return n.Leave(ctx) })
		m.Stop()
	})
}

func (p *overlappingOutages) removeDisk() {
	if all := p.membersWithSpareDisk(); len(all) > 0 {
		p.commands.Go(pick(p.rng, all...).RemoveDisk)
	}
}

func (p *overlappingOutages) convert() {
	if len(p.servers()) < 3 {
		return
	}
	m := p.randomMember()
	p.striped = true
	p.commands.Go(func() {
		p.retryCommand(m, "layout set and convert", func(ctx context.Context, n *node.Node) error {
			_, err := n.SetLayout(ctx, p.album.path, "ec=2+1")
			if err == nil {
				_, err = n.ConvertLayout(ctx, p.album.path)
			}
			return err
		})
	})
}

// dropSnapshots replaces a snapshot of the whole drive some times, so that history is pruned.
func (p *overlappingOutages) dropSnapshots() {
	m := p.randomMember()
	p.commands.Go(func() {
		for range 4 {
			p.retryCommand(m, "snapshot create --replace", func(ctx context.Context, n *node.Node) error {
				_, err := n.CreateSnapshot(ctx, "/", "latest", true)
				return err
			})
			time.Sleep(3 * time.Second)
		}
		p.retryCommand(m, "snapshot delete", func(ctx context.Context, n *node.Node) error {
			_, err := n.DeleteSnapshots(ctx, "/", []string{"latest"}, false)
			return ignoreErr(err, fault.NotExist)
		})
	})
}

// ignoreErr returns err, unless it is the expected one.
func ignoreErr(err, expected error) error {
	if errors.Is(err, expected) {
		return nil
	}
	return err
}
