package main

import (
	"path/filepath"
	"time"
)

// paceRows repeat the rows commit and save with pauses, so that calls share neither background work nor a warm file.
var paceRows = []benchmark{
	{"commit-1", "SQLite (WAL) on the server, every second", []string{"ext4"}, commitsOnServer(60, time.Second)},
	{"commit-30", "SQLite (WAL) on the server, every 30 s", []string{"ext4"}, commitsOnServer(6, 30*time.Second)},
	{"save-1", "the laptop saves five documents, with pauses of 1 s", mounted, pacedSaves(time.Second)},
	{"save-30", "the laptop saves five documents, with pauses of 30 s", mounted, pacedSaves(30 * time.Second)},
}

// pacedSaves saves documents that the laptop has never used, each once.
func pacedSaves(pause time.Duration) func(*trial) {
	return func(t *trial) {
		d, desktop, laptop := t.startWithFarLaptop()
		at := func(dir string, trip, pause time.Duration) (took []float64) {
			s := fileSet{dir, 5, letters.size}
			text := noise[1:][:letters.size]
			d.storeOld(s)
			laptop.setRoundTrip(trip)
			for _, name := range s.names() {
				time.Sleep(pause)
				took = append(took, timeEach(1, func() { t.saveInPlace(filepath.Join(laptop.mount, name), text) })...)
			}
			for _, name := range s.names() {
				t.expectContent(filepath.Join(desktop.mount, name), text)
			}
			return took
		}
		near := at("near", 0, time.Second)
		t.reportAdded("round trips", at("far", *rtt, pause), near)
	}
}
