package worker

import (
	"context"
	"time"

	"dfs/net/clock"
	"dfs/sched/gpu"
	"dfs/sched/plane"
)

// cardsPatience is how long the first report waits for Options.FindCards. A report without the cards makes other peers
// refuse tasks that need them, but a driver that hangs must not hold up the other tasks.
const cardsPatience = 5 * time.Second

// findCards calls Options.FindCards, and reports the result.
func (w *Worker) findCards(ctx context.Context) {
	if w.opts.FindCards == nil {
		return
	}
	w.cards = w.opts.FindCards(ctx)
	close(w.cardsFound)
	w.limitsChanged.Store(true)
	w.requestStep()
}

// awaitCards waits until the cards are known, or ctx ends.
func (w *Worker) awaitCards(ctx context.Context) {
	select {
	case <-w.cardsFound:
	case <-ctx.Done():
	}
}

// awaitCardsBriefly waits until the cards are known, but not beyond cardsPatience after the worker's creation.
func (w *Worker) awaitCardsBriefly(ctx context.Context) {
	ctx, cancel := context.WithDeadline(ctx, w.createdAt.Add(cardsPatience))
	defer cancel()
	w.awaitCards(ctx)
}

// offeredCards returns no cards until they are known.
func (w *Worker) offeredCards() []plane.Card {
	if !clock.IsClosed(w.cardsFound) {
		return nil
	}
	return w.cards
}

// holdCards gives a job outside the sandbox the cards of its attempt, until releaseCards. It returns false if this
// machine does not offer them, or if another attempt holds one. The log cannot decide that: it frees the cards of a
// lost attempt, whose processes may still be ending.
func (w *Worker) holdCards(ctx context.Context, job *Job, cards gpu.Set) bool {
	if !job.Task.NoSandbox {
		return true
	}
	w.awaitCards(ctx)
	offered := w.offeredCards()

	w.mu.Lock()
	defer w.mu.Unlock()
	free := plane.CardsOfType(offered, job.Task.GPUType) &^ w.heldCards
	if cards&^free != 0 {
		return false
	}

	w.heldCards |= cards
	if len(offered) > 0 {
		job.Cards = &cards
	}
	return true
}

// releaseCards is called after holdCards has returned true, when the attempt has no process any more.
func (w *Worker) releaseCards(cards gpu.Set) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.heldCards &^= cards
}

func (w *Worker) cardsInUse() gpu.Set {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.heldCards
}
