package plane

import (
	"dfs/net/cluster"
	"dfs/net/wire"
)

// The key of a member's abilities.
//
//	03 'M' peer id   the member's last SetAbilities
const keyAbilities = 'M'

// SetAbilities records what the proposing member can run. Gossip tells that only while the member is awake, and the
// language of a script must not depend on which members are.
type SetAbilities struct {
	Runtimes uint64 // as in Report, but Unmounted means that the member is set up without a mount
}

func (o *SetAbilities) fields(f *wire.FieldCodec) { wire.Uints(f, &o.Runtimes) }
func (*SetAbilities) check() error                { return nil }

func (o *SetAbilities) apply(m *stateMutator) (Result, error) {
	m.save(key(keyAbilities, string(m.opCtx.Peer[:])), o)
	return Result{}, nil
}

// Abilities returns the Runtimes of a member's last SetAbilities, or 0 if there was none.
func (v View) Abilities(member cluster.PeerID) (uint64, error) {
	var last SetAbilities
	_, err := loadRecord(v.reader, key(keyAbilities, string(member[:])), &last)
	return last.Runtimes, err
}
