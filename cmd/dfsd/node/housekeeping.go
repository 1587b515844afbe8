package node

import (
	"dfs/cluster/datadir"
	"dfs/cluster/events"
	"dfs/cluster/member"
	"dfs/cluster/stage"
)

// housekeeping is work in the background for the whole drive. Most of it is done by the leader's peer.
type housekeeping struct {
	absences *member.Absences
	bulletin *events.Sharer
	progress *progress
	thinner  *thinner
	balancer *balancer
	defrag   *defragmenter
	striper  *striper
	stalls   *datadir.Stalls

	encrypter *encrypter
}

// start runs all of it as a part of s.
func (h *housekeeping) start(s *stage.Stage) {
	s.Run("events for all", h.bulletin.Run)
	s.Run("absences", h.absences.Run)
	s.Run("stalled disks", h.stalls.Run)
	s.Run("suspensions", h.absences.WatchSleep)
	s.Run("progress", h.progress.run)
	s.Run("surplus", h.thinner.run)
	s.Run("balancing", h.balancer.run)
	s.Run("encryption", h.encrypter.run)
	s.Run("defragmentation", h.defrag.defragment)
	s.Run("gathering", h.defrag.gather)
	s.Run("stripes", h.striper.walk)
	s.Run("conversions", h.striper.run)
	s.Run("moved files", h.striper.followMoves)
	s.Run("moved stripes", h.striper.convertMoved)
}
