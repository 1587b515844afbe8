package main

import "testing"

func TestJudgePrograms(t *testing.T) {
	works := ability{Runtime: "native"}
	python := ability{Runtime: "python3", Missing: "there is no python3"}
	for _, c := range []struct {
		all []ability
		ok  bool
		fix string
	}{
		{[]ability{{Runtime: "starlark"}, works, {Runtime: "python3"}}, true, ""},
		{[]ability{works, python}, true, ""}, // other peers have it
		{[]ability{{Runtime: "native", Missing: "Linux is too old", Fix: "upgrade"}, python}, false, "upgrade"},
		{[]ability{{Runtime: "native", Missing: "nobody knows why"}}, false, "run them on other peers"},
	} {
		if f := judgePrograms(c.all, "linux"); f.OK != c.ok || f.Fix != c.fix {
			t.Errorf("%+v: %+v", c.all, f)
		}
		if f := judgePrograms(c.all, "windows"); !f.OK {
			t.Errorf("%+v on Windows: %+v", c.all, f)
		}
	}
}
