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
