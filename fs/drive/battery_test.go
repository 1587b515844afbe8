package drive

import (
	"testing"
	"testing/fstest"
)

func TestOnlyABatteryOfTheMachineCounts(t *testing.T) {
	for _, tc := range []struct {
		name       string
		properties map[string]string
		want       bool
	}{
		{"server", nil, false},
		{"laptop", map[string]string{"AC/type": "Mains", "BAT0/type": "Battery", "BAT0/present": "1"}, true},
		{"tablet", map[string]string{"gauge/type": "Battery", "gauge/scope": "System"}, true},
		{"empty bay", map[string]string{"BAT0/type": "Battery", "BAT0/present": "0"}, false},
		{"mouse", map[string]string{"hidpp_battery_0/type": "Battery", "hidpp_battery_0/scope": "Device"}, false},
		{"UPS", map[string]string{"ups/type": "UPS"}, false},
	} {
		supplies := fstest.MapFS{}
		for name, value := range tc.properties {
			supplies[name] = &fstest.MapFile{Data: []byte(value + "\n")}
		}
		if got := hasBattery(supplies); got != tc.want {
			t.Errorf("%s: got %v, want %v", tc.name, got, tc.want)
		}
	}
}
