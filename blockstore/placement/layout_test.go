package placement

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"dfs/blockstore"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/testenv"
	"dfs/net/wire"
)

func TestParseLayout(t *testing.T) {
	for text, want := range map[string]Layout{
		"copies=3,policy=least-stored,unit=512,zones=2": {Copies: 3, Policy: LeastStored, UnitBlocks: 1, Zones: 2},
		"replicas=3":                        {Copies: 3},
		"unit=64K":                          {UnitBlocks: 128},
		"unit=64KiB":                        {UnitBlocks: 128},
		"unit=4M":                           {},
		"unit=1536":                         {UnitBlocks: 3},
		"copies=auto,policy=balanced":       {},
		" copies = 2 , policy=local-first ": {Copies: 2, Policy: LocalFirst},
		"ec=4+2":                            {Data: 4, Parity: 2},
	} {
		if got, err := ParseLayout(text); err != nil || got != want {
			t.Errorf("%q: %+v, %v; want %+v", text, got, err, want)
		}
	}
}

func TestParseLayoutRefusesInvalidText(t *testing.T) {
	for _, text := range []string{
		"", "copies", "copies=", "copies=0", "copies=17", "copies=-1", "copies=1,copies=2", "policy=fastest", "unit=0",
		"unit=513", "unit=8M", "unit=4G", "unit=99999999999999999999K", "zones=x",
		"ec=4", "ec=1+1", "ec=4+0", "ec=40+2", "ec=4+2+1",
		"copies=2,ec=4+2", "ec=4+2,copies=2", "color=red", "copies=2,,zones=1", "Copies=2",
		"copies=2,replicas=3", "replicas=2,ec=4+2",
	} {
		if got, err := ParseLayout(text); !errors.Is(err, fault.Invalid) {
			t.Errorf("%q: %+v, %v", text, got, err)
		}
	}

	_, err := ParseLayout("color=red")
	for _, key := range []string{"copies", "policy", "unit", "zones", "ec"} {
		if !strings.Contains(err.Error(), key+"=") {
			t.Errorf("%v does not name %s", err, key)
		}
	}
}

func TestLayoutWithKeepsOtherSettings(t *testing.T) {
	layout, err := Layout{Copies: 3, Policy: LeastStored, UnitBlocks: 128, Zones: 2}.With("copies=2")
	if want := (Layout{Copies: 2, Policy: LeastStored, UnitBlocks: 128, Zones: 2}); err != nil || layout != want {
		t.Errorf("%+v, %v", layout, err)
	}
	layout, err = layout.With("ec=4+2")
	if want := (Layout{Data: 4, Parity: 2, Policy: LeastStored, UnitBlocks: 128, Zones: 2}); err != nil ||
		layout != want {
		t.Errorf("%+v, %v", layout, err)
	}
	layout, err = layout.With("copies=auto,zones=0")
	if want := (Layout{Policy: LeastStored, UnitBlocks: 128}); err != nil || layout != want {
		t.Errorf("%+v, %v", layout, err)
	}
}

func TestLayoutRoundTrip(t *testing.T) {
	for _, layout := range []Layout{
		{}, {Copies: 3}, {Policy: LowestLatency, UnitBlocks: 3}, {UnitBlocks: 2048, Zones: 4},
		{Data: 4, Parity: 2, Policy: LeastStored},
	} {
		if got, err := ParseLayout(layout.String()); err != nil || got != layout {
			t.Errorf("%q: %+v, %v", layout, got, err)
		}
		if got, err := decodeLayout(layout.Append(nil)); err != nil || got != layout {
			t.Errorf("%q: %+v, %v", layout, got, err)
		}
	}
	if got, err := decodeLayout(Layout{Policy: Balanced, UnitBlocks: 8192}.Append(nil)); err != nil ||
		got != (Layout{}) {
		t.Errorf("written-out defaults: %+v, %v", got, err)
	}
}

func TestTargetCopies(t *testing.T) {
	for _, c := range []struct {
		copies        uint8
		members, want int
	}{{0, 0, 1}, {0, 1, 1}, {0, 2, 2}, {0, 5, 2}, {3, 1, 3}, {1, 5, 1}} {
		if got := TargetCopies(Layout{Copies: c.copies}, c.members); got != c.want {
			t.Errorf("copies %d of %d members: %d, want %d", c.copies, c.members, got, c.want)
		}
	}
}

func TestLocationRoundTrip(t *testing.T) {
	l := ExtentLocation{Data: 1, Peers: []cluster.PeerID{peerID(1), peerID(2)}}
	r := wire.NewReader(l.Append(nil))
	got := ReadLocation(r)
	if err := r.Done(); err != nil || !bytes.Equal(got.Append(nil), l.Append(nil)) {
		t.Errorf("%+v, %v", got, err)
	}
}

// FuzzLayout checks that every valid text or encoding gives the same layout after a round trip.
func FuzzLayout(f *testing.F) {
	f.Add("copies=3,policy=least-stored,unit=64K,zones=2")
	f.Add(string(Layout{Data: 4, Parity: 2}.Append(nil)))
	f.Fuzz(func(t *testing.T, s string) {
		if layout, err := ParseLayout(s); err == nil {
			if decoded, err := ParseLayout(layout.String()); err != nil || decoded != layout {
				t.Errorf("%q reads back as %+v, %v", layout, decoded, err)
			}
		}
		if layout, err := decodeLayout([]byte(s)); err == nil {
			if decoded, err := decodeLayout(layout.Append(nil)); err != nil || decoded != layout {
				t.Errorf("%+v reads back as %+v, %v", layout, decoded, err)
			}
		}
	})
}

// The fast check of a stored layout agrees with the one by text.
func TestIsValidAgreesWithCheckText(t *testing.T) {
	rng := testenv.PCG(t, 5, 6)
	randomCount := func(n int) uint8 { return uint8(max(0, rng.IntN(n+4)-2)) }
	names := append([]PolicyName{"", "", "best"}, PolicyNames...)
	validCount := 0
	for range 20000 {
		layout := Layout{
			Copies: randomCount(MaxCopies),
			Zones:  randomCount(MaxZones),
			Policy: names[rng.IntN(len(names))],
		}
		if rng.IntN(2) == 0 {
			layout.Copies = 0
			layout.Data, layout.Parity = randomCount(MaxData), randomCount(MaxParity)
		}
		if rng.IntN(2) == 0 {
			layout.UnitBlocks = uint32(rng.IntN(blockstore.MaxBlocks + 3))
		}
		if got, want := layout.isValid(), layout.checkText() == nil; got != want {
			t.Fatalf("%+v: sound %v, by text %v", layout, got, want)
		} else if got {
			validCount++
		}
	}
	if validCount == 0 {
		t.Error("nothing was sound")
	}
}

// decodeLayout decodes b, which must contain nothing else.
func decodeLayout(b []byte) (Layout, error) {
	r := wire.NewReader(b)
	layout, err := ReadLayout(r)
	if err == nil {
		err = r.Done()
	}
	if err != nil {
		return Layout{}, err
	}
	return layout, nil
}
