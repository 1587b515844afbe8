package control

import (
	"context"
	"testing"
	"time"

	"dfs/sched/plane"
	"dfs/sched/worker"
)

// If the answer to a confidential submission with a key is lost, the repetition keeps the secret of the first try.
func TestConfidentialSubmitSurvivesLostAnswer(t *testing.T) {
	peer := newTestPeer(t)
	s := New(peer, nil)
	s.Work(worker.New(worker.Options{Daemon: peer, Launcher: nativeOnlyLauncher{}, Dir: t.TempDir()}))
	ask := TaskAsk{Command: []string{"true"}, Confidential: true, Key: "k"}

	peer.LoseAnswers(1)
	first := must[Submitted](t)(s.submitter.submit(t.Context(), ask))
	second := must[Submitted](t)(s.submitter.submit(t.Context(), ask))
	info := must[TaskInfo](t)(s.tasks.info(t.Context(), TaskName{ID: first.IDs[0]}))

	if first.Again || !second.Again || second.IDs[0] != first.IDs[0] || info.Name != "true" {
		t.Errorf("%+v, again %+v: %+v", first, second, info)
	}
}

// Secrets of confidential tasks are removed after the cluster has forgotten the tasks.
func TestSweepRemovesSecretsOfUnknownTasks(t *testing.T) {
	peer := newTestPeer(t)
	s := New(peer, nil)
	s.Work(worker.New(worker.Options{Daemon: peer, Dir: t.TempDir()}))
	saveSecret := func() string {
		return must[string](t)(s.tasks.secrets.SaveSecret(worker.Secret{Program: []byte("x")}))
	}
	known, unknown := saveSecret(), saveSecret()
	mustPropose(t, peer, &plane.Submit{Owner: "ann", Tasks: []plane.Spec{{Home: "host-a", Private: known}}})

	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		s.tasks.sweepSecrets(ctx, time.Millisecond)
	}()
	for {
		if _, err := s.tasks.secrets.Secret(unknown); err != nil {
			break
		}
		time.Sleep(time.Millisecond)
	}

	cancel()
	<-ended
	if _, err := s.tasks.secrets.Secret(known); err != nil {
		t.Error(err)
	}
}
