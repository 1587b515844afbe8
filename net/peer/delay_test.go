package peer

import (
	"testing"
	"time"
)

// A link may be silent for longer if its pings are slow, if its last one was, and while its first ping is on the way.
func TestSilenceTimeoutScalesWithPingDelay(t *testing.T) {
	n := &Net{opts: Options{}.withDefaults()}
	for _, tc := range []struct {
		lastRTT, delay, limit time.Duration
	}{
		{time.Millisecond, time.Millisecond, time.Second},
		{time.Millisecond, time.Second, 5 * time.Second},
		{time.Millisecond, time.Hour, 10 * time.Second},
		{0, 0, 5 * time.Second},
		{1600 * time.Millisecond, 0, 8 * time.Second},
	} {
		c := &conn{
			net:      n,
			rawConn:  &activityTrackingConn{},
			outbound: true,
			link:     &outboundConnPool{control: redialingConnSlot{net: n}},
		}
		c.pendingPingAt.Store(1)
		c.lastPingRTT.Store(int64(tc.lastRTT))
		c.delay.Store(int64(tc.delay))
		if end := 1 + int64(tc.limit); c.checkTimeouts(end) != nil || !isSilenceError(c.checkTimeouts(end+1)) {
			t.Errorf("%+v: the link does not end at the limit", tc)
		}
	}
}
