package plane

import "dfs/cluster/level"

// hasLevel28Fields reports whether e uses a field that level.Level28 has added to its encoding.
func (e *Ending) hasLevel28Fields() bool { return e.Signal != "" || e.Replaced > 0 }

func (o *Finish) level() uint32 {
	if o.hasLevel28Fields() {
		return level.Level28
	}
	return 0
}

func (o *FinishAll) level() (needed uint32) {
	for i := range o.Ends {
		needed = max(needed, o.Ends[i].level())
	}
	return needed
}

// DropEndingDetails removes the fields of level.Level28 from the ends of attempts that op reports, so that a cluster
// below that level accepts them.
func DropEndingDetails(op Op) {
	switch op := op.(type) {
	case *Finish:
		op.Signal = ""
		op.Replaced = 0
	case *FinishAll:
		for i := range op.Ends {
			DropEndingDetails(&op.Ends[i])
		}
	}
}
