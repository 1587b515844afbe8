// Package stall finds out whether this peer's disk has stopped answering.
//
// A disk can hang for minutes without an error, while its peer still answers the network. The duration of ordinary
// writes does not show that, because a large sync takes seconds on a good disk. So when a write has been waiting for a
// moment, the peer probes the disk with one small synced write. If the probe is late too, the peer asks other peers to
// probe theirs. A disk counts as stalled only if theirs answer promptly meanwhile. So peers that share a busy disk do
// not blame each other. An idle disk is not used; only a frozen file system is noticed then.
//
// A probe also waits behind the requests of other programs. While the device completes those, the disk is only busy.
// That is no fault, and other peers are not told. But the peer gives up its lease, so that it delays no other mount.
//
// The peer judges itself and reports the verdict by gossip. The others follow that report.
//
// Times are counted in polls, not read from a clock, so that a process that was stopped does not blame its disk.
package stall

import "time"

// DiskHealthVerdict is the condition of a peer's disk.
type DiskHealthVerdict uint32

const (
	Well DiskHealthVerdict = iota
	// it does not answer, but other peers' disks are not known to be better: report it, and wait for it
	Late
	Stalled // it does not answer, and other peers' disks do: avoid this peer
)

const (
	pollInterval    = 250 * time.Millisecond // between two polls
	promptProbeTime = pollInterval           // a prompt disk answers a probe within this time

	stalledPolls  = 4    // age of a probe from which the disk may count as stalled
	latePolls     = 20   // age from which it counts as late, whatever the other disks do
	recoveryPolls = 8    // the disk is well again after this number of polls without a probe of the age stalledPolls
	busyPolls     = 2400 // age from which the progress of other requests is no excuse
	// Successive rounds in which the other disks must be prompt. One round may fall into the moment at which a shared
	// disk resumes.
	promptRounds = 2
)

// stallJudge decides on the verdict. The zero value is ready to use.
type stallJudge struct {
	verdict          DiskHealthVerdict
	busy             bool // probes are late, but the disk makes progress; the verdict is Well
	slowerThanPeers  bool // it is busy, and the other disks are prompt
	probeAge         int  // polls for which the oldest probe has been waiting
	promptPeerRounds int  // successive rounds during that wait in which the other disks were prompt
	peersAlsoSlow    bool // the other disks were not prompt in the latest round of that wait
	pollsSinceStall  int  // polls since a probe had the age stalledPolls
}

// update takes the age of the oldest probe, the age by which it is judged, and the part of that since the disk's last
// progress. It returns the verdict.
func (j *stallJudge) update(polls, age, sinceProgress int) DiskHealthVerdict {
	if polls <= j.probeAge { // that probe has returned
		j.promptPeerRounds = 0
		j.peersAlsoSlow = false
	}

	j.probeAge = polls
	if age < stalledPolls {
		j.pollsSinceStall++
		if j.pollsSinceStall >= recoveryPolls && age == 0 {
			j.verdict = Well
			j.busy = false
			j.slowerThanPeers = false
		}
		return j.verdict
	}

	j.pollsSinceStall = 0
	// Flash memory under load pauses for seconds.
	j.busy = age < busyPolls && (sinceProgress < stalledPolls || (j.busy && sinceProgress < latePolls))
	j.slowerThanPeers = j.busy && (j.slowerThanPeers || j.promptPeerRounds >= promptRounds)

	switch {
	case j.busy:
		j.verdict = Well
	case j.promptPeerRounds >= promptRounds:
		j.verdict = Stalled
	case age >= latePolls:
		j.verdict = max(j.verdict, Late)
	}
	return j.verdict
}

// shouldAskPeers reports whether the other peers should probe their disks now. After the first seconds they are asked
// less often.
func (j *stallJudge) shouldAskPeers() bool {
	return j.verdict != Stalled && j.probeAge > 0 && (j.probeAge < latePolls || j.probeAge%stalledPolls == 0)
}

// recordRound takes the result of a round: the number of peers asked, and of their prompt disks. Half of them
// are enough, because others may share this peer's disk.
func (j *stallJudge) recordRound(asked, prompt int) {
	if prompt > 0 && 2*prompt >= asked {
		j.promptPeerRounds++
	} else {
		j.promptPeerRounds = 0
	}
	j.peersAlsoSlow = asked > 0 && j.promptPeerRounds == 0
}
