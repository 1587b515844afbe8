package worker

import "time"

// The released API of sched/control names Worker, so the methods that it had in release 0.1.0 stay.

// Hide is SaveSecret.
func (w *Worker) Hide(s Secret) (name string, err error) { return w.SaveSecret(s) }

// Forget is DeleteSecret.
func (w *Worker) Forget(name string) { w.DeleteSecret(name) }

// Hidden is SecretsOlderThan.
func (w *Worker) Hidden(age time.Duration) []string { return w.SecretsOlderThan(age) }
