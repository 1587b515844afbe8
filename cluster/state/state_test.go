package state

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"dfs/blockstore/kv/mem"
	"dfs/cluster/raft"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// scriptMachine is a SubStateMachine for tests. A body is a list of commands, each with one letter and one byte. It
// also records events.
//
//	s k   set key k to the entry's index        d k   delete key k
//	f k   fail with fault.Kind k                w k   write k*1000 keys
//	g k   append to the result whether key k exists
type scriptMachine struct{}

func (scriptMachine) Apply(tx Tx, c ProposalContext, body []byte) (result []byte, change any, err error) {
	for ; len(body) >= 2; body = body[2:] {
		key := []byte{TagMeta, body[1]}
		switch body[0] {
		case 's':
			err = tx.Set(key, fmt.Append(nil, c.Index))
		case 'd':
			err = tx.Delete(key)
		case 'g':
			v, ok, err := tx.Get(key)
			if err != nil {
				return nil, nil, err
			}
			result = fmt.Appendf(result, "%v%s", ok, v)
		case 'f':
			err = fault.New("notes", fault.Kind(body[1]), "asked to")
		case 'w':
			for i := range int(body[1]) * 1000 {
				if err == nil {
					err = tx.Set(fmt.Appendf([]byte{TagMeta}, "w%d.%d.%06d", c.Index, c.Op, i), nil)
				}
			}
		}
		if err != nil {
			return nil, nil, err
		}
		change = append([]byte(nil), body...)
	}
	return result, change, nil
}

func (scriptMachine) Event(tx Tx, c ProposalContext, e MembershipEvent) (any, error) {
	switch e := e.(type) {
	case SessionEnded:
		return e, tx.Set(fmt.Appendf([]byte{TagMeta}, "ended%d", e.Session), nil)
	case MembersChanged:
		return e, tx.Set([]byte{TagMeta, 'm'}, fmt.Append(nil, len(e.Members)))
	}
	return nil, nil
}

type machineFixture struct {
	t        *testing.T
	machine  *Machine
	kv       *mem.Store
	index    uint64
	applied  []AppliedEntry
	prepared []AppliedEntry
	resets   []uint64
}

func (fx *machineFixture) Applied(a AppliedEntry)  { fx.applied = append(fx.applied, a) }
func (fx *machineFixture) Prepared(a AppliedEntry) { fx.prepared = append(fx.prepared, a) }
func (fx *machineFixture) Reset(index uint64)      { fx.resets = append(fx.resets, index) }

func newFixture(t *testing.T) *machineFixture {
	fx := &machineFixture{t: t, kv: mem.New()}
	fx.reopen()
	return fx
}

// reopen opens the machine again, as after a restart.
func (fx *machineFixture) reopen() {
	fx.t.Helper()
	m, err := New(fx.kv, Options{Parts: map[byte]SubStateMachine{TagMeta: scriptMachine{}}})
	if err != nil {
		fx.t.Fatal(err)
	}
	fx.machine = m
	m.Subscribe(fx)
}

func (fx *machineFixture) applyEntry(proposals ...raft.Proposal) []string {
	fx.t.Helper()
	fx.index++
	results, err := fx.machine.Apply(fx.index, proposals)
	if err != nil {
		fx.t.Fatal(err)
	}

	var out []string
	for _, r := range results {
		if b, err := DecodeResult(r); err != nil {
			out = append(out, fault.KindOf(err).String())
		} else {
			out = append(out, "ok"+string(b))
		}
	}
	return out
}

func (fx *machineFixture) requireResults(want []string, proposals ...raft.Proposal) {
	fx.t.Helper()
	if got := fx.applyEntry(proposals...); !slices.Equal(got, want) {
		fx.t.Fatalf("%q, want %q", got, want)
	}
}

func (fx *machineFixture) mustApply(proposals ...raft.Proposal) {
	fx.t.Helper()
	for i, r := range fx.applyEntry(proposals...) {
		if r[:2] != "ok" {
			fx.t.Fatalf("proposal %d: %s", i, r)
		}
	}
}

func (fx *machineFixture) view() View {
	r, _ := fx.machine.At(0)
	fx.t.Cleanup(r.Close)
	return NewView(r)
}

func scriptProposal(session, seq, low uint64, body string) raft.Proposal {
	return raft.Proposal{Session: session, Seq: seq, Low: low, Time: 1000, Body: append([]byte{TagMeta}, body...)}
}

func factProposal(session, seq uint64, f ClusterFactOp) raft.Proposal {
	return raft.Proposal{Session: session, Seq: seq, Low: 1, Time: 1000, Body: Encode(f)}
}

func newMember(n byte, name string) cluster.Member {
	key := make([]byte, 32)
	key[0] = n
	return cluster.Member{
		ID:       cluster.IDOf(key),
		Key:      key,
		Name:     name,
		Addr:     fmt.Sprintf("h%d:7420", n),
		Capacity: 1 << 30,
	}
}

func newGenesis() Genesis {
	return Genesis{
		ClusterID:  [16]byte{1, 2},
		Name:       "amber-otter",
		CACert:     []byte("cert"),
		WrappedKey: []byte("key"),
		Time:       5,
		First:      newMember(1, "host-a"),
	}
}

// newFixtureWithGenesis returns a state with an open session 1 and a first member.
func newFixtureWithGenesis(t *testing.T) *machineFixture {
	fx := newFixture(t)
	fx.mustApply(factProposal(1, 1, OpenSession{Peer: newMember(1, "").ID}), factProposal(1, 2, newGenesis()))
	return fx
}

func TestProposalsAreAppliedExactlyOnce(t *testing.T) {
	fx := newFixtureWithGenesis(t)
	fx.requireResults([]string{"okfalse"}, scriptProposal(1, 3, 1, "gxsx"))
	fx.requireResults([]string{"okfalse"}, scriptProposal(1, 3, 1, "gxsx"))
	fx.requireResults([]string{"oktrue2", "okfalse", "oktrue2"},
		scriptProposal(1, 4, 1, "gx"), scriptProposal(1, 5, 1, "gysy"), scriptProposal(1, 4, 1, "gx"))

	fx.reopen() // the window survives a restart
	fx.requireResults([]string{"okfalse", "okfalse"}, scriptProposal(1, 3, 1, "gxsx"), scriptProposal(1, 5, 1, "gysy"))
	fx.requireResults([]string{"ok"}, scriptProposal(1, 6, 5, "dx"))
	fx.requireResults([]string{"stale", "stale", "okfalse"},
		scriptProposal(1, 3, 1, "sx"), scriptProposal(1, 4, 4, "sx"), scriptProposal(1, 5, 5, "sx"))

	fx.requireResults([]string{"exists"}, scriptProposal(1, 7, 5, "f\x03"))
	fx.requireResults([]string{"exists"}, scriptProposal(1, 7, 5, "sx")) // results of failures are kept too
	fx.requireResults([]string{"okfalse"}, scriptProposal(1, 8, 8, "gx"))

	n := 0
	r, _ := fx.machine.At(0)
	defer r.Close()
	_ = r.Scan(resultPrefix(1), nil, func(_, _ []byte) bool { n++; return true })
	if n != 1 {
		t.Fatalf("%d results are kept", n)
	}
}

func TestProposalBeyondResultWindowIsInvalid(t *testing.T) {
	fx := newFixtureWithGenesis(t)
	fx.requireResults([]string{"invalid", "ok", "invalid"},
		scriptProposal(1, ResultWindow+1, 1, "sx"),
		scriptProposal(1, ResultWindow, 1, "sy"),
		scriptProposal(1, 20, 21, "sx"))
	fx.requireResults([]string{"ok"}, scriptProposal(1, ResultWindow+100, 101, "sx"))
}

func TestUnknownSessionsChangeNothing(t *testing.T) {
	fx := newFixtureWithGenesis(t)
	before := dumpStore(t, fx.kv)
	fx.requireResults([]string{"the session has ended", "the session has ended"},
		scriptProposal(77, 1, 1, "sx"), scriptProposal(0, 1, 1, "sx"))

	withoutIndex := func(b []byte) string { // removes the applied index, which differs
		_, rest, _ := strings.Cut(string(b), "\n")
		return rest
	}
	if after := dumpStore(t, fx.kv); withoutIndex(after) != withoutIndex(before) {
		t.Fatal("something changed")
	}
	fx.requireResults([]string{"refused"}, factProposal(77, 1, OpenSession{Peer: cluster.PeerID{9}}))
}

func dumpStore(t *testing.T, s *mem.Store) []byte {
	t.Helper()
	var b []byte
	r := s.At(s.Newest())
	defer r.Close()
	if err := r.Scan(nil, nil, func(k, v []byte) bool {
		b = fmt.Appendf(b, "%x=%x\n", k, v)
		return true
	}); err != nil {
		t.Fatal(err)
	}
	return b
}

// A failing proposal leaves no writes, wherever it fails. The other proposals of its entry are applied.
func TestFailuresUndoTheirWrites(t *testing.T) {
	fx := newFixtureWithGenesis(t)
	fx.requireResults([]string{"ok", "exists", "oktrue2false"},
		scriptProposal(1, 3, 1, "sx"), scriptProposal(1, 4, 1, "sydxszf\x03"), scriptProposal(1, 5, 1, "gxgy"))
	fx.requireResults([]string{"invalid", "invalid"}, raft.Proposal{Session: 1, Seq: 6, Low: 1},
		raft.Proposal{Session: 1, Seq: 7, Low: 1, Body: []byte{TagFacts}})
}

// An entry accepts proposals as long as they fit into its transaction. The others get fault.Busy.
func TestProposalsBeyondEntryLimitAreBusy(t *testing.T) {
	fx := newFixtureWithGenesis(t)
	fx.requireResults([]string{"too big"}, scriptProposal(1, 3, 1, "w\x0d"))
	fx.requireResults([]string{"ok", "busy", "busy", "ok"},
		scriptProposal(1, 4, 1, "w\x08"), scriptProposal(1, 5, 1, "w\x01"),
		scriptProposal(1, 6, 1, "w\x05"), scriptProposal(1, 7, 1, "sx"))
	fx.requireResults([]string{"ok"}, scriptProposal(1, 8, 1, "w\x01"))
}

func TestSubscribersReceiveAllChangesInOrder(t *testing.T) {
	fx := newFixtureWithGenesis(t)
	fx.applied = nil
	fx.mustApply(scriptProposal(1, 3, 1, "sx"), scriptProposal(1, 4, 1, ""), scriptProposal(1, 5, 1, "sy"))
	fx.applyEntry() // raft's own entries have no proposals and cause no callback
	fx.requireResults([]string{"exists"}, scriptProposal(1, 6, 1, "f\x03"))
	if len(fx.applied) != 2 || fx.applied[0].Index != 2 || fx.applied[1].Index != 4 || len(fx.applied[1].Changes) != 0 {
		t.Fatalf("%+v", fx.applied)
	}

	changes := fx.applied[0].Changes
	if len(changes) != 2 || changes[0].Session != 1 || changes[0].Seq != 3 || changes[1].Seq != 5 ||
		changes[0].Tag != TagMeta || string(changes[0].What.([]byte)) != "sx" {
		t.Fatalf("%+v", changes)
	}
	if fx.machine.Applied() != 4 {
		t.Fatal(fx.machine.Applied())
	}

	fx.reopen()
	if fx.machine.Applied() != 4 {
		t.Fatal("after a restart:", fx.machine.Applied())
	}
	if _, err := fx.machine.Apply(4, nil); !errors.Is(err, fault.Invalid) {
		t.Fatal("an entry was applied twice:", err)
	}
}

// A prepared entry is invisible until it is applied, gives the same state as an unprepared one, and can be replaced
// by any other entry.
func TestPreparedEntryIsInvisibleAndReplaceable(t *testing.T) {
	preparing, plain := newFixtureWithGenesis(t), newFixtureWithGenesis(t)
	entries := [][]raft.Proposal{
		{scriptProposal(1, 3, 1, "sagagb"), scriptProposal(1, 4, 1, "sbf\x03")},
		{scriptProposal(1, 5, 2, "scda")},
		{scriptProposal(1, 5, 2, "scda"), scriptProposal(1, 6, 5, "sdga")},
	}

	for i, proposals := range entries {
		before := dumpStore(t, preparing.kv)
		for _, otherEntry := range entries {
			if err := preparing.machine.Prepare(preparing.index+1, otherEntry); err != nil {
				t.Fatal(err)
			}
		}
		if i != len(entries)-1 { // the last entry equals the one prepared last in the loop above
			if err := preparing.machine.Prepare(preparing.index+1, proposals); err != nil {
				t.Fatal(err)
			}
		}
		if i == 1 {
			preparing.machine.Unprepare()
		}

		if preparing.machine.Applied() != preparing.index || !bytes.Equal(dumpStore(t, preparing.kv), before) {
			t.Fatal("the prepared entry is visible")
		}

		predicted := preparing.prepared[len(preparing.prepared)-1]
		if got, want := preparing.applyEntry(proposals...), plain.applyEntry(proposals...); !slices.Equal(got, want) {
			t.Fatalf("%q, unprepared %q", got, want)
		}
		if !bytes.Equal(dumpStore(t, preparing.kv), dumpStore(t, plain.kv)) {
			t.Fatal("the states differ")
		}
		if actual := preparing.applied[len(preparing.applied)-1]; !reflect.DeepEqual(actual, predicted) {
			t.Fatalf("foreseen %+v, came to be %+v", predicted, actual)
		}
	}

	if err := preparing.machine.Prepare(preparing.index+1, entries[0]); err != nil {
		t.Fatal(err)
	}
	if err := preparing.machine.Prepare(preparing.index, entries[0]); !errors.Is(err, fault.Invalid) {
		t.Fatal("an entry of the past was prepared:", err)
	}

	other := scriptProposal(1, 7, 7, "sega")
	if got, want := preparing.applyEntry(other), plain.applyEntry(other); !slices.Equal(got, want) ||
		!bytes.Equal(dumpStore(t, preparing.kv), dumpStore(t, plain.kv)) {
		t.Fatalf("another entry than the prepared one: %q, want %q", got, want)
	}
}

func TestEncodedResultKeepsErrorKind(t *testing.T) {
	for _, err := range []error{fault.New("op", fault.Loop, "d %d", 1),
		fault.WrapKind("op", fault.NoSpace, errors.New("cause")),
		fault.Quota, errors.New("plain"), fault.New("op", fault.Busy, "%s", bytes.Repeat([]byte("é"), 900))} {
		_, got := DecodeResult(EncodeResult([]byte("payload"), err))
		if fault.KindOf(got) != fault.KindOf(err) || got == nil {
			t.Errorf("%v became %v", err, got)
		}
	}

	if b, err := DecodeResult(EncodeResult([]byte("payload"), nil)); err != nil || string(b) != "payload" {
		t.Fatal(b, err)
	}
	for _, b := range [][]byte{nil, {1}, {2, 3, 0, 0}, {1, 3, 5, 0}} {
		if _, err := DecodeResult(b); !errors.Is(err, fault.Invalid) {
			t.Errorf("%v: %v", b, err)
		}
	}
}

func FuzzResult(f *testing.F) {
	f.Add(EncodeResult([]byte("x"), nil))
	f.Add(EncodeResult(nil, fault.New("a", fault.Busy, "b")))
	f.Fuzz(func(t *testing.T, b []byte) {
		if p, err := DecodeResult(b); err == nil && !bytes.Equal(EncodeResult(p, nil), b) {
			t.Fatal("the payload does not read back")
		}
	})
}
