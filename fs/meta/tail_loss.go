package meta

import (
	"errors"
	"math"

	"dfs/cluster/state"
	"dfs/net/fault"
	"dfs/net/wire"
)

// loadFileAndTailChecks returns a file and its checks, and makes the file the inode of the op's Result.
func (a *opApplier) loadFileAndTailChecks(ino Ino) (*loadedInode, PowerCutTailChecks, error) {
	n, err := a.requireInode(ino)
	if err != nil {
		return nil, nil, err
	}
	a.resultInode = n
	checks, err := getTailChecks(a.tx, ino)
	return n, checks, err
}

// checkWriterGone returns fault.Conflict unless the lost pieces of the check c may be given up. No program may count on
// them any more: the file must not be delegated, and the session that wrote them must have ended. c may be nil, which
// is a conflict too.
func (a *opApplier) checkWriterGone(n *loadedInode, c *PowerCutTailCheck) error {
	if c != nil && n.DelegatedTo == 0 {
		if ended, err := writerEnded(a.tx, *c); err != nil || ended {
			return err
		}
	}
	return fault.New("cut", fault.Conflict, "inode %d has no lost end, or is in use", n.Ino)
}

// markLoss records in n that it has lost pieces of the check c. The file is listed in FilesWithLostTail from now on,
// and the session that wrote the pieces can recognize the loss by Inode.Writer.
func (a *opApplier) markLoss(n *loadedInode, c *PowerCutTailCheck) error {
	a.setWriteTimes(n, n.Mtime, Time(a.proposal.Time))
	a.setDataTime(n, Time(a.proposal.Time))
	n.Writer = LostTailWriter(c.Writer)
	n.lastChangers.acquirer = 0
	n.Loss = FileStampAfterTailLoss{n.Writer, n.DataGen}
	return a.setLossStatus(&n.Inode, lossOpen)
}

// FileStampAfterTailLoss has the Writer and DataGen of a file just after a TruncateLostFileTail or a PunchLostFileTail.
type FileStampAfterTailLoss struct{ Writer, DataGen uint64 }

func (l FileStampAfterTailLoss) append(b []byte) []byte { return appendUints(b, l.Writer, l.DataGen) }

func readTailLossStamp(d *wire.Reader) FileStampAfterTailLoss {
	return FileStampAfterTailLoss{d.Uint(), d.Uint()}
}

// LostTailWriter returns the Inode.Writer of a file that has lost a tail which this session wrote. Every mount takes
// the value for another session, but the writer can recognize its own in it.
func LostTailWriter(session uint64) uint64 { return math.MaxUint32<<32 | session }

// HasLostTail reports whether the last change of the file's bytes was a TruncateLostFileTail or a PunchLostFileTail.
func (n *Inode) HasLostTail() bool { return n.Writer == LostTailWriter(n.Writer) }

// WriterEnded reports whether the session that wrote the pieces of c has ended. Until then its programs may count on
// the bytes, and must get an error instead of a shorter file.
func (v *StateView) WriterEnded(c PowerCutTailCheck) (bool, error) {
	return writerEnded(v.r, c)
}

func writerEnded(r stateReader, c PowerCutTailCheck) (bool, error) {
	_, err := state.NewView(r).Session(c.Writer)
	if errors.Is(err, fault.NotExist) {
		return true, nil
	}
	return false, err
}
