package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
)

// Rows with a costly set-up have one trial for each system, which measures all rounds. These trials take turns, so the
// systems still alternate. A trial offers its turn by printing an empty line, and resumes when it reads one.

// turn is held by the one trial that may work. A channel serves its waiters in order, which a mutex does not promise.
type turn chan struct{}

func newTurn() turn { return make(turn, 1) }

func (tn turn) take()    { tn <- struct{}{} }
func (tn turn) release() { <-tn }

// follow lets the other trials work whenever a trial offers its turn, and returns the figures that it prints at last.
func (tn turn) follow(output io.Reader, input io.Writer) (figures []measurement, err error) {
	lines := bufio.NewReader(output)
	for {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return nil, err
		}
		if len(line) > 1 {
			err = json.Unmarshal(line, &figures)
			return figures, err
		}

		tn.release()
		tn.take()
		if _, err := input.Write(line); err != nil {
			return nil, err
		}
	}
}

// eachRound calls measure once for each round. Before each call, it waits until this trial is idle, and gives the other
// systems a turn.
func (t *trial) eachRound(measure func()) {
	for range *rounds {
		t.awaitIdle()
		fmt.Println()
		_, err := io.ReadFull(os.Stdin, make([]byte, 1))
		t.check(err)
		measure()
	}
}
