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

// pile is a time in which mishaps and commands begin and end in any order. The drive does not settle in between.
type pile struct {
	*story
	well     []*Machine // they run, and may have the next mishap
	ends     []func()   // of the mishaps that last
	commands sync.WaitGroup
}

// undertakings are the commands of admins. Each does nothing if it does not fit the home.
var undertakings = []func(*pile){
	(*pile).join, (*pile).leave, (*pile).removeDisk, (*pile).convert, (*pile).dropSnapshots,
}

// accidentsPileUp lets mishaps overlap with each other, with their recovery, and with one undertaking.
func accidentsPileUp(s *story) {
	p := &pile{story: s, well: slices.Clone(s.members)}
	steps := []func(*pile){(*pile).strike, (*pile).strike, (*pile).strike, (*pile).relieve, (*pile).relieve}
	s.dice.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	steps = slices.Insert(steps, s.dice.IntN(3), pick(s.dice, undertakings...))

	s.busy(func() {
		s.weather.trouble()
		defer p.commands.Wait()
		for _, step := range steps {
			step(p)
			time.Sleep(s.dice.upTo(pick(s.dice, 100*time.Millisecond, 3*time.Second, 15*time.Second)))
		}
		for len(p.ends) > 0 {
			p.relieve()
		}
	})

	s.settle()
	create := func(e editor) error { return e.createWith(e.dice.bytes(50 * kiB)) }
	for _, m := range s.members { // each machine must have noticed that the trouble is over
		s.Must(s.guest().session(m, s.album, true, create))
	}
}

func (p *pile) strike() {
	if len(p.well) == 0 {
		return
	}
	m := pick(p.dice, p.well...)
	p.spare(m)
	time.Sleep(time.Until(m.online))
	_, end := pick(p.dice, crash, crash, stop, sleep, partition)(p.story, []*Machine{m})
	p.ends = append(p.ends, func() { end(); p.well = append(p.well, m) })
}

// spare keeps further mishaps from a machine.
func (p *pile) spare(m *Machine) {
	p.well = slices.DeleteFunc(p.well, func(other *Machine) bool { return other == m })
}

func (p *pile) relieve() {
	if len(p.ends) > 0 {
		i := p.dice.IntN(len(p.ends))
		p.ends[i]()
		p.ends = slices.Delete(p.ends, i, i+1)
	}
}

// insist repeats a command until it succeeds.
func (p *pile) insist(m *Machine, what string, command func(context.Context, *node.Node) error) {
	p.Logf("%s: %s", m, what)
	p.Await(what+" has succeeded", func() error { return m.Ctl(command) })
}

// join needs a machine that can change the drive.
func (p *pile) join() {
	for _, m := range p.well {
		err := m.Ctl(func(ctx context.Context, n *node.Node) error {
			_, err := n.CreateToken(ctx, admin.TokenAsk{})
			return err
		})
		if err == nil && len(p.members) < 5 {
			added := p.Add(p.dice.newcomer(), m)
			p.members = append(p.members, added)
			p.well = append(p.well, added)
			return
		}
	}
}

func (p *pile) leave() {
	if !spareServer(p.story) || len(p.well) == 0 {
		return
	}
	m := pick(p.dice, p.well...)
	p.spare(m)
	p.members = p.allBut(m)
	p.left.Store(m, true)
	p.commands.Go(func() {
		p.insist(m, "leave", func(ctx context.Context, n *node.Node) error { return n.Leave(ctx) })
		m.Stop()
	})
}

func (p *pile) removeDisk() {
	if all := p.withSpareDisks(); len(all) > 0 {
		p.commands.Go(pick(p.dice, all...).RemoveDisk)
	}
}

func (p *pile) convert() {
	if len(p.servers()) < 3 {
		return
	}
	m := p.anyone()
	p.striped = true
	p.commands.Go(func() {
		p.insist(m, "layout set and convert", func(ctx context.Context, n *node.Node) error {
			_, err := n.SetLayout(ctx, p.album.path, "ec=2+1")
			if err == nil {
				_, err = n.ConvertLayout(ctx, p.album.path)
			}
			return err
		})
	})
}

// dropSnapshots replaces a snapshot of the whole drive some times, so that history is pruned.
func (p *pile) dropSnapshots() {
	m := p.anyone()
	p.commands.Go(func() {
		for range 4 {
			p.insist(m, "snapshot create --replace", func(ctx context.Context, n *node.Node) error {
				_, err := n.CreateSnapshot(ctx, "/", "latest", true)
				return err
			})
			time.Sleep(3 * time.Second)
		}
		p.insist(m, "snapshot delete", func(ctx context.Context, n *node.Node) error {
			_, err := n.DeleteSnapshots(ctx, "/", []string{"latest"}, false)
			return except(err, fault.NotExist)
		})
	})
}

// except returns err, unless it is the expected one.
func except(err, expected error) error {
	if errors.Is(err, expected) {
		return nil
	}
	return err
}
