package recovery

import (
	"errors"

	"dfs/cluster/state"
	"dfs/net/fault"
)

// ProposalFinder searches the proposals of a log.
type ProposalFinder interface {
	Find(match func(body []byte) bool) (bool, error)
}

// HasDrive reports whether m, or the log from which m can be rebuilt, contains a cluster with members. A peer without
// one is no survivor: it would begin an empty drive.
func HasDrive(m *state.Machine, log ProposalFinder) (bool, error) {
	r, _ := m.At(0)
	defer r.Close()
	v := state.NewView(r)
	_, err := v.Genesis()
	if errors.Is(err, fault.NotExist) {
		return log.Find(isGenesis)
	}
	if err != nil {
		return false, err
	}
	members, err := v.Members()
	return len(members) > 0, err
}

// isGenesis reports whether a proposal begins a cluster. It also names the first member.
func isGenesis(body []byte) bool {
	if len(body) == 0 || body[0] != state.TagFacts {
		return false
	}
	f, err := state.Decode(body)
	_, ok := f.(state.Genesis)
	return err == nil && ok
}
