package synced

import (
	"strconv"
	"strings"
)

// ErrLost is an answer of Tree.Writers. Such a file must not pass for equal, even if a cache still has its bytes,
// because its removal would then take the last copy along.
var ErrLost = newReason("its contents are lost",
	"copy your file over the drive's; if you have none, remove the drive's")

const lossesMark = " losses "

// Era returns the result of Tree.Era for a drive that has given up data as often as losses says. Bases store this text.
func Era(cluster, epoch string, losses uint64) string {
	era := cluster + "/" + epoch
	if losses > 0 {
		era += lossesMark + strconv.FormatUint(losses, 10)
	}
	return era
}

// checkEra returns a *PauseError unless the drive is in the era of the base.
func (r *syncRound) checkEra(t Tree) error {
	driveEra, _, _ := strings.Cut(t.Era(), lossesMark)
	baseEra, _, _ := strings.Cut(r.base.era, lossesMark)
	switch {
	case driveEra != baseEra:
		return &PauseError{WentBack, "the drive was recovered or replaced, and may lack the latest changes", keepAdvice}
	case t.Era() != r.base.era:
		return &PauseError{WentBack, "the drive has discarded lost data, and this folder may have the last copies",
			keepAdvice}
	}
	return nil
}

// recheckEra follows a scan. A peer that was behind when the round began may have learned of a loss since, and of the
// removal of the lost files.
func (r *syncRound) recheckEra(top *diffItem) error {
	if !top.anyBelow(func(it *diffItem) bool { return it.current[local].hasBytes() && !it.untouchedOn(drive) }) {
		return nil
	}
	t, err := r.opts.Drive(r.ctx)
	if err != nil {
		return err
	}
	defer t.Close()
	return r.checkEra(t)
}
