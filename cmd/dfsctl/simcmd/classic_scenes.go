package simcmd

import (
	"slices"
	"strings"
)

// addClassicScenes draws the last move of each actor, and the queue of everything that an actor ever waits for.
func addClassicScenes(anim *solutionAnimation, problem string, d syncProblemResult) {
	var actors, blockingMoves []string
	for _, m := range d.Moves[:min(len(d.Moves), scenesMax)] {
		actors = appendUnique(actors, m.Who)
		if m.Blocked {
			blockingMoves = appendUnique(blockingMoves, m.What)
		}
	}

	if anim.exceedsItemLimit(len(actors), "actors") {
		return
	}

	slices.Sort(blockingMoves)
	lastMove := map[string]string{}
	for i, m := range d.Moves {
		lastMove[m.Who] = m.What
		waiting := waitingActors(d.Moves[:i+1])
		s := animationScene{
			Text:    m.Who + " " + m.What + m.effect(),
			Tone:    toneIf(m.Blocked, toneWarn),
			Figures: problem,
			Grid:    &sceneGrid{Heads: []string{"actor", "last move"}},
		}

		for _, who := range actors {
			move := sceneLabel{Text: lastMove[who], Tone: toneIf(who == m.Who, toneChanged)}
			if slices.Contains(waiting, who) {
				move.Note = "waits"
				move.Tone = toneWarn
			}
			s.Grid.Rows = append(s.Grid.Rows, []sceneLabel{anim.colouredLabel(who), move})
		}

		for _, what := range blockingMoves {
			s.Queues = append(s.Queues, anim.newQueue("queue: "+strings.TrimPrefix(what, "wants "),
				slices.DeleteFunc(slices.Clone(waiting), func(who string) bool { return lastMove[who] != what })...))
		}

		if i == len(d.Moves)-1 {
			s.Text = s.Text + "; " + classicOutcome(d)
			s.Tone = toneGood
			if len(d.Deadlocked) > 0 {
				s.Tone = toneBad
			}
		}
		if !anim.add(s) {
			return
		}
	}
}
