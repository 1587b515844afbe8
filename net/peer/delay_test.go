package peer

import (
	"testing"
	"time"
)

// A link may be silent for longer if its pings are slow, and while its first ping is on the way.
func TestSilenceFollowsTheDelay(t *testing.T) {
	n := &Net{o: Options{}.withDefaults()}
	for _, test := range []struct {
		answered     bool
		delay, limit time.Duration
	}{
		{true, time.Millisecond, time.Second},
		{true, time.Second, 5 * time.Second},
		{true, time.Hour, 10 * time.Second},
		{false, 0, 5 * time.Second},
	} {
		c := &conn{net: n, wire: &watched{}, dialled: true}
		c.pinged.Store(1)
		c.answered.Store(test.answered)
		c.delay.Store(int64(test.delay))
		if end := 1 + int64(test.limit); c.judge(end) != nil || !silent(c.judge(end+1)) {
			t.Errorf("%+v: the link does not end at the limit", test)
		}
	}
}
