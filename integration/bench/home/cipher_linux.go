package main

import "path/filepath"

// readsWithoutAES reads two files in turn on a storing peer: its own, and one that the server has written.
func readsWithoutAES(t *trial) {
	pc, board := &machine{}, &machine{noAES: true}
	d := t.startHome(pc, board, &machine{})
	t.ctl(pc, "scrub", "pause")
	own, foreign := largeFile("own", 64), largeFile("foreign", 64)
	t.check(own.writeAndSync(board.mount))
	d.awaitDurable(board, own)
	t.check(foreign.writeAndSync(pc.mount))
	d.awaitDurable(pc, foreign)

	cost := map[fileSet][]float64{}
	for range 5 {
		for _, s := range []fileSet{own, foreign} {
			t.evict(filepath.Join(board.mount, s.dir))
			busy := t.startMeter(board, nanoseconds)
			t.check(s.read(board.mount))
			cost[s] = append(cost[s], busy()/1e9/(s.bytes()/(1<<30)))
		}
	}

	t.headline("processor time, to that for its own", median(cost[foreign])/median(cost[own]))
	t.report("processor seconds for a GiB of the PC", median(cost[foreign]))
	t.report("processor seconds for a GiB of its own", median(cost[own]))
}
