package simcmd

import (
	"bufio"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// stepThrough shows a solution step by step. Each line of input moves: nothing or n forward, b or p back, a number to
// that step. q or the end of the input ends it.
func stepThrough(in io.Reader, out io.Writer, s *simulationOutput) error {
	keys := bufio.NewScanner(in)
	for i := 0; s.stepCount > 0; {
		fmt.Fprintf(out, "--- step %d of %d ---\n", i+1, s.stepCount)
		s.writeStep(out, i)

		for moved := false; !moved; {
			if _, err := fmt.Fprint(out, "[Enter forward, b back, NUMBER, q end] "); err != nil {
				return err
			}
			if !keys.Scan() {
				fmt.Fprintln(out)
				return keys.Err()
			}

			key := strings.TrimSpace(keys.Text())
			to, err := strconv.Atoi(key)
			switch {
			case key == "q":
				return nil
			case key == "" || key == "n":
				if i == s.stepCount-1 {
					fmt.Fprintln(out, "this is the last step")
					continue
				}
				to = i + 2
			case key == "b" || key == "p":
				if i == 0 {
					fmt.Fprintln(out, "this is the first step")
					continue
				}
				to = i
			case err != nil || to < 1 || to > s.stepCount:
				fmt.Fprintf(out, "there are steps 1 to %d\n", s.stepCount)
				continue
			}

			i = to - 1
			moved = true
		}
	}
	return nil
}

// stepTextsMax bounds the texts of a document: a step of a long problem shows everything before it.
const stepTextsMax = 1000

// stepTexts returns the text of each step, of the first steps if there are very many.
func stepTexts(s *simulationOutput) []string {
	texts := []string{}
	for i := range min(s.stepCount, stepTextsMax) {
		var b strings.Builder
		s.writeStep(&b, i)
		texts = append(texts, b.String())
	}
	return texts
}
