package node

// housekeeping is work in the background for the whole drive. Most of it is done by the leader's peer.
type housekeeping struct {
	absences *absences
	bulletin *bulletin
	progress *progress
	thinner  *thinner
	balancer *balancer
	defrag   *defragmenter
	striper  *striper
	stalls   *stalls

	encrypter *encrypter
}

// start runs all of it as a part of s.
func (h *housekeeping) start(s *stage) {
	s.run("events for all", h.bulletin.run)
	s.run("absences", h.absences.run)
	s.run("stalled disks", h.stalls.run)
	s.run("suspensions", h.absences.watchSleep)
	s.run("progress", h.progress.run)
	s.run("surplus", h.thinner.run)
	s.run("balancing", h.balancer.run)
	s.run("encryption", h.encrypter.run)
	s.run("defragmentation", h.defrag.defragment)
	s.run("gathering", h.defrag.gather)
	s.run("stripes", h.striper.walk)
	s.run("conversions", h.striper.run)
	s.run("moved files", h.striper.followMoves)
	s.run("moved stripes", h.striper.convertMoved)
}
