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

func (m *fixedMembers) Understood() (uint32, string) { return m.lowest, m.behind }

// gatedMachine is a SubStateMachine with one op, 'n', that came with the newest level.
type gatedMachine struct{ scriptMachine }

func (gatedMachine) LevelOf(body []byte) uint32 {
	if len(body) > 0 && body[0] == 'n' {
		return level.Newest
	}
	return 0
}

func (fx *machineFixture) reopenWithMembers(members SupportedFormatSource) {
	fx.t.Helper()
	m, err := New(fx.kv, Options{Parts: map[byte]SubStateMachine{TagMeta: gatedMachine{}}, Members: members})
	if err != nil {
		fx.t.Fatal(err)
	}
	fx.machine = m
	m.Subscribe(fx)
}

func (fx *machineFixture) requireLevel(want uint32) {
	fx.t.Helper()
	if got, err := fx.view().Level(); err != nil || got != want || fx.machine.Level() != want {
		fx.t.Fatalf("level %d in the state, %d in the machine (%v), want %d", got, fx.machine.Level(), err, want)
	}
}

func TestOpsWaitForTheirLevel(t *testing.T) {
	fx := newFixtureWithGenesis(t)
	members := &fixedMembers{level.First, "host-b runs an older dfs"}
	fx.reopenWithMembers(members)
	fx.requireLevel(level.First)

	op := []byte{TagMeta, 'n', 'x'}
	raiseLevel := Encode(RaiseFormatLevel{Level: level.Newest})
	for _, body := range [][]byte{op, raiseLevel} {
		err := fx.machine.Admits(body)
		explains := err != nil && strings.Contains(err.Error(), "host-b runs an older dfs") && fault.NextStep(err) != ""
		if !errors.Is(err, fault.Unsupported) || !explains {
			t.Errorf("%v: %v", body, err)
		}
	}

	for _, f := range sampleFacts() {
		gated, needsLevel := f.(versionGatedOp)
		needsLevel = needsLevel && gated.level() > level.First
		if err := fx.machine.Admits(Encode(f)); (err != nil) != needsLevel {
			t.Errorf("%T: %v", f, err)
		}
	}
	if err := fx.machine.Admits(scriptProposal(1, 3, 1, "sx").Body); err != nil {
		t.Error(err)
	}

	*members = fixedMembers{lowest: level.Newest}
	if err := fx.machine.Admits(raiseLevel); err != nil {
		t.Error("all members understand it:", err)
	}
	if err := fx.machine.Admits(op); !errors.Is(err, fault.Unsupported) {
		t.Error("the level has not begun:", err)
	}

	fx.mustApply(factProposal(1, 3, RaiseFormatLevel{Level: level.Newest}))
	fx.requireLevel(level.Newest)
	if f := fx.applied[len(fx.applied)-1].Changes[0].What.(*ClusterChangeSummary); f.Level != level.Newest {
		t.Errorf("%+v", f)
	}
	if err := fx.machine.Admits(op); err != nil {
		t.Error(err)
	}
}

func TestLevelNeverGoesDown(t *testing.T) {
	fx := newFixtureWithGenesis(t)
	fx.mustApply(factProposal(1, 3, RaiseFormatLevel{Level: level.Newest}))
	fx.mustApply(factProposal(1, 4, RaiseFormatLevel{Level: level.First}))
	fx.requireLevel(level.Newest)
	fx.reopen()
	fx.requireLevel(level.Newest)

	s, err := fx.machine.Snapshot()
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
	fx := newFixtureWithGenesis(t)
	tx := fx.kv.Begin(fx.machine.Applied() + 1)
	defer tx.Close()
	if err := errors.Join(tx.Set(levelKey, Encode(RaiseFormatLevel{Level: level.Newest + 1})[2:]),
		tx.Commit()); err != nil {
		t.Fatal(err)
	}

	fx.index++
	if _, err := fx.machine.Apply(fx.index+1, []raft.Proposal{scriptProposal(1, 3, 1, "sx")}); err != nil {
		t.Fatal(err)
	}

	_, err := New(fx.kv, Options{})
	if !errors.Is(err, fault.Unsupported) || !strings.Contains(err.Error(), "update it") || fault.NextStep(err) == "" {
		t.Errorf("opened: %v", err)
	}

	s, err := fx.machine.Snapshot()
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

		BelowFloor: true,
	})
}
