package fault

import (
	"errors"
	"fmt"
	"testing"
)

// Advice changes only the next step of an error. The outermost advice wins.
func TestAdviseChangesOnlyTheNextStep(t *testing.T) {
	err := New("join", Refused, "no")
	advisedErr := Advise(Wrap("up", Advise(err, "ask")), "ask %s", "again")
	if !errors.Is(advisedErr, Refused) || KindOf(advisedErr) != Refused ||
		advisedErr.Error() != Wrap("up", err).Error() {
		t.Errorf("%v", advisedErr)
	}
	if got := NextStep(fmt.Errorf("outside: %w", advisedErr)); got != "ask again" {
		t.Errorf("next step %q", got)
	}
	if NextStep(err) != "" || NextStep(nil) != "" || Advise(nil, "x") != nil {
		t.Error("advice where none was given")
	}
	if WithoutAdvice(Advise(Advise(err, "a"), "b")) != err || WithoutAdvice(err) != err {
		t.Error("Plain left some advice")
	}
}
