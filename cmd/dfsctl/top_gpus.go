package main

import (
	"cmp"
	"fmt"
	"io"

	"dfs/cmd/internal/cli"
	"dfs/sched/control"
)

// printTopCards prints a table of the GPUs that the peers offer, if there are any.
func printTopCards(w io.Writer, peers []control.WorkingPeer) {
	header := "\nMACHINE\tGPU\tMODEL\tTASK\n"
	for _, p := range peers {
		for _, card := range p.GPUs {
			state := "free"
			if !p.Here {
				state = "unavailable"
			}
			fmt.Fprintf(w, "%s%s\t%d\t%s\t%s\n", header, p.Peer, card.Index, cli.Printable(card.Name),
				cmp.Or(card.Task, state))
			header = ""
		}
	}
}
