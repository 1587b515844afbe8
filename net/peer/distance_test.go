package peer

import (
	"testing"
	"time"
)

func TestDistanceIgnoresLoadAndFollowsAMove(t *testing.T) {
	const near, busy, far = int64(100 * time.Microsecond), int64(20 * time.Millisecond), int64(10 * time.Millisecond)
	least := nextLeast(0, busy)
	for ping := range 1000 {
		took := busy
		if ping%50 == 0 {
			took = near
		}
		if least = nextLeast(least, took); least > 2*near {
			t.Fatalf("%v after %d pings on a busy machine", time.Duration(least), ping)
		}
	}
	for range 600 { // a minute
		least = nextLeast(least, far)
	}
	if least != far {
		t.Errorf("%v after a move", time.Duration(least))
	}
}
