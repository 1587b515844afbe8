package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"dfs/integration/bench/spent"
)

// saveProbe overwrites numbered files with O_TRUNC.
type saveProbe struct {
	dir  *os.File
	data []byte
	span time.Duration
}

// measureSaves measures overwrites at one of three paces:
//
//	paused  one file, with a pause before each save; the rate is the inverse of the median wait
//	once    each of many files once, like cp over a tree
//	loop    20 files in turn, again and again
func measureSaves(dir, pace string, size int, span time.Duration) {
	d, err := os.Open(dir)
	exitOnError(err)
	defer d.Close()
	s := saveProbe{d, make([]byte, size), span}
	fillRandom(s.data, 1)
	switch pace {
	case "paused":
		s.paused()
	case "once":
		s.once()
	case "loop":
		s.loop()
	default:
		exitOnError(fmt.Errorf("the pace %q is not paused, once or loop", pace))
	}
}

func (s saveProbe) save(file int) {
	exitOnError(os.WriteFile(filepath.Join(s.dir.Name(), strconv.Itoa(file)), s.data, 0o644))
}

func (s saveProbe) saveEach(files int) int {
	for file := range files {
		s.save(file)
	}
	return files
}

func (s saveProbe) paused() {
	const pause = 250 * time.Millisecond // longer than a mount delays a flush
	s.save(0)
	var waits []time.Duration
	repeatFor(s.span, func(int) {
		time.Sleep(pause)
		start := time.Now()
		s.save(0)
		waits = append(waits, time.Since(start))
	})
	slices.Sort(waits)
	fmt.Printf("save %.1f op/s\n", 1/waits[len(waits)/2].Seconds())
}

func (s saveProbe) once() {
	files := repeatFor(s.span, s.save)
	s.measure(func() int { return s.saveEach(files) })
}

func (s saveProbe) loop() {
	files := s.saveEach(20)
	s.measure(func() int {
		return repeatFor(s.span, func(i int) { s.save(i % files) })
	})
}

// measure includes a last sync in its time, because a close in a new directory leaves work behind.
func (s saveProbe) measure(work func() (saves int)) {
	exitOnError(s.dir.Sync())
	pids := strings.Fields(os.Getenv("PIDS"))
	cpu := spent.WithDescendants(pids)
	start := time.Now()
	done := float64(work())
	exitOnError(s.dir.Sync())
	fmt.Printf("save %.1f op/s\n", done/time.Since(start).Seconds())
	if len(pids) > 0 {
		fmt.Printf("save_cpu %.1f us\n", float64((spent.WithDescendants(pids)-cpu).Microseconds())/done)
	}
}
