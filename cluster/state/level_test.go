package state

import (
	"errors"
	"strings"
	"testing"

	"dfs/cluster/level"
	"dfs/cluster/level/leveltest"
	"dfs/cluster/raft"
	"dfs/net/fault"
)

// fixedMembers implements Members with fixed answers.
type fixedMembers struct {
	lowest uint32
	behind string
}

func (t *fixedMembers) Understood() (uint32, string) { return t.lowest, t.behind }

// gatedMachine is a SubStateMachine with one op, 'n', that came with the newest level.
type gatedMachine struct{ scriptMachine }

func (gatedMachine) LevelOf(body []byte) uint32 {
	if len(body) > 0 && body[0] == 'n' {
		return level.Newest
	}
	return level.First
}

func (l *machineFixture) reopenWithMembers(members SupportedFormatSource) {
	l.t.Helper()
	m, err := New(l.kv, Options{Parts: map[byte]SubStateMachine{TagMeta: gatedMachine{}}, Members: members})
	if err != nil {
		l.t.Fatal(err)
	}
	l.machine = m
	m.Subscribe(l)
}

func (l *machineFixture) requireLevel(want uint32) {
	l.t.Helper()
	if got, err := l.view().Level(); err != nil || got != want || l.machine.Level() != want {
		l.t.Fatalf("level %d in the state, %d in the machine (%v), want %d", got, l.machine.Level(), err, want)
	}
}

func TestOpsWaitForTheirLevel(t *testing.T) {
	l := newFixtureWithGenesis(t)
	members := &fixedMembers{level.First, "host-b runs an older dfs"}
	l.reopenWithMembers(members)
	l.requireLevel(level.First)

	op := []byte{TagMeta, 'n', 'x'}
	up := Encode(RaiseFormatLevel{Level: level.Newest})
	for _, body := range [][]byte{op, up} {
		err := l.machine.Admits(body)
		says := err != nil && strings.Contains(err.Error(), "host-b runs an older dfs") && fault.NextStep(err) != ""
		if !errors.Is(err, fault.Unsupported) || !says {
			t.Errorf("%v: %v", body, err)
		}
	}

	for _, f := range sampleFacts() {
		leveled, later := f.(versionGatedOp)
		later = later && leveled.level() > level.First
		if err := l.machine.Admits(Encode(f)); (err != nil) != later {
			t.Errorf("%T: %v", f, err)
		}
	}
	if err := l.machine.Admits(scriptProposal(1, 3, 1, "sx").Body); err != nil {
		t.Error(err)
	}

	*members = fixedMembers{lowest: level.Newest}
	if err := l.machine.Admits(up); err != nil {
		t.Error("all members understand it:", err)
	}
	if err := l.machine.Admits(op); !errors.Is(err, fault.Unsupported) {
		t.Error("the level has not begun:", err)
	}

	l.mustApply(factProposal(1, 3, RaiseFormatLevel{Level: level.Newest}))
	l.requireLevel(level.Newest)
	if f := l.applied[len(l.applied)-1].Changes[0].What.(*ClusterChangeSummary); f.Level != level.Newest {
		t.Errorf("%+v", f)
	}
	if err := l.machine.Admits(op); err != nil {
		t.Error(err)
	}
}

func TestLevelNeverGoesDown(t *testing.T) {
	l := newFixtureWithGenesis(t)
	l.mustApply(factProposal(1, 3, RaiseFormatLevel{Level: level.Newest}))
	l.mustApply(factProposal(1, 4, RaiseFormatLevel{Level: level.First}))
	l.requireLevel(level.Newest)
	l.reopen()
	l.requireLevel(level.Newest)

	s, err := l.machine.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	other := newFixture(t)
	if err := other.machine.Restore(s.Index(), s.Next); err != nil {
		t.Fatal(err)
	}
	other.requireLevel(level.Newest)
}

func TestStateOfLaterLevelIsRefused(t *testing.T) {
	l := newFixtureWithGenesis(t)
	tx := l.kv.Begin(l.machine.Applied() + 1)
	defer tx.Close()
	if err := errors.Join(tx.Set(levelKey, Encode(RaiseFormatLevel{Level: level.Newest + 1})[2:]),
		tx.Commit()); err != nil {
		t.Fatal(err)
	}

	l.index++
	if _, err := l.machine.Apply(l.index+1, []raft.Proposal{scriptProposal(1, 3, 1, "sx")}); err != nil {
		t.Fatal(err)
	}

	_, err := New(l.kv, Options{})
	if !errors.Is(err, fault.Unsupported) || !strings.Contains(err.Error(), "update it") || fault.NextStep(err) == "" {
		t.Errorf("opened: %v", err)
	}

	s, err := l.machine.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := newFixture(t).machine.Restore(s.Index(), s.Next); !errors.Is(err, fault.Unsupported) {
		t.Errorf("installed: %v", err)
	}
}

func TestFactEncodingMatchesSamplesOfAllLevels(t *testing.T) {
	leveltest.Check(t, leveltest.OpCodec{
		Tag:     TagFacts,
		First:   8,
		Decode:  func(b []byte) (any, error) { return Decode(b) },
		Encode:  func(f any) []byte { return Encode(f.(ClusterFactOp)) },
		Knows:   (&Machine{}).Knows,
		LevelOf: (&Machine{}).levelOf,
	})
}
