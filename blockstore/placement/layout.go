package placement

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"dfs/blockstore"
	"dfs/net/fault"
)

// Limits of a Layout.
const (
	MaxCopies = 16
	MaxZones  = 16
	MaxData   = 32
	MaxParity = 16
)

// PolicyNames lists the policies, as users write them.
var PolicyNames = []PolicyName{Balanced, LeastStored, LowestLatency, LocalFirst}

const knownSettingsHint = "known are copies=N|auto, policy=balanced|least-stored|lowest-latency|local-first, " +
	"unit=512..4M, zones=N, commit=auto|close|writeback, ec=DATA+PARITY, trash=TIME|off|inherit"

// PolicyName returns the requested policy, never "".
func (l Layout) PolicyName() PolicyName {
	if l.Policy == "" {
		return Balanced
	}
	return l.Policy
}

// Unit returns the maximum number of blocks in an extent, never 0.
func (l Layout) Unit() uint32 {
	if l.UnitBlocks == 0 {
		return blockstore.MaxBlocks
	}
	return l.UnitBlocks
}

// IsStriped reports whether l asks for erasure coding.
func (l Layout) IsStriped() bool { return l.Parity > 0 }

// Redundancy is the part of a layout that determines how many failures data survives.
type Redundancy struct{ Copies, Data, Parity uint8 }

// Redundancy returns the redundancy that l asks for.
func (l Layout) Redundancy() Redundancy { return Redundancy{l.Copies, l.Data, l.Parity} }

// As returns l with another redundancy.
func (l Layout) As(r Redundancy) Layout {
	l.Copies = r.Copies
	l.Data = r.Data
	l.Parity = r.Parity
	return l
}

// Replicas returns the number of replicas that l asks for; 0 is auto. An extent that is to become a stripe survives
// as many failures before that as afterwards.
func (l Layout) Replicas() uint8 {
	if l.IsStriped() {
		return l.Parity + 1
	}
	return l.Copies
}

// TargetCopies returns the number of replicas that an extent should have in a cluster with the given number of members.
// An explicit number may exceed the members: the extent is then degraded until more join.
func TargetCopies(l Layout, members int) int {
	if n := l.Replicas(); n > 0 {
		return int(n)
	}
	return max(1, min(2, members))
}

// ParseLayout parses the text form, for instance "copies=3,policy=least-stored,unit=64K,zones=2" or "ec=4+2". Other
// settings keep their defaults. An error is fault.Invalid and lists the known settings.
func ParseLayout(text string) (Layout, error) { return Layout{}.With(text) }

// With returns l with the settings in text changed. Copies and erasure coding exclude each other: setting one clears
// the other. An error is fault.Invalid and lists the known settings.
func (l Layout) With(text string) (Layout, error) {
	seen := map[string]bool{}
	for part := range strings.SplitSeq(text, ",") {
		key, value, ok := strings.Cut(strings.TrimSpace(part), "=")
		key = strings.TrimSpace(key)
		value = strings.TrimSpace(value)
		if key == "replicas" {
			key = "copies"
		}
		if !ok || seen[key] || (key == "ec" && seen["copies"]) || (key == "copies" && seen["ec"]) {
			return Layout{}, fault.New("layout", fault.Invalid, "%q: name each of them once, as key=value; %s",
				part, knownSettingsHint)
		}
		seen[key] = true
		if err := l.set(key, value); err != nil {
			return Layout{}, err
		}
	}
	return l.normalized(), nil
}

func (l *Layout) set(key, value string) error {
	badValue := func(want string) error {
		return fault.New("layout", fault.Invalid, "%s=%q: want %s", key, value, want)
	}

	switch key {
	case "copies":
		n, ok := parseBounded(value, 1, MaxCopies)
		if !ok && value != "auto" {
			return badValue(fmt.Sprintf("auto or 1 to %d", MaxCopies))
		}
		l.Copies = n
		l.Data = 0
		l.Parity = 0
	case "policy":
		if !slices.Contains(PolicyNames, PolicyName(value)) {
			return badValue("balanced, least-stored, lowest-latency or local-first")
		}
		l.Policy = PolicyName(value)
	case "unit":
		blocks, ok := parseUnit(value)
		if !ok {
			return badValue("a multiple of 512 bytes from 512 to 4M, for instance 512, 64K or 4M")
		}
		l.UnitBlocks = blocks
	case "zones":
		n, ok := parseBounded(value, 0, MaxZones)
		if !ok {
			return badValue(fmt.Sprintf("0 to %d", MaxZones))
		}
		l.Zones = n
	case "commit":
		if value != "close" && value != "auto" {
			return badValue("auto or close, or writeback with dfsctl layout set")
		}
		l.CommitClose = value == "close"
	case "ec":
		data, parity, _ := strings.Cut(value, "+")
		d, ok1 := parseBounded(data, 2, MaxData)
		p, ok2 := parseBounded(parity, 1, MaxParity)
		if !ok1 || !ok2 {
			return badValue(fmt.Sprintf("DATA+PARITY, for instance 4+2, with 2 to %d and 1 to %d", MaxData, MaxParity))
		}
		l.Copies = 0
		l.Data = d
		l.Parity = p
	default:
		return fault.New("layout", fault.Invalid, "%q: %s", key, knownSettingsHint)
	}
	return nil
}

// String returns the text form with every default written out. ParseLayout is its inverse.
func (l Layout) String() string {
	var b strings.Builder
	switch {
	case l.Data > 0:
		fmt.Fprintf(&b, "ec=%d+%d", l.Data, l.Parity)
	case l.Copies > 0:
		fmt.Fprintf(&b, "copies=%d", l.Copies)
	default:
		b.WriteString("copies=auto")
	}
	fmt.Fprintf(&b, ",policy=%s,unit=%s", l.PolicyName(), unitText(l.Unit()))
	if l.Zones > 0 {
		fmt.Fprintf(&b, ",zones=%d", l.Zones)
	}
	if l.CommitClose {
		b.WriteString(",commit=close")
	}
	return b.String()
}

// normalized returns l with explicit defaults replaced by zero.
func (l Layout) normalized() Layout {
	if l.Policy == Balanced {
		l.Policy = ""
	}
	if l.UnitBlocks == blockstore.MaxBlocks {
		l.UnitBlocks = 0
	}
	return l
}

// check returns fault.Invalid unless ParseLayout could have returned l.
func (l Layout) check() error {
	if l.isValid() {
		return nil
	}
	return l.checkText()
}

// isValid is a fast form of checkText, because every read of an inode calls it.
func (l Layout) isValid() bool {
	validStripe := l.Copies == 0 && l.Data >= 2 && l.Data <= MaxData && l.Parity >= 1 && l.Parity <= MaxParity
	validReplicas := l.Copies <= MaxCopies && l.Data == 0 && l.Parity == 0
	return (validStripe || validReplicas) && l.Zones <= MaxZones && l.UnitBlocks < blockstore.MaxBlocks &&
		(l.Policy == "" || (l.Policy != Balanced && slices.Contains(PolicyNames, l.Policy)))
}

func (l Layout) checkText() error {
	parsed, err := ParseLayout(l.String())
	if err == nil && parsed != l {
		err = fault.New("layout", fault.Invalid, "not in its plain form: %+v", l)
	}
	return err
}

func parseBounded(s string, lo, hi uint64) (uint8, bool) {
	n, err := strconv.ParseUint(s, 10, 8)
	return uint8(n), err == nil && n >= lo && n <= hi
}

// parseUnit parses a size in bytes and returns its blocks.
func parseUnit(s string) (uint32, bool) {
	digits := s
	factor := uint64(1)
	for _, u := range []struct {
		suffix string
		factor uint64
	}{{"KiB", 1 << 10}, {"MiB", 1 << 20}, {"K", 1 << 10}, {"M", 1 << 20}, {"k", 1 << 10}} {
		if rest, ok := strings.CutSuffix(s, u.suffix); ok {
			digits = rest
			factor = u.factor
			break
		}
	}

	n, err := strconv.ParseUint(digits, 10, 32)
	bytes := n * factor
	if err != nil || bytes == 0 || bytes%blockstore.Size != 0 || bytes/blockstore.Size > blockstore.MaxBlocks {
		return 0, false
	}
	return uint32(bytes / blockstore.Size), true
}

func unitText(blocks uint32) string {
	switch bytes := uint64(blocks) * blockstore.Size; {
	case bytes%(1<<20) == 0:
		return strconv.FormatUint(bytes>>20, 10) + "M"
	case bytes%(1<<10) == 0:
		return strconv.FormatUint(bytes>>10, 10) + "K"
	default:
		return strconv.FormatUint(bytes, 10)
	}
}
