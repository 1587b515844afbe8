package plane

import (
	"reflect"
	"testing"
	"time"
)

func TestRunOptionsRoundTripThroughEnv(t *testing.T) {
	opts := RunOptions{As: &Identity{UID: 1000, GID: 100, Groups: []uint32{4, 27}}, Grace: 3 * time.Second}
	s := Spec{Env: opts.Variables([]string{"A=b", "DFS_TASK_AS=0:0", "DFS_TASK_GRACE=1h"})}
	got, env := s.RunOptions()
	if !reflect.DeepEqual(got, opts) || !reflect.DeepEqual(env, []string{"A=b"}) {
		t.Errorf("%+v %q", got, env)
	}

	for _, text := range []string{"", "0", "x:0", "0:0:", "-1:0"} {
		s := Spec{Env: []string{"DFS_TASK_AS=" + text}}
		if got, _ := s.RunOptions(); got.As == nil || got.As.UID != 65534 {
			t.Errorf("%q: %+v", text, got.As)
		}
	}
	if got, _ := (&Spec{Env: []string{"A=b"}}).RunOptions(); got.As != nil || got.Grace != 0 {
		t.Errorf("%+v", got)
	}
}

func TestFileLimitTravelsUnlessDropped(t *testing.T) {
	limit := FileLimit{Soft: 2048, Hard: 8192}
	op := &Submit{Tasks: []Spec{{Env: RunOptions{OpenFiles: limit, Notes: true}.Variables([]string{"A=1"})}}}
	if got, _ := op.Tasks[0].RunOptions(); got.OpenFiles != limit {
		t.Errorf("got %v, want %v", got.OpenFiles, limit)
	}

	DropFileLimits(op)
	if got, env := op.Tasks[0].RunOptions(); got != (RunOptions{Notes: true}) || len(env) != 1 {
		t.Errorf("got %+v and %q, want all but the limit", got, env)
	}
}
