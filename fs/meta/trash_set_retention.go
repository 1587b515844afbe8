package meta

import "dfs/net/wire"

// SetTrashRetention sets the rule of a directory: how long the trash keeps the names that are removed from now on. The
// rule holds in Dir and below it, down to the next directory with a rule. With Keep 0 the trash keeps no names. With
// Inherit, Dir loses its rule.
//
// Errors: fault.NotExist, NotDir.
type SetTrashRetention struct {
	Dir     Ino
	Keep    TrashRetention
	Inherit bool
}

func (SetTrashRetention) kind() *opDescriptor { return setTrashRetentionOp }

var setTrashRetentionOp = registerOp(opSpec[SetTrashRetention]{
	number:   60,
	name:     "set the trash",
	OpTraits: upkeepTraits,
	sender:   users,
	userMay:  func(a *opApplier, o SetTrashRetention) (bool, error) { return a.isOwnedByNonRoot(o.Dir) },
	touches:  func(o SetTrashRetention) TouchedInodes { return TouchedInodes{Inos: []Ino{o.Dir}} },
	fields: func(f *wire.FieldCodec, o *SetTrashRetention) {
		wire.Uints(f, &o.Dir)
		wire.Uint32s(f, (*uint32)(&o.Keep))
		wire.Bools(f, &o.Inherit)
	},
	apply: withoutResult((*opApplier).setTrashRetention),
})

func (a *opApplier) setTrashRetention(op SetTrashRetention) error {
	if _, err := a.requireDir(op.Dir); err != nil {
		return err
	}
	if op.Inherit {
		return a.setTrashRule(op.Dir, 0)
	}
	return a.setTrashRule(op.Dir, trashRule(op.Keep)+1)
}

// setTrashRule replaces the rule of a directory, or removes it if r is 0.
func (a *opApplier) setTrashRule(dir Ino, r trashRule) error {
	t, err := a.trashState()
	switch {
	case err != nil || (r == 0 && t.ruleCount == 0 && dir != Root): // there is no rule to remove
		return err
	case dir == Root:
		t.rootRule = r
		return nil
	}

	old, err := readRule(a.tx, dir)
	switch {
	case err != nil || r == old:
		return err
	case r == 0:
		t.ruleCount--
		return a.tx.Delete(ruleKey(dir))
	case old == 0:
		t.ruleCount++
	}
	return a.tx.Set(ruleKey(dir), appendUint64(nil, uint64(r)))
}
