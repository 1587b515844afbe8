package meta

import (
	"dfs/cluster/state"
	"dfs/net/fault"
	"dfs/net/wire"
)

// TruncateLostFileTail truncates a file at the first piece that a power cut has taken (PowerCutTailCheck.Lost). The
// state has all the proof, so every peer may propose it.
//
// fault.Conflict: nothing is lost, the file is delegated, or its writer has not ended.
type TruncateLostFileTail struct{ Ino Ino }

func (TruncateLostFileTail) kind() *opDescriptor { return truncateLostFileTailOp }

var truncateLostFileTailOp = registerOp(opSpec[TruncateLostFileTail]{
	number:    107,
	name:      "cut off a lost end",
	OpTraits:  OpTraits{Contents, FitsAlways, Proposed},
	sender:    admins,
	readerMay: func(TruncateLostFileTail, state.ProposalContext) bool { return true },
	touches:   func(o TruncateLostFileTail) TouchedInodes { return TouchedInodes{Inos: []Ino{o.Ino}} },
	fields:    func(f *wire.FieldCodec, o *TruncateLostFileTail) { wire.Uints(f, &o.Ino) },
	apply:     withoutResult((*opApplier).truncateLostFileTail),
})

func (a *opApplier) truncateLostFileTail(op TruncateLostFileTail) error {
	n, checks, err := a.loadFileAndTailChecks(op.Ino)
	if err != nil {
		return err
	}

	check := checks.byDataGen(n.DataGen)
	if err := a.checkWriterGone(n, check); err != nil {
		return err
	}
	if !check.CanTruncate(n.Inode) {
		return fault.New("cut", fault.Conflict, "inode %d has no lost end", n.Ino)
	}

	if err := a.setSize(n, SetAttr{Size: check.Lost, Time: n.Mtime}); err != nil {
		return err
	}
	if err := a.markLoss(n, check); err != nil {
		return err
	}

	// The check follows the truncated file, because another holder may yet report the loss of an earlier piece.
	check.DataGen = n.DataGen
	return a.putTailChecks(n.Ino, checks)
}
