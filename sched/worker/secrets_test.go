package worker

import (
	"encoding/json"
	"errors"
	"testing"

	"dfs/net/fault"
	"dfs/sched/plane"
)

// A checkpoint of a confidential task stays on this peer, has the same limits as others, and starts its next attempt.
func TestConfidentialCheckpointIsStoredLocally(t *testing.T) {
	w := New(Options{Dir: t.TempDir()})
	name, err := w.SaveSecret(Secret{Spec: plane.Spec{Name: "it"}, Program: []byte("x")})
	if err != nil {
		t.Fatal(err)
	}
	tooBig := &plane.Keep{State: make([]byte, plane.ValueMax+1)}
	if err := w.saveSecretCheckpoint(name, tooBig); !errors.Is(err, fault.TooBig) {
		t.Error(err)
	}

	if err := w.saveSecretCheckpoint(name, &plane.Keep{State: []byte(`"half"`)}); err != nil {
		t.Fatal(err)
	}
	job := Job{Task: plane.Task{Spec: plane.Spec{Private: name, Home: "host-a"}}}
	if err := w.loadSecret(&job); err != nil || string(job.Restored) != `"half"` || job.Task.Name != "it" ||
		job.Task.Home != "host-a" {
		t.Errorf("%+v %v", job, err)
	}
}

// Stored secrets have the names that two fields had in the first release.
func TestSecretDecodesFieldNamesOfFirstRelease(t *testing.T) {
	var s Secret
	err := json.Unmarshal([]byte(`{"Spec":{"Name":"it","Certain":true},"Kept":"MQ=="}`), &s)
	if err != nil || s.Spec.Name != "it" || !s.Spec.TrustCache || string(s.Checkpoint) != "1" {
		t.Errorf("%+v %v", s, err)
	}
}
