package addr

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/net/clock/clocktest"
)

func parseAddrs(text string) (addrs []netip.Addr) {
	for _, s := range strings.Fields(text) {
		addrs = append(addrs, netip.MustParseAddr(s))
	}
	return addrs
}

func TestRankPutsContainerBridgesLast(t *testing.T) {
	got := Rank([]Interface{
		{Name: "docker0", Addrs: parseAddrs("172.17.0.1"), Bridge: true},
		{Name: "virbr0", Addrs: parseAddrs("192.168.122.1")},
		{Name: "tailscale0", Addrs: parseAddrs("100.64.0.5"), Tunnel: true, Default: true},
		{Name: "eth1", Addrs: parseAddrs("fd00::7 10.9.0.1 fe80::1")},
		{Name: "vmbr0", Addrs: parseAddrs("fe80::2 2001:db8::5 192.168.1.5 192.168.1.5"), Bridge: true, Default: true},
	})
	want := parseAddrs("192.168.1.5 2001:db8::5 10.9.0.1 fd00::7 100.64.0.5 172.17.0.1 192.168.122.1")
	if !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

func TestForListenerExpandsWildcardAddresses(t *testing.T) {
	localAddrs := parseAddrs("192.168.1.5 2001:db8::5")
	for listen, want := range map[string]string{
		":9001":          "192.168.1.5:9001 [2001:db8::5]:9001",
		"[::]:9001":      "192.168.1.5:9001 [2001:db8::5]:9001",
		"0.0.0.0:9001":   "192.168.1.5:9001",
		"127.0.0.1:9001": "127.0.0.1:9001",
		"host-a:9001":    "host-a:9001",
	} {
		if got := strings.Join(ForListener(listen, localAddrs), " "); got != want {
			t.Errorf("%s: %s, want %s", listen, got, want)
		}
	}
	if got := ForListener(":9001", nil); !slices.Equal(got, []string{"127.0.0.1:9001"}) {
		t.Errorf("without a network: %v", got)
	}
}

func TestFirstSkipsSilentAddressesAfterStagger(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		refusedErr := errors.New("refused")
		var dropped []string
		dial := func(ctx context.Context, addr string) (string, error) {
			switch addr {
			case "silent":
				<-ctx.Done()
				return "", ctx.Err()
			case "refuses":
				return "", refusedErr
			case "late": // answers although it was told to stop
				<-ctx.Done()
				return addr, nil
			}
			time.Sleep(50 * time.Millisecond)
			return addr, nil
		}

		for _, tc := range []struct {
			addrs, want string
			wantTime    time.Duration
		}{
			{"good", "good", 50 * time.Millisecond},
			{"refuses good", "good", 50 * time.Millisecond},
			{"silent good", "good", Stagger + 50*time.Millisecond},
			{"late silent refuses good other", "good", 2*Stagger + 50*time.Millisecond},
			{"refuses refuses", "", 0},
			{"silent refuses", "", time.Second},
			{"", "", 0},
		} {
			dropped = nil
			start := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			got, winner, errs := First(ctx, strings.Fields(tc.addrs), dial,
				func(s string) { dropped = append(dropped, s) })
			cancel()

			if got != tc.want || winner != tc.want || time.Since(start) != tc.wantTime {
				t.Errorf("%q: %q at %q after %v", tc.addrs, got, winner, time.Since(start))
			}
			if late := strings.HasPrefix(tc.addrs, "late"); late != slices.Equal(dropped, []string{"late"}) {
				t.Errorf("%q: dropped %q", tc.addrs, dropped)
			}
			if tc.want == "" && (len(errs) != len(strings.Fields(tc.addrs)) || slices.Contains(errs, nil)) {
				t.Errorf("%q: %v", tc.addrs, errs)
			}
		}
	})
}

func TestMerge(t *testing.T) {
	got := Merge([]string{"a", "", "b"}, []string{"b", "c"}, strings.Fields("d e f g h i j"))
	if want := strings.Fields("a b c d e f g h"); !slices.Equal(got, want) {
		t.Error(got)
	}
}
