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
	healthy      []*Machine // they run, and may have the next outage
	outageEnders []func()   // each ends one ongoing outage
	commands     sync.WaitGroup
}

// adminCommands are the commands of admins. Each does nothing if it does not fit the home.
var adminCommands = []func(*overlappingOutages){
	(*overlappingOutages).joinMachine,
	(*overlappingOutages).leaveMachine,
	(*overlappingOutages).removeDisk,
	(*overlappingOutages).convertAlbum,
	(*overlappingOutages).dropSnapshots,
}

// runOverlappingOutages lets outages overlap with each other, with their recovery, and with one admin command.
func runOverlappingOutages(s *scenario) {
	o := &overlappingOutages{scenario: s, healthy: slices.Clone(s.members)}
	steps := []func(*overlappingOutages){
		(*overlappingOutages).beginOutage, (*overlappingOutages).beginOutage, (*overlappingOutages).beginOutage,
		(*overlappingOutages).endOutage, (*overlappingOutages).endOutage,
	}
	s.rng.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	steps = slices.Insert(steps, s.rng.IntN(3), pick(s.rng, adminCommands...))

	s.runUnderLoad(func() {
		s.trouble.begin()
		defer o.commands.Wait()
		for _, step := range steps {
			step(o)
			time.Sleep(s.rng.upTo(pick(s.rng, 100*time.Millisecond, 3*time.Second, 15*time.Second)))
		}
		for len(o.outageEnders) > 0 {
			o.endOutage()
		}
	})

	s.settleAndCheck()
	create := func(e folderEditor) error { return e.createWith(e.rng.bytes(50 * kiB)) }
	for _, m := range s.members { // each machine must have noticed that the trouble is over
		s.Must(s.newGuest().editFolder(m, s.album, true, create))
	}
}

func (o *overlappingOutages) beginOutage() {
	if len(o.healthy) == 0 {
		return
	}
	m := pick(o.rng, o.healthy...)
	o.excludeFromOutages(m)
	time.Sleep(time.Until(m.onlineAt))

	_, end := pick(o.rng, crashMachine, crashMachine, stopMachine, suspendMachine, partitionMachine)(
		o.scenario, []*Machine{m})
	o.outageEnders = append(o.outageEnders, func() { end(); o.healthy = append(o.healthy, m) })
}

// excludeFromOutages keeps further outages from a machine.
func (o *overlappingOutages) excludeFromOutages(m *Machine) {
	o.healthy = slices.DeleteFunc(o.healthy, func(other *Machine) bool { return other == m })
}

func (o *overlappingOutages) endOutage() {
	if len(o.outageEnders) > 0 {
		i := o.rng.IntN(len(o.outageEnders))
		o.outageEnders[i]()
		o.outageEnders = slices.Delete(o.outageEnders, i, i+1)
	}
}

// retryCommand repeats a command until it succeeds.
func (o *overlappingOutages) retryCommand(m *Machine, what string, command func(context.Context, *node.Node) error) {
	o.Logf("%s: %s", m, what)
	o.Await(what+" has succeeded", func() error { return m.Ctl(command) })
}

// joinMachine needs a machine that can change the drive.
func (o *overlappingOutages) joinMachine() {
	for _, m := range o.healthy {
		err := m.Ctl(func(ctx context.Context, n *node.Node) error {
			_, err := n.CreateToken(ctx, admin.TokenAsk{})
			return err
		})
		if err == nil && len(o.members) < 5 {
			added := o.Add(o.rng.newcomerHardware(), m)
			o.members = append(o.members, added)
			o.healthy = append(o.healthy, added)
			return
		}
	}
}

func (o *overlappingOutages) leaveMachine() {
	if !hasSpareServer(o.scenario) || len(o.healthy) == 0 {
		return
	}
	m := pick(o.rng, o.healthy...)
	o.excludeFromOutages(m)
	o.members = o.membersExcept(m)

	o.leavers.Store(m, true)
	o.commands.Go(func() {
		o.retryCommand(m, "leave", func(ctx context.Context, n *node.Node) error { return n.Leave(ctx) })
		m.Stop()
	})
}

func (o *overlappingOutages) removeDisk() {
	if candidates := o.membersWithSpareDisk(); len(candidates) > 0 {
		o.commands.Go(pick(o.rng, candidates...).RemoveDisk)
	}
}

func (o *overlappingOutages) convertAlbum() {
	if len(o.servers()) < 3 {
		return
	}
	m := o.randomMember()
	o.striped = true
	o.commands.Go(func() {
		o.retryCommand(m, "layout set and convert", func(ctx context.Context, n *node.Node) error {
			_, err := n.SetLayout(ctx, o.album.path, "ec=2+1")
			if err == nil {
				_, err = n.ConvertLayout(ctx, o.album.path)
			}
			return err
		})
	})
}

// dropSnapshots replaces a snapshot of the whole drive some times, so that history is pruned.
func (o *overlappingOutages) dropSnapshots() {
	m := o.randomMember()
	o.commands.Go(func() {
		for range 4 {
			o.retryCommand(m, "snapshot create --replace", func(ctx context.Context, n *node.Node) error {
				_, err := n.CreateSnapshot(ctx, "/", "latest", true)
				return err
			})
			time.Sleep(3 * time.Second)
		}
		o.retryCommand(m, "snapshot delete", func(ctx context.Context, n *node.Node) error {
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
