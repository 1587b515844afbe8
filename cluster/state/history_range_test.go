package state

import (
	"testing"

	"dfs/cluster/level"
	"dfs/cluster/raft"
)

func TestChaptersTellHistoriesApart(t *testing.T) {
	// applyHistory applies one entry for each letter: l sets the level, o and p open sessions, w comes after a long
	// wait, and other letters are ordinary ops.
	applyHistory := func(history string) View {
		fx := newFixture(t)
		fx.mustApply(factProposal(1, 1, OpenSession{Peer: newMember(1, "a").ID}))
		now := int64(0)
		for i, c := range history {
			var p raft.Proposal
			switch seq := uint64(i + 2); c {
			case 'l':
				p = factProposal(1, seq, RaiseFormatLevel{Level: level.Homes})
			case 'o', 'p':
				p = factProposal(uint64(c), 1, OpenSession{Peer: newMember(byte(c), "b").ID})
			case 'w':
				now += int64(rangeDuration)
				fallthrough
			default:
				p = scriptProposal(1, seq, 1, "sx")
			}

			now += int64(c)
			p.Time = now
			fx.mustApply(p)
		}

		fx.reopen()
		return fx.view()
	}

	for _, c := range []struct {
		state, other string
		want         bool
	}{
		{"ab", "ba", true}, // older formats have no chapters
		{"alab", "a", true},
		{"lab", "lab", true},
		{"labowab", "la", true},
		{"labowab", "lab", true},
		{"labowab", "labo", true},
		{"la", "lab", false},
		{"lab", "lac", false},
		{"laoabab", "lab", false}, // a restarted voter lacks one entry
		{"laoabab", "lapa", false},
		{"lawabab", "lab", false}, // a running machine was set back
		{"labwa", "lbaw", false},  // equal entries follow different ones
		{"aaaaaa", "ala", false},  // the backup is older than the level
	} {
		tip, err := applyHistory(c.other).Tip()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := applyHistory(c.state).Contains(tip); err != nil || got != c.want {
			t.Errorf("%s contains %s: %v, %v", c.state, c.other, got, err)
		}
	}
}
