//go:build linux

package home

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/net/cluster"
	"dfs/net/testenv"
)

// The witness has seen many requests to both servers fail. That says nothing about their new daemons.
func TestWitnessStoresTwoCopiesAfterBothServersReturn(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	Run(t, func(h *Home) {
		a := h.Add(serverHardware, nil)
		b := h.Add(serverHardware, a)
		witness := h.Add(Hardware{Link: serverHardware.Link, Vote: cluster.VoteYes}, a)
		h.Await("the drive is healthy", witness.Healthy)

		letter := make([]byte, 100_000)
		var opened, writers sync.WaitGroup
		var stopWriting atomic.Bool
		for i := range 4 {
			opened.Add(1)
			writers.Go(func() { // errors are right while no server runs
				witness.Use(func(d Mount) error {
					return d.Create(fmt.Sprint("/busy", i), func(f File) error {
						for opened.Done(); !stopWriting.Load(); time.Sleep(100 * time.Millisecond) {
							f.WriteAt(letter, 0)
							f.Sync()
						}
						return nil
					})
				})
			})
		}
		opened.Wait()

		h.CutPower(a, b)
		time.Sleep(time.Second)
		stopWriting.Store(true)
		a.Start()
		writers.Wait()
		h.Await("the witness serves", witness.Ready)

		for i := range 5 {
			h.Must(witness.Use(func(d Mount) error { return d.SaveFile(fmt.Sprint("/early", i), letter) }))
		}

		b.Start()
		for _, m := range []*Machine{a, b, witness} {
			h.Await("the drive is healthy", m.Healthy)
		}

		for i := range 10 {
			name := fmt.Sprint("/", i)
			h.Must(witness.Use(func(d Mount) error { return d.SaveFile(name, letter) }))
			if e := extentsOf(witness, name)[0]; len(e.Replicas) != 2 {
				h.Failf("%s: %+v", name, e)
			}
		}
	})
}
